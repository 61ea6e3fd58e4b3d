//! Errors of the controller.

use super::opener::OpenError;
use laminarmq_broker_node::cluster::{BootstrapError, REPLACED};
use laminarmq_broker_node::disk::data_dir::DataDirError;
use laminarmq_replica::StateWriteError;
use laminarmq_types::ShardError;

/// Why the controller cannot start.
#[derive(Debug, thiserror::Error)]
pub enum ControllerError {
    /// A partition cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// The metadata log contains an entry that this version cannot apply.
    #[error("the metadata log at index {index}: {reason}")]
    Command {
        /// Log index of the entry.
        index: u64,
        /// Human-readable reason.
        reason: String,
    },
    /// The cluster has finalized a feature level that this program does not support.
    #[error(
        "the cluster has feature level {level}, and this program supports levels up to {supported}: start a newer version"
    )]
    Level {
        /// The level of the cluster.
        level: u16,
        /// The highest level that this program supports.
        supported: u16,
    },
    /// The data needs a migration, and another node runs the previous release.
    #[error(transparent)]
    Migration(BootstrapError),
    /// The cluster has registered a newer data directory for this node.
    #[error("{REPLACED}")]
    Replaced,
    /// A shard has stopped.
    #[error("a shard rejected a partition: {0}")]
    Shard(#[from] ShardError),
}

impl ControllerError {
    /// Whether the file system of this node ignores case and the partition's directory belongs to another
    /// topic.
    pub(super) fn is_name_clash(&self) -> bool {
        matches!(
            self,
            Self::Open(OpenError::DataDir(DataDirError::SameName { .. }))
        )
    }
}

/// Why lost records were not discarded.
#[derive(Debug, thiserror::Error)]
pub enum DiscardLostError {
    #[error("there is no such topic")]
    UnknownTopic,
    #[error(transparent)]
    Save(#[from] StateWriteError),
    #[error(transparent)]
    Open(#[from] ControllerError),
    #[error(transparent)]
    Shard(#[from] ShardError),
}
