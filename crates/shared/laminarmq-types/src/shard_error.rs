//! Errors of shard requests.

use crate::transactions::TransactionError;
use laminarmq_replica::queues::GROUPS_MAX;
use laminarmq_replica::{FetchError, Offset, ProposeError, TrimError};

/// Why a shard rejected a request. After any error but [`ShardError::Unconfirmed`] and
/// [`ShardError::NotEnoughReplicasAfterAppend`], no part of an append is in the log or will be.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ShardError {
    /// The shard does not own this partition, or no longer.
    #[error("this node has no such partition")]
    NoPartition,
    /// A client tried to change a topic of the broker.
    #[error("the topic belongs to the broker")]
    InternalTopic,
    /// This replica is not the leader of the partition.
    #[error("this replica is not the leader of the partition")]
    NotLeader,
    /// The leader changed before the append was committed: it may or may not be kept.
    #[error("the leader changed before the write was committed: it may or may not be kept; retry")]
    Unconfirmed,
    /// There are fewer in-sync replicas than the append requires.
    #[error(
        "not enough in-sync replicas: {in_sync}, but min.insync.replicas is {wanted}; the batch was not written"
    )]
    NotEnoughReplicas {
        /// Number of in-sync replicas, the leader included.
        in_sync: u32,
        /// Number of in-sync replicas that the append requires.
        wanted: u32,
    },
    /// Too many appends wait for in-sync replicas that are slow to persist them.
    #[error("too many batches wait for slow in-sync replicas; retry later")]
    TooManyDelayed,
    /// The batch is of a new idempotent producer, and active ones fill the memory for their state.
    #[error(
        "the memory for idempotent producers is full; retry later, and reuse producers or raise --memory"
    )]
    TooManyProducers,
    /// The append is in the log, but the number of in-sync replicas has fallen below the number that it
    /// requires: it may or may not be kept.
    #[error(
        "the batch was written, but to fewer in-sync replicas than required: {in_sync}, but min.insync.replicas is \
         {wanted}; it may be lost, retry"
    )]
    NotEnoughReplicasAfterAppend {
        /// Number of in-sync replicas, the leader included.
        in_sync: u32,
        /// Number of in-sync replicas that the append requires.
        wanted: u32,
    },
    /// The client's leader epoch is older than the current one.
    #[error("the leader epoch is {current}")]
    FencedEpoch {
        /// The current leader epoch.
        current: i32,
    },
    /// The client's leader epoch is newer than the one that this replica knows.
    #[error("the leader epoch is still {current}")]
    UnknownEpoch {
        /// The leader epoch of this replica.
        current: i32,
    },
    /// The offset is out of range.
    #[error("the offset is out of range {start}..{end}")]
    OutOfRange {
        /// The log start offset.
        start: Offset,
        /// The log end offset (exclusive).
        end: Offset,
    },
    /// A new leader does not know the high watermark yet.
    #[error("the new leader does not know the high watermark yet; retry")]
    NotAvailable,
    /// The batch or command is larger than the limit of the partition.
    #[error("{bytes} bytes exceed the limit of {max} bytes of the partition")]
    TooLarge {
        /// Size of the batch or command, in bytes.
        bytes: u64,
        /// The limit, in bytes.
        max: u32,
    },
    /// The settings are out of range.
    #[error("{0}")]
    Unsuitable(String),
    /// Lost records cannot be discarded.
    #[error(transparent)]
    Discard(#[from] laminarmq_replica::DiscardError),
    /// Sequence gap: the batch does not follow the last one of its idempotent producer.
    #[error("the producer's next sequence number is {expected}, the batch has {given}")]
    SequenceGap {
        /// The expected sequence number.
        expected: i32,
        /// The sequence number of the batch.
        given: i32,
    },
    /// The idempotent producer was fenced by a newer epoch.
    #[error("the producer's epoch is {current}, the batch has {given}")]
    OldProducerEpoch {
        /// The newest producer epoch.
        current: i16,
        /// The epoch of the batch.
        given: i16,
    },
    /// The transaction of a batch or a marker does not allow it now.
    #[error(transparent)]
    Transaction(#[from] TransactionError),
    /// The log cannot be read at this position.
    #[error("{0}")]
    Unreadable(String),
    /// The records are only in the tier, and cannot be downloaded now. The replica itself is intact.
    #[error("{0}")]
    TierUnavailable(String),
    /// The disk of this node is full, or the disks of a majority are.
    #[error("the disk is full; delete records or topics, or make the disk larger")]
    NoRoom,
    /// The unfinished jobs of a declared queue have reached its `retention.bytes`.
    #[error(
        "the queue is full: the partition has {bytes} bytes of unfinished jobs, and retention.bytes is {max}; finish or \
         cancel jobs, or raise that limit with `laminarmq queue alter --max-bytes`"
    )]
    QueueFull { bytes: u64, max: u64 },
    /// A declared queue cannot remember the new ids of a batch.
    #[error(
        "the queue is full: the partition can remember only {max} ids of jobs now; try again when some have expired, \
         shorten the window with `laminarmq queue alter --id-window`, or raise --memory"
    )]
    TooManyIds { max: usize },
    /// The free disk space is reserved for the outcomes and the dead letters of the jobs that are stored.
    #[error(
        "the queue is full: the rest of the disk is needed to finish its jobs; run workers, or make the disk larger"
    )]
    NoRoomForJobs,
    #[error("the partition has {GROUPS_MAX} share groups, which is the limit; delete one")]
    TooManyShareGroups,
    #[error(
        "the topic is being restored from a backup; try again when `laminarmq topic restore` has finished"
    )]
    RestoreInProgress,
    #[error(
        "the topic is a mirror; use its source, or end the mirroring with `laminarmq mirror promote`"
    )]
    Mirror,
    /// The data directory failed. It is unknown whether the data is on disk.
    #[error("the data directory failed")]
    Failed,
    /// The broker is shutting down.
    #[error("the broker is shutting down")]
    Closing,
}

