//! One delivery of a job: keeps its lease while its command runs, and acknowledges the outcome.

use super::running::Ending;
use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;

use laminarmq_client::clock;
use laminarmq_control::queues::{Outcome, QueueAction, QueueError, Verdict};
use laminarmq_text::output::closed_pipe::is_output_closed;
use laminarmq_text::output::{self, Harmless};

use super::program::Process;
use super::stderr::Relay;
use crate::interrupt::Interrupt;
use crate::queues::client::{Retries, millis};
use crate::queues::limits::{RESPONSE_WAIT_MAX, RESPONSE_WAIT_MIN, RETRY_TIME};
use crate::queues::target::Queue;

/// The exit code that rejects a job: `EX_DATAERR` of `sysexits.h`.
const EXIT_REJECT: i32 = 65;
/// The exit code that postpones a job, with `--postpone`: `EX_TEMPFAIL`.
const EXIT_POSTPONE: i32 = 75;
/// A lease is extended after a third of its time. That leaves a third for a node that hangs, and one for the next node.
const LEASE_PARTS: u32 = 3;
const STOP_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Delivery {
    pub(super) queue: Arc<Queue>,
    /// Names the job and the delivery in messages.
    pub(super) label: String,
    pub(super) receipt: String,
    pub(super) lease: Duration,
    /// The value of `--postpone`.
    pub(super) postponement: Option<Duration>,
    /// The lease began no earlier.
    pub(super) requested_at: Instant,
    pub(super) interrupt: Interrupt,
}

/// Numbers of deliveries.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) accepted: u64,
    pub(super) released: u64,
    pub(super) rejected: u64,
    pub(super) postponed: u64,
    pub(super) unconfirmed: u64,
}

impl Tally {
    /// Takes the result of [`Delivery::finish`].
    pub(super) fn count(&mut self, confirmed: Option<Outcome>) {
        match confirmed {
            Some(Outcome::Accept) => self.accepted += 1,
            Some(Outcome::Release { .. }) => self.released += 1,
            Some(Outcome::Reject) => self.rejected += 1,
            Some(Outcome::Postpone { .. }) => self.postponed += 1,
            Some(Outcome::Gap | Outcome::Undelivered | Outcome::Extend { .. }) => {}
            None => self.unconfirmed += 1,
        }
    }
}

impl Delivery {
    /// Waits for the command, and finishes with the outcome that its exit code stands for.
    pub(super) async fn supervise(
        self,
        (process, stderr): (Process, Relay),
        ended: watch::Sender<Option<Ending>>,
    ) -> Option<Outcome> {
        let (status, detail) = self.hold_during(self.run(process, stderr)).await;
        let ending = self.ending_of(status, detail);
        ended.send_replace(Some(ending.clone()));
        self.finish(ending).await
    }

    /// Holds the job without a command, until the command of another delivery has ended.
    pub(super) async fn follow(self, other: impl Future<Output = Ending>) -> Option<Outcome> {
        let ending = self.hold_during(other).await;
        self.finish(ending).await
    }

    async fn hold_during<T>(&self, work: impl Future<Output = T>) -> T {
        tokio::select! {
            result = work => result,
            never = self.keep_lease() => match never {},
        }
    }

    /// Returns how the command has ended, and the end of its standard error.
    async fn run(
        &self,
        process: Process,
        mut stderr: Relay,
    ) -> (io::Result<ExitStatus>, Option<String>) {
        let mut exit = pin!(self.watch(process));
        let status = tokio::select! {
            status = &mut exit => status,
            () = stderr.run() => exit.await,
        };
        (status, stderr.finish().await)
    }

    async fn watch(&self, mut process: Process) -> io::Result<ExitStatus> {
        loop {
            tokio::select! {
                status = process.wait() => return status,
                () = clock::pause(STOP_CHECK_INTERVAL) => {}
            }
            if process.was_stopped() {
                output::warn(
                    Harmless::Retried,
                    format_args!(
                        "{}: the command is stopped and holds its job; a command cannot read from the terminal, as for a password",
                        self.label
                    ),
                );
            }
        }
    }

