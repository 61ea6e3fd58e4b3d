//! Why a job waits, how it has ended, and which schedule has made it.

use laminarmq_control::queues::schedules::origin_of;
use laminarmq_control::queues::{Ending, Explanation, Wait};
use laminarmq_kafka::batch::Record;
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Serialize, JsonSchema)]
pub(super) struct JobExplanation<'a> {
    /// What keeps a ready or delayed job from a worker, apart from its own due time. The strongest cause is first.
    waits: Vec<JobWait>,
    /// When the lease of a held job ends, unless its worker extends it.
    held_until: Option<i64>,
    /// Of a finished job. Null if that is no longer known.
    outcome: Option<JobEnding>,
    /// For the outcome `dead`: the partition and offset of its letter in the queue of dead letters.
    letter: Option<String>,
    /// The schedule that has made it, according to its headers.
    schedule: Option<JobOrigin<'a>>,
}

/// A purge, a trim and a replacement also cancel a job.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum JobEnding {
    Accepted,
    Cancelled,
    Dead,
}

#[derive(Serialize, JsonSchema)]
struct JobOrigin<'a> {
    name: &'a str,
    /// The time for which it has made the job.
    due: i64,
}

#[derive(Serialize, JsonSchema)]
struct JobWait {
    #[serde(flatten)]
    cause: WaitCause,
    /// The cause as a human-readable clause.
    text: String,
}

#[derive(Serialize, JsonSchema)]
#[serde(tag = "cause", rename_all = "snake_case")]
enum WaitCause {
    /// The queue follows another cluster.
    Mirror,
    /// The queue is paused until this time, or until it is resumed.
    Pause { until: Option<i64> },
    /// An open transaction has written the job, or an earlier record.
    Transaction,
    /// This earlier job with the same key is unfinished.
    Key { job: String },
    /// Workers hold as many jobs of its partition as they may.
    HeldLimit { held: u64 },
    /// The queue limits its deliveries.
    Rate { rate: String },
    /// About this many jobs of its partition come first.
    Backlog { jobs: u64 },
    /// It is next, and no worker has asked for it yet.
    Worker,
}

impl JobWait {
    fn of(wait: Wait) -> Self {
        let cause = match wait {
            Wait::Mirror => WaitCause::Mirror,
            Wait::Pause { until_ms } => WaitCause::Pause { until: until_ms },
            Wait::Transaction => WaitCause::Transaction,
            Wait::Key { job } => WaitCause::Key {
                job: job.to_string(),
            },
            Wait::HeldLimit { held } => WaitCause::HeldLimit { held },
            Wait::Rate { rate } => WaitCause::Rate { rate: rate.into() },
            Wait::Backlog { jobs } => WaitCause::Backlog { jobs },
            Wait::Worker => WaitCause::Worker,
        };
        Self {
            cause,
            text: wait.to_string(),
        }
    }
}

impl<'a> JobExplanation<'a> {
    pub(super) fn of(explanation: Explanation, job: &'a Record) -> Self {
        let (outcome, letter) = match explanation.ending {
            None => (None, None),
            Some(Ending::Accepted) => (Some(JobEnding::Accepted), None),
            Some(Ending::Cancelled) => (Some(JobEnding::Cancelled), None),
            Some(Ending::Dead(letter)) => (Some(JobEnding::Dead), Some(letter.to_string())),
        };
        Self {
            waits: explanation.waits.into_iter().map(JobWait::of).collect(),
            held_until: explanation.held_until_ms,
            outcome,
            letter,
            schedule: origin_of(job).map(|(name, due)| JobOrigin { name, due }),
        }
    }
}
