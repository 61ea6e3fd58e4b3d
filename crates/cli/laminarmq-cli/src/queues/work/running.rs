//! The jobs whose commands run. After a lost lease, the queue delivers such a job again, or the next one with its key.

use bytes::Bytes;
use laminarmq_control::queues::{Job, JobId, Order, Outcome};
use laminarmq_kafka::batch::Record;
use tokio::sync::watch;

/// How a command has ended.
#[derive(Clone)]
pub(super) struct Ending {
    pub(super) outcome: Outcome,
    /// Why it has failed.
    pub(super) reason: Option<String>,
    /// The end of its standard error, if it has failed.
    pub(super) detail: Option<String>,
}

impl From<Outcome> for Ending {
    fn from(outcome: Outcome) -> Self {
        Self {
            outcome,
            reason: None,
            detail: None,
        }
    }
}

/// Those of one queue.
pub(super) struct RunningJobs {
    order: Order,
    jobs: Vec<RunningJob>,
}

struct RunningJob {
    id: JobId,
    /// A queue that was created again has other jobs with the same ids.
    record: Record,
    /// Set in an ordered queue.
    key: Option<Bytes>,
    ending: watch::Receiver<Option<Ending>>,
}

impl RunningJobs {
    pub(super) fn new(order: Order) -> Self {
        Self {
            order,
            jobs: Vec::new(),
        }
    }

    /// The job counts as running until the result has its ending.
    pub(super) fn add(&mut self, job: &Job) -> watch::Sender<Option<Ending>> {
        let (sender, ending) = watch::channel(None);
        let key = job.record.key.clone().filter(|_| self.order == Order::Key);
        self.jobs.push(RunningJob {
            id: job.id(),
            record: job.record.clone(),
            key,
            ending,
        });
        sender
    }

    /// If a running command keeps this job from starting, returns a future that ends with that command. A further delivery of
    /// the same job shares its ending, and a later job with its key returns to the queue.
    pub(super) fn wait_for_conflict(
        &mut self,
        job: &Job,
    ) -> Option<impl Future<Output = Ending> + use<>> {
        self.jobs
            .retain(|running| running.ending.borrow().is_none());
        let conflict = self.jobs.iter().find(|running| {
            running.id == job.id() || running.key.is_some() && running.key == job.record.key
        })?;
        let is_same_job = conflict.id == job.id() && conflict.record == job.record;
        let mut ending = conflict.ending.clone();
        Some(async move {
            let ended = ending
                .wait_for(Option::is_some)
                .await
                .ok()
                .and_then(|ending| ending.clone());
            ended
                .filter(|_| is_same_job)
                .unwrap_or_else(|| Outcome::Undelivered.into())
        })
    }
}
