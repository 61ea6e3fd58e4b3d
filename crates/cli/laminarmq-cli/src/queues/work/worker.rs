//! Takes jobs whenever fewer commands run than may.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::{Duration, Instant};

use laminarmq_client::clock;
use laminarmq_control::queues::{LeasedJob, Order, Outcome, QueueError, Received};
use laminarmq_text::failure::Failure;
use laminarmq_text::output::closed_pipe::is_output_closed;
use laminarmq_text::output::{self, human};
use tokio::task::{JoinError, JoinSet};

use super::WorkArgs;
use super::delivery::{Delivery, Tally};
use super::outage::Outage;
use super::program::Program;
use super::queues::Queues;
use super::running::RunningJobs;
use crate::interrupt::Interrupt;
use crate::queues::client::millis;
use crate::queues::limits::JOB_WAIT;
use crate::queues::target::Queue;

/// With `--until-empty`, an idle worker counts the unfinished jobs this often.
const EMPTY_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// Limits the requests of a worker that is woken for jobs which it does not get.
const IDLE_TIME_MIN: Duration = Duration::from_millis(5);
const NODE_REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// After the second signal, the worker has this long to release the jobs of the killed commands.
const RELEASE_WAIT_MAX: Duration = Duration::from_secs(3);

pub(super) struct Worker<'a> {
    args: &'a WorkArgs,
    queues: Arc<Queues>,
    program: Program,
    interrupt: Interrupt,
    /// In the order of [`Queues::each`].
    running: Vec<RunningJobs>,
    /// A task for each job that the worker holds.
    deliveries: JoinSet<Option<Outcome>>,
    /// What is left of `--max-jobs`.
    jobs_left: u64,
    tally: Tally,
    /// Set once the worker takes no more jobs.
    end: Option<Result<(), Failure>>,
}

impl<'a> Worker<'a> {
    /// `orders` has that of each queue.
    pub(super) fn new(
        args: &'a WorkArgs,
        queues: Queues,
        orders: &[Order],
        program: Program,
    ) -> Result<Self, Failure> {
        let groups = program.groups.clone();
        let interrupt = Interrupt::listen_with(async move {
            groups.kill();
            clock::pause(RELEASE_WAIT_MAX).await;
        })?;
        interrupt.include_hangup()?;
        Ok(Self {
            args,
            queues: Arc::new(queues),
            program,
            interrupt,
            running: orders.iter().copied().map(RunningJobs::new).collect(),
            deliveries: JoinSet::new(),
            jobs_left: args.max_jobs.unwrap_or(u64::MAX),
            tally: Tally::default(),
            end: None,
        })
    }

    /// Returns when no more jobs are to be taken. Commands may still run.
    pub(super) async fn run(&mut self) -> Result<(), Failure> {
        let queues = Arc::clone(&self.queues);
        tokio::select! {
            ended = self.take_jobs() => ended,
            never = follow_nodes(&queues.all) => match never {},
        }
    }

    /// Waits for the running commands, and for their acknowledgements.
    pub(super) async fn finish(mut self) -> Result<Tally, Failure> {
        self.collect_ended();
        if self.interrupt.has_arrived() && !self.deliveries.is_empty() {
            let jobs = human::plural(self.deliveries.len() as u64, "job");
            output::note(format_args!(
                "finishing {jobs}; Ctrl-C or SIGTERM kills the commands"
            ));
        }
        while let Some(ended) = self.deliveries.join_next().await {
            self.count(ended);
        }
        if self.interrupt.has_arrived_twice() {
            Err(Failure::failed(
                "killed the running commands; their jobs are retried",
            ))
        } else {
            Ok(self.tally)
        }
    }

    async fn take_jobs(&mut self) -> Result<(), Failure> {
        let mut outage: Option<Outage> = None;
        while self.takes_jobs() {
            if let Err(error) = self.step().await {
                let endured = outage
                    .get_or_insert_with(Outage::begin)
                    .endure(&self.queues.all, error)
                    .await;
                self.queues.explain(endured).await?;
            } else if let Some(outage) = outage.take() {
                outage.end(&self.queues.all);
            }
        }
        self.end.take().unwrap_or(Ok(()))
    }

