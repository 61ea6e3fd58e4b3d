//! Errors of the start of a node.

use crate::base::node_id::NodeId;
use crate::disk::data_dir::DataDirError;
use laminarmq_types::features::{FeatureLevel, PREVIOUS_RELEASE};
use std::net::IpAddr;

/// Error of a node that was started with an outdated data directory.
pub const REPLACED: &str = "this data directory is outdated: the node has rejoined its cluster with another one; \
    stop the process that uses the other one, or restart this one to return to this directory";

/// Why a node cannot join the cluster.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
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
    /// The data of the cluster needs a migration, and another node runs an earlier version.
    #[error(
        "node {node} runs an earlier version, and the cluster is below feature level {previous}, so its versions cannot be mixed with this \
         one; start this node with the version of the others, and run `laminarmq cluster finalize-upgrade` once all nodes have \
         {PREVIOUS_RELEASE}, or stop all nodes and start them with this version; if this node has just joined, start it with \
         them, or remove it first with `laminarmq cluster remove` of their version",
        previous = FeatureLevel::PREVIOUS
    )]
    OlderProgram {
        /// The other node.
        node: NodeId,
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
    /// The cluster has refused this node.
    #[error("cannot join the cluster: {reason}")]
    Join {
        /// Its message.
        reason: String,
    },
    /// This node would begin a cluster, but another cluster has a node at its address.
    #[error(
        "this data directory would begin a new cluster, but node {by} at {host} expects a node of its cluster at this address; check \
         that the disk is mounted, or, if the directory is lost, start this node with --join and the address of a running one"
    )]
    Expected {
        /// A node of the other cluster.
        by: NodeId,
        /// The address from which it has connected.
        host: IpAddr,
    },
    /// This node has waited to found a cluster that exists already. It is not returned: the node joins that cluster.
    #[error("the other nodes have a cluster already")]
    MissedCluster,
    /// This node is no longer a part of its cluster.
    #[error(
        "node {node} was removed from its cluster, and other nodes have its partitions; to add this machine again, start it with \
         --join and an empty data directory"
    )]
    Removed {
        /// This node.
        node: NodeId,
    },
}