    /// Returns the outcome if the broker has confirmed it.
    pub(super) async fn finish(self, ending: Ending) -> Option<Outcome> {
        let outcome = ending.outcome;
        let Err(error) = self.acknowledge(ending).await else {
            return Some(outcome);
        };
        output::warn(
            Harmless::Retried,
            format_args!("{}: its outcome is not confirmed: {error}", self.label),
        );
        None
    }

    fn ending_of(&self, status: io::Result<ExitStatus>, detail: Option<String>) -> Ending {
        let (outcome, verb) = match status.as_ref().map(ExitStatus::code) {
            Ok(Some(0)) => return Outcome::Accept.into(),
            Ok(Some(EXIT_POSTPONE)) if self.postponement.is_some() => {
                let delay_ms = self.postponement.map(millis);
                return Outcome::Postpone { delay_ms }.into();
            }
            Ok(Some(EXIT_REJECT)) => (Outcome::Reject, "rejected it"),
            // Each further command would fail too, whatever its job is.
            _ if is_output_closed() => return Outcome::Undelivered.into(),
            _ => (Outcome::Release { delay_ms: None }, "failed"),
        };
        let status = status.map_or_else(|error| error.to_string(), |status| status.to_string());
        output::warn(
            Harmless::Retried,
            format_args!("{}: the command {verb} ({status})", self.label),
        );
        Ending {
            outcome,
            reason: Some(status),
            detail,
        }
    }

    /// A command that loses its lease is not killed: half of its work may do more harm than all of it twice.
    async fn keep_lease(&self) -> Infallible {
        let extension = Outcome::Extend {
            lease_ms: Some(millis(self.lease)),
        };
        let mut since = self.requested_at;
        loop {
            clock::pause((self.lease / LEASE_PARTS).saturating_sub(clock::now() - since)).await;
            since = clock::now();
            if let Err(error) = self.acknowledge(extension.into()).await
                && !error.is_transient()
            {
                output::warn(
                    Harmless::Retried,
                    format_args!(
                        "{}: its command continues without a lease: {error}",
                        self.label
                    ),
                );
                break;
            }
        }
        std::future::pending().await
    }

    /// Tries for as long as the lease may last. While no node serves the request, that time does not run, because the next leader
    /// extends the lease. After a signal it does, so that the worker ends.
    async fn acknowledge(&self, ending: Ending) -> Result<(), QueueError> {
        let action = QueueAction::Report(vec![Verdict {
            receipt: self.receipt.clone(),
            outcome: ending.outcome,
            reason: ending.reason,
            detail: ending.detail,
        }]);
        let mut retries = Retries::begin();
        let mut outage_end = Duration::ZERO;
        loop {
            let response = self.acknowledge_once(action.clone()).await;
            if response.is_err() && !self.interrupt.has_arrived() {
                outage_end = retries.elapsed();
            }
            let may_retry = retries.elapsed() < outage_end + self.lease.max(RETRY_TIME);
            match response.and_then(|result| result) {
                Err(error) if error.is_transient() && may_retry => retries.pause().await,
                result => return result,
            }
        }
    }

    /// The outer error is that of the request, and the inner one that of the outcome.
    async fn acknowledge_once(
        &self,
        action: QueueAction,
    ) -> Result<Result<(), QueueError>, QueueError> {
        let patience = (self.lease / LEASE_PARTS).clamp(RESPONSE_WAIT_MIN, RESPONSE_WAIT_MAX);

        let [result]: [Result<(), QueueError>; 1] = self.queue.call(action, patience).await?;
        if result.as_ref().is_err_and(QueueError::is_transient) {
            self.queue.client.change_node();
        }
        Ok(result)
    }
}
