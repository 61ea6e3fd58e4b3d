//! Errors of the start of a node.

use crate::data_dir::DataDirError;
use crate::node_id::NodeId;

/// Error of a node that was started with an outdated data directory.
pub(crate) const REPLACED: &str = "this data directory is outdated: the node has rejoined its cluster with another one; \
    stop the process that uses the other one, or restart this one to return to this directory";

/// Why a node cannot join the cluster.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// Not returned any more: a node registers a data directory that was replaced again.
    #[error("{REPLACED}")]
    Replaced,
    /// Another node rejects this one permanently.
    #[error("cannot start as node {node}: node {by} reports that {reason}")]
    Rejected {
        /// This node.
        node: NodeId,
        /// The node that rejects this one.
        by: NodeId,
        /// Its message.
        reason: String,
    },
    /// The nodes have the id of a recovered cluster, but not its data directories.
    #[error(
        "the cluster id is that of a recovered cluster, but no node has its data: start the nodes with the data directories that \
         `laminarmq cluster recover` has written"
    )]
    NotRecovered,
    /// The data directory could not be updated.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
}
