//! Finds the leaders of the partitions, and paces the attempts to continue after a leader has failed.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io;
use std::thread;
use std::time::{Duration, Instant};

use laminarmq_client::BrokerAddress;
use laminarmq_client::blocking::{Stream, reason};
use laminarmq_client::clock;
use laminarmq_client::{Client, ClientError, ClientOptions};
use laminarmq_kafka::{ErrorCode, Request};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};
use tokio::runtime::Runtime;

/// A run fails if it makes no progress for this time after an interruption.
const OUTAGE_MAX: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Why a producer or a consumer stopped.
#[derive(Debug)]
pub(super) enum Stop {
    /// A connection was lost, or a leader has changed. New connections may help.
    Interrupted(String),
    Failed(Failure),
}

impl Stop {
    pub(super) fn lost(what: &str, error: &io::Error) -> Self {
        Self::Interrupted(format!("{what}: {}", reason(error)))
    }

    /// A response has an error code.
    pub(super) fn rejected(code: ErrorCode, what: impl Display, hint: &str) -> Self {
        if code.retriable() {
            Self::Interrupted(what.to_string())
        } else if code == ErrorCode::TOPIC_AUTHORIZATION_FAILED {
            Self::Failed(Failure::failed(what).hint(
                "an administrator allows it with `laminarmq acl create --principal USER --operation all --topic TOPIC`",
            ))
        } else {
            Self::Failed(Failure::failed(what).hint(hint))
        }
    }

    pub(super) fn into_failure(self) -> Failure {
        match self {
            Self::Interrupted(what) => {
                Failure::failed(what).hint("check that the broker is running, and its log")
            }
            Self::Failed(failure) => failure,
        }
    }
}

pub(super) fn connect(address: &BrokerAddress, options: &ClientOptions) -> Result<Stream, Stop> {
    Stream::connect(address, options).map_err(|error| match error {
        ClientError::Unreachable { reason, .. } => {
            Stop::Interrupted(format!("cannot connect to {address}: {reason}"))
        }
        error => error.into(),
    })
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

impl From<ClientError> for Stop {
    fn from(error: ClientError) -> Self {
        if error.retriable() {
            Self::Interrupted(error.to_string())
        } else {
            Self::Failed(error.into())
        }
    }
}

/// Consecutive interruptions without progress in between.
#[derive(Debug, Default)]
pub(super) struct Outage {
    /// The time of the first one, and the number of records until then.
    since: Option<(Instant, u64)>,
}

impl Outage {
    /// Pauses before the next attempt, or returns the failure that ends the run. `records` were processed so far.
    pub(super) fn wait(&mut self, stop: Stop, records: u64) -> Result<(), Failure> {
        let Stop::Interrupted(what) = &stop else {
            return Err(stop.into_failure());
        };
        match self.since.filter(|(_, before)| *before == records) {
            Some((since, _)) if clock::now() >= since + OUTAGE_MAX => {
                return Err(stop.into_failure());
            }
            Some(_) => {}
            None => {
                let seconds = OUTAGE_MAX.as_secs();
                output::warn(
                    Harmless::Retried,
                    format_args!("{what}; retrying for up to {seconds} s"),
                );
                self.since = Some((clock::now(), records));
            }
        }
        thread::park_timeout(RETRY_PAUSE);
        Ok(())
    }

    /// Repeats `attempt` while it is interrupted.
    pub(super) fn retry<T>(
        &mut self,
        records: u64,
        mut attempt: impl FnMut() -> Result<T, Stop>,
    ) -> Result<T, Failure> {
        loop {
            match attempt() {
                Ok(done) => return Ok(done),
                Err(stop) => self.wait(stop, records)?,
            }
        }
    }
}

/// A broker, and the partitions that it leads.
#[derive(Debug)]
pub(super) struct Leader {
    pub(super) address: BrokerAddress,
    /// The version of the request that both sides support.
    pub(super) version: i16,
    pub(super) partitions: Vec<i32>,
}

/// Looks up the leaders of a topic, from any thread.
#[derive(Clone, Copy)]
pub(super) struct Leaders<'a> {
    pub(super) runtime: &'a Runtime,
    pub(super) client: &'a Client,
    pub(super) topic: &'a str,
}

impl Leaders<'_> {
    /// Returns the current leaders of `partitions`, for requests of type `R`.
    pub(super) fn of<R: Request>(&self, partitions: &[i32]) -> Result<Vec<Leader>, ClientError> {
        self.client.forget(self.topic);
        let mut leaders = BTreeMap::new();
        for &partition in partitions {
            let connection = self
                .runtime
                .block_on(self.client.leader(self.topic, partition))?;
            let address = connection.broker();
            let version = connection.versions().pick::<R>(address)?;
            let leader = leaders
                .entry(address.to_string())
                .or_insert_with(|| Leader {
                    address: address.clone(),
                    version,
                    partitions: Vec::new(),
                });
            leader.partitions.push(partition);
        }
        Ok(leaders.into_values().collect())
    }
}
