//! Why a job waits, and how it has ended.

use super::{JobId, Rate};
use serde::{Deserialize, Serialize};
use std::fmt;

/// Times are milliseconds since the Unix epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// What keeps a ready or delayed job from a worker, apart from its own due time. The strongest cause is first.
    pub waits: Vec<Wait>,
    /// When the lock or the lease of a held job ends, unless its worker extends it.
    pub held_until_ms: Option<i64>,
    /// Of a finished job. `None`: that is no longer known.
    pub ending: Option<Ending>,
}

/// It is displayed as a clause, without the end of a pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "cause", rename_all = "snake_case")]
pub enum Wait {
    Mirror,
    Pause {
        until_ms: Option<i64>,
    },
    /// An open transaction has written the job, or an earlier record.
    Transaction,
    /// The oldest unfinished job with the same key.
    Key {
        job: JobId,
    },
    /// Workers hold as many jobs of its partition as they may.
    HeldLimit {
        held: u64,
    },
    Rate {
        rate: Rate,
    },
    /// About this many jobs of its partition come first.
    Backlog {
        jobs: u64,
    },
    /// Nothing else is in its way.
    Worker,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    Accepted,
    /// Alone, or by a purge, a trim or a replacement.
    Cancelled,
    /// With its letter in the queue of dead letters.
    Dead(JobId),
}

impl Ending {
    pub fn name(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Cancelled => "cancelled",
            Self::Dead(_) => "dead",
        }
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mirror => f.write_str("the queue is a mirror, which delivers no jobs"),
            Self::Pause { .. } => f.write_str("the queue is paused"),
            Self::Transaction => f.write_str("an open transaction delays it"),
            Self::Key { job } => write!(f, "the earlier job {job} with its key is unfinished"),
            Self::HeldLimit { held } => write!(
                f,
                "workers hold as many jobs of its partition as they may ({held})"
            ),
            Self::Rate { rate } => write!(f, "the rate of the queue is {rate}"),
            Self::Backlog { jobs: 1 } => f.write_str("about 1 job is ahead of it"),
            Self::Backlog { jobs } => write!(f, "about {jobs} jobs are ahead of it"),
            Self::Worker => f.write_str("it is next, and no worker has asked for it yet"),
        }
    }
}
