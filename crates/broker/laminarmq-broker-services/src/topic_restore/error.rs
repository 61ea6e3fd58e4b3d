//! Why the restore of a topic does not start or continue.

use crate::schemas;
use laminarmq_backup::BackupError;
use laminarmq_control::doubt::Doubt;
use laminarmq_control::messages::ControlError;
use laminarmq_control::queues::QueueError;
use laminarmq_metadata::CreateError;
use laminarmq_types::ShardError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum RestoreError {
    #[error("the node has no backup; start all nodes with --backup")]
    NoBackup,
    #[error("the topic belongs to the broker; only `laminarmq cluster recover` restores it")]
    Internal,
    #[error(
        "{0}. Partial ones must be allowed (--allow-partial), those of an earlier cluster need its history (--history), and none has a topic with backup.enable=false"
    )]
    NoPoint(BackupError),
    #[error(
        "the topic {0:?} exists, and a restore overwrites nothing; if you have started its restore, that is complete; else choose a new name (--as)"
    )]
    Exists(String),
    #[error(
        "the topic {0:?} is being restored from another topic or point; delete it, or choose a new name (--as)"
    )]
    OtherSource(String),
    #[error(
        "the backup of this cluster has not begun, so it cannot borrow the tier of the topic; see `laminarmq backup status`"
    )]
    NoHistory,
    #[error(
        "point {0} has expired, so the tier of the topic may lack records; delete the new topic if it exists, and restore a later point"
    )]
    Expired(u64),
    #[error(
        "a topic of this name was deleted after point {earlier}, and point {newest} has a later one; choose point {earlier} for the deleted topic, or {newest} for the later one (--point)"
    )]
    Replaced { earlier: u64, newest: u64 },
    #[error("{}: {}", .0, .0.hint())]
    Doubt(#[from] Doubt),
    #[error("the topic was deleted, which has ended its restore")]
    Deleted,
    #[error(
        "the coordinator of the group {0:?} does not take its offsets; see `laminarmq cluster health`"
    )]
    Coordinator(String),
    #[error(
        "no complete restore of the topic has skipped the group {0:?}, or its node has restarted since; use `laminarmq group seek`"
    )]
    NotSkipped(String),
    #[error("cannot create the topic: {0}")]
    Create(#[from] CreateError),
    #[error("cannot prepare the queue: {0}")]
    Queue(#[from] QueueError),
    #[error("cannot restore the schemas: {0}")]
    Schemas(#[from] schemas::ChangeError),
    #[error(transparent)]
    Backup(#[from] BackupError),
    #[error(transparent)]
    Shard(#[from] ShardError),
}

impl RestoreError {
    /// Whether a change of a leader or of the metadata explains it.
    pub(crate) fn is_transient(&self) -> bool {
        use ShardError::{
            Closing, NoPartition, NotAvailable, NotEnoughReplicasAfterAppend, NotLeader,
            Unconfirmed,
        };
        match self {
            Self::Shard(error) | Self::Create(CreateError::Refused(error)) => matches!(
                error,
                Closing
                    | NoPartition
                    | NotAvailable
                    | NotEnoughReplicasAfterAppend { .. }
                    | NotLeader
                    | Unconfirmed
            ),
            // The next attempt knows whether it is that of the same restore.
            Self::Create(CreateError::Exists) => true,
            _ => false,
        }
    }
}

impl From<RestoreError> for ControlError {
    fn from(error: RestoreError) -> Self {
        if error.is_transient() {
            Self::unavailable(error)
        } else {
            Self::refused(error)
        }
    }
}