impl ShardError {
    /// The error for an offset that is invalid in any log.
    pub const NEGATIVE_OFFSET: Self = Self::OutOfRange {
        start: Offset(0),
        end: Offset(0),
    };
}

impl From<ProposeError> for ShardError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::TooManyIds { max } => Self::TooManyIds { max },
            ProposeError::NotLeader { .. } | ProposeError::HandingOver => ShardError::NotLeader,
            ProposeError::TooLarge { bytes, max } => ShardError::TooLarge { bytes, max },
            ProposeError::Full { .. }
            | ProposeError::MembershipBusy
            | ProposeError::Unsettled
            | ProposeError::Outdated => ShardError::NotAvailable,
            ProposeError::SequenceGap { expected, given } => {
                ShardError::SequenceGap { expected, given }
            }
            ProposeError::OldProducerEpoch { current, given } => {
                ShardError::OldProducerEpoch { current, given }
            }
            ProposeError::Membership(reason) => ShardError::Unreadable(reason),
            ProposeError::NoTransaction => TransactionError::InvalidState.into(),
            ProposeError::TooManyTransactions => TransactionError::Concurrent.into(),
            ProposeError::NoRoom => ShardError::NoRoom,
            ProposeError::Ended => ShardError::Failed,
        }
    }
}

impl From<FetchError> for ShardError {
    fn from(error: FetchError) -> Self {
        match error {
            FetchError::OutOfRange { start, end, .. } => ShardError::OutOfRange { start, end },
            FetchError::NotAvailable => ShardError::NotAvailable,
            error @ (FetchError::Read(_) | FetchError::Lost(_) | FetchError::Batch { .. }) => {
                ShardError::Unreadable(error.to_string())
            }
        }
    }
}

impl From<TrimError> for ShardError {
    fn from(error: TrimError) -> Self {
        match error {
            TrimError::Propose(error) => error.into(),
            TrimError::OutOfRange { high_watermark, .. } => ShardError::OutOfRange {
                start: Offset(0),
                end: high_watermark,
            },
            TrimError::NotAvailable => ShardError::NotAvailable,
            error @ (TrimError::Uncommitted { .. } | TrimError::Read(_)) => {
                ShardError::Unreadable(error.to_string())
            }
        }
    }
}
