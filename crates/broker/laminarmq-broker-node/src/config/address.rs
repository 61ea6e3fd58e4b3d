//! Addresses of nodes.

use crate::base::node_id::NodeId;
pub use laminarmq_control::HostPort;

/// A node of the cluster, as configured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Node id.
    pub node: NodeId,
    /// Address for connections from other nodes.
    pub peer: HostPort,
}