    fn takes_jobs(&self) -> bool {
        self.end.is_none() && self.jobs_left > 0 && !self.interrupt.has_arrived()
    }

    /// Starts jobs, or waits for something that allows it.
    async fn step(&mut self) -> Result<(), QueueError> {
        self.collect_ended();
        let free = usize::from(self.args.concurrency).saturating_sub(self.deliveries.len());
        if free == 0 {
            tokio::select! {
                () = self.interrupt.wait() => {}
                Some(ended) = self.deliveries.join_next() => self.count(ended),
            }
            return Ok(());
        }
        let jobs_max = free.min(self.jobs_left.try_into().unwrap_or(usize::MAX));
        let requested_at = clock::now();
        let received = self.queues.receive(jobs_max, self.args.lease.map(millis));
        let Some((index, Received { jobs, lease_ms })) = received.await? else {
            return self.idle().await;
        };
        for leased in jobs {
            self.start(index, leased, Duration::from_millis(lease_ms), requested_at);
        }
        Ok(())
    }

    /// `index` is that of the job's queue.
    fn start(&mut self, index: usize, leased: LeasedJob, lease: Duration, requested_at: Instant) {
        let LeasedJob { receipt, job } = leased;
        let queue = &self.queues.each[index];
        let of_queue = if self.queues.are_several() {
            format!(" of `{}`", queue.name)
        } else {
            String::new()
        };
        let delivery = Delivery {
            queue: Arc::clone(queue),
            label: format!("job {}{of_queue}, delivery {}", job.id(), job.deliveries),
            receipt,
            lease,
            postponement: self.args.postpone,
            requested_at,
            interrupt: self.interrupt.clone(),
        };
        if let Some(conflict) = self.running[index].wait_for_conflict(&job) {
            self.deliveries.spawn(delivery.follow(conflict));
            return;
        }
        if self.takes_jobs() {
            match self.program.start(&queue.name, &job) {
                Ok(command) => {
                    self.jobs_left -= 1;
                    self.deliveries
                        .spawn(delivery.supervise(command, self.running[index].add(&job)));
                    return;
                }
                Err(failure) => self.end = Some(Err(failure)),
            }
        }
        self.deliveries
            .spawn(delivery.finish(Outcome::Undelivered.into()));
    }

    async fn idle(&mut self) -> Result<(), QueueError> {
        // The queues are counted one after the other, and a command may send a job to one that was counted already.
        let may_end = !self.queues.are_several() || self.deliveries.is_empty();
        if self.args.until_empty && may_end && self.queues.are_empty().await? {
            self.end = Some(Ok(()));
            return Ok(());
        }
        let wait_ms = millis(if self.args.until_empty {
            EMPTY_CHECK_INTERVAL
        } else {
            JOB_WAIT
        });
        let poll = self.queues.wait(wait_ms);
        tokio::select! {
            () = self.interrupt.wait() => Ok(()),
            (woken, ()) = async { tokio::join!(poll, clock::pause(IDLE_TIME_MIN)) } => woken.map(drop),
        }
    }

    fn collect_ended(&mut self) {
        while let Some(ended) = self.deliveries.try_join_next() {
            self.count(ended);
        }
    }

    fn count(&mut self, ended: Result<Option<Outcome>, JoinError>) {
        let outcome = ended.expect("a delivery neither panics nor is it aborted");
        if matches!(outcome, Some(Outcome::Undelivered)) && self.takes_jobs() && is_output_closed()
        {
            let failure = Failure::failed("a command has failed after its output was closed");
            self.end = Some(Err(failure.hint("the job stays in the queue")));
        }
        self.tally.count(outcome);
    }
}

/// A worker may outlast all nodes that the cluster had at its start.
async fn follow_nodes(queue: &Queue) -> Infallible {
    loop {
        clock::pause(NODE_REFRESH_INTERVAL).await;
        queue.client.refresh_nodes().await;
    }
}
