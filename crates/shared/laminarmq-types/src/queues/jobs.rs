//! The states of jobs, and what workers and operators can do with them.

use laminarmq_replica::queues::Failure;
use laminarmq_replica::{LogIndex, Offset};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Arc;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Position {
    Oldest,
    /// After the last record that the group may read.
    End,
    /// An offset outside of the log means its nearer end.
    At(i64),
}

/// What an operator asks about one job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobAction {
    Show,
    /// Finishes the job without a further delivery.
    Cancel,
    /// Ends the delay of the job, or its wait for a retry.
    RunNow,
    /// As [`Self::Cancel`], and frees its id. It also frees that of a job that was cancelled or purged before.
    CancelAndFreeId,
    /// Lets the next batch [replace](super::replacement) the job. It changes nothing, and workers can still take the job.
    PrepareReplacement,
}

impl JobAction {
    /// `None`: it removes no job.
    pub fn removed_ids(self) -> Option<RemovedIds> {
        match self {
            Self::Show | Self::RunNow | Self::PrepareReplacement => None,
            Self::Cancel => Some(RemovedIds::Keep),
            Self::CancelAndFreeId => Some(RemovedIds::Free),
        }
    }
}

/// What becomes of the ids of the jobs that an operator removes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RemovedIds {
    /// They stay taken until their window ends, so that a late retry of a sender revives no job.
    Keep,
    /// New jobs may have them at once.
    Free,
}

impl RemovedIds {
    /// For a flag or a parameter.
    pub fn free_if(is_wanted: bool) -> Self {
        if is_wanted { Self::Free } else { Self::Keep }
    }

    pub fn cancellation(self) -> JobAction {
        match self {
            Self::Keep => JobAction::Cancel,
            Self::Free => JobAction::CancelAndFreeId,
        }
    }
}

/// Why a [`JobAction`] has had no effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum JobRefusal {
    #[error(
        "there is no such job; a finished job is known by its id only within the id window of the queue"
    )]
    Unknown,
    #[error(
        "the job is finished already: it was accepted, cancelled, purged or moved to the dead letters"
    )]
    Finished,
    #[error("a worker holds the job; try again after this delivery")]
    Held,
    #[error("the job has failed, and is moving to the dead letters; look for it there")]
    Failed,
    #[error(
        "the partition has no room to note the change; let workers finish earlier jobs, and try again"
    )]
    NoRoom,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Accept,
    /// The job is delivered again after this time, or after its backoff.
    Release {
        delay_ms: Option<u64>,
    },
    /// The same, but the delivery does not count.
    Postpone {
        delay_ms: Option<u64>,
    },
    Reject,
    /// The lock or lease ends this long from now. `None`: the default of the group.
    Extend {
        lease_ms: Option<u64>,
    },
    /// The offset has no record, because compaction has removed it. It may be finished already.
    #[serde(skip)]
    Gap,
    /// The job did not reach its worker. It is ready again, and the delivery does not count.
    Undelivered,
}

/// Consecutive jobs in the same state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    pub offsets: Range<Offset>,
    /// Including the current one.
    pub deliveries: u16,
    pub state: JobState,
    /// Set for failed jobs.
    pub failure: Option<Failure>,
    /// When delayed jobs become ready, in milliseconds since the Unix epoch.
    pub due_ms: Option<i64>,
    /// Why their last delivery has failed.
    pub reason: Option<Arc<str>>,
    /// The entry that has the detail of that failure.
    pub detail: Option<LogIndex>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum JobState {
    /// It waits for a worker, or for an earlier job with its key.
    Ready,
    Held,
    /// It waits for its due time, or for a retry.
    Delayed,
    /// Its dead letter is not stored yet.
    Failed,
    /// It was accepted, cancelled, purged or moved to the dead letters.
    Finished,
}

impl Run {
    /// One job that has had no delivery.
    pub fn of(offset: Offset, state: JobState) -> Self {
        Self {
            offsets: offset..offset.next(),
            deliveries: 0,
            state,
            failure: None,
            due_ms: None,
            reason: None,
            detail: None,
        }
    }

    pub fn is_continued_by(&self, next: &Self) -> bool {
        (self.offsets.end, self.deliveries, self.state)
            == (next.offsets.start, next.deliveries, next.state)
            && (self.failure, self.due_ms, &self.reason, self.detail)
                == (next.failure, next.due_ms, &next.reason, next.detail)
    }

    pub fn each_offset(&self) -> impl Iterator<Item = Offset> + use<> {
        (self.offsets.start.get()..self.offsets.end.get()).map(Offset)
    }
}
