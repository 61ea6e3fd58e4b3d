//! What one node asks of the leader of partitions about a share group. The asking node has authorized its client, so only the
//! principal `Broker` may send these requests. The value of a response is a `Result<ShareAnswer, LeaderError>`.

use crate::queues::{Job, Outcome, PartitionProgress, QueueError};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ShareRequest {
    pub topic_id: [u8; 16],
    pub group: String,
    pub action: ShareAction,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ShareAction {
    /// Returns [`ShareAnswer::Ready`] once one of these partitions has a job, or after a short time. It has no effect.
    Wait(Vec<i32>),
    /// Leases jobs of these partitions, in their order. Returns [`ShareAnswer::Jobs`].
    Lease(Vec<i32>, Lease),
    At(i32, PartitionAction),
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Lease {
    pub holder: u64,
    pub lease_ms: u64,
    pub jobs_max: usize,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum PartitionAction {
    /// Returns [`ShareAnswer::Done`].
    Change(Change),
    Describe,
    Acknowledge(Vec<Acknowledgement>),
    Peek {
        jobs_max: usize,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Has no effect if the partition knows the group.
    Start(Position),
    Reset(Position),
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Position {
    Oldest,
    End,
    /// An offset outside of the log means its nearer end.
    At(i64),
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Acknowledgement {
    pub holder: u64,
    pub offset: i64,
    pub outcome: Outcome,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ShareAnswer {
    Done,
    /// The partitions that may have a job.
    Ready(Vec<i32>),
    Jobs(Vec<Job>),
    /// In the order of the request.
    Acknowledged(Vec<Result<(), Stale>>),
    /// `None`: the partition does not know the group.
    Progress(Option<PartitionProgress>),
}

/// An acknowledgement that has had no effect.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Stale {
    pub reason: String,
    /// Whether the job is in a state that an earlier copy of the acknowledgement would explain.
    pub may_be_duplicate: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum LeaderError {
    /// The request has had no effect.
    #[error("no leader responds; see `laminarmq cluster health`, and try again")]
    NoLeader,
    #[error("the leader has not confirmed the request, which may still take effect; try again")]
    Unconfirmed,
    #[error("there is no such topic or partition")]
    NoPartition,
    #[error("the partition has its maximum number of share groups; delete one of them")]
    TooManyGroups,
    /// The job was released.
    #[error(
        "the job at offset {offset} of partition {partition} is too large for the HTTP API and the command line; receive it with a Kafka client"
    )]
    JobTooLarge { partition: i32, offset: i64 },
    /// The leader cannot serve it now, for example because its disk is full.
    #[error("{0}")]
    Refused(String),
}

impl From<LeaderError> for QueueError {
    fn from(error: LeaderError) -> Self {
        let reason = error.to_string();
        match error {
            LeaderError::NoPartition => Self::Unknown,
            LeaderError::NoLeader | LeaderError::Refused(_) => Self::Unavailable(reason),
            LeaderError::Unconfirmed => Self::Unconfirmed(reason),
            LeaderError::TooManyGroups | LeaderError::JobTooLarge { .. } => Self::Invalid(reason),
        }
    }
}
