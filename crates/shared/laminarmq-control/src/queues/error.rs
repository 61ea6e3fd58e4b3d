//! Errors of requests about queues.

use super::JobId;
use laminarmq_types::queues::JobRefusal;
use serde::{Deserialize, Serialize};

/// The messages leave the name of the queue to the caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum QueueError {
    #[error("there is no such queue; create it first")]
    Unknown,
    #[error(
        "a topic has this name, and it is not a queue; a Kafka client may have created it. Delete it, use another name, or set its config queue.enable=true"
    )]
    NotAQueue,
    #[error("the queue exists already")]
    Exists,
    #[error("the receipt is malformed, or belongs to another queue; send it as it was received")]
    InvalidReceipt,
    /// The lease of a receipt has ended.
    #[error("{0}")]
    Stale(String),
    /// The same request will fail again.
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Full(String),
    #[error("{0}")]
    Denied(String),
    /// The same request may succeed later.
    #[error("{0}")]
    Unavailable(String),
    /// The request may have taken effect.
    #[error("{0}")]
    Unconfirmed(String),
    /// The queue has changed since a plan was made. The text is a clause.
    #[error("nothing was changed, because {0}")]
    PlanOutdated(String),
    /// With the job that has taken its place.
    #[error("the job was replaced by job {0}")]
    Replaced(JobId),
    #[error(
        "the queue has no such schedule; `laminarmq queue schedule list` shows those that it has"
    )]
    UnknownSchedule,
    #[error(transparent)]
    Job(#[from] JobRefusal),
}

impl QueueError {
    pub fn recreated() -> Self {
        Self::PlanOutdated("the queue was deleted and created again".to_owned())
    }

    /// Whether the same request may succeed soon.
    pub fn is_transient(&self) -> bool {
        matches!(self, Self::Unavailable(_) | Self::Unconfirmed(_))
    }
}

impl From<laminarmq_types::access::Denied> for QueueError {
    fn from(denied: laminarmq_types::access::Denied) -> Self {
        Self::Denied(denied.to_string())
    }
}
