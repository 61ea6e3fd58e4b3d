//! Describes a node at whose address another cluster expects one of its own.
//!
//! Either the node has started without its data directory and has begun a second cluster, or the other cluster has a wrong address.

use crate::messages::NodeId;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

/// A node of another cluster that keeps trying to connect, as it has named itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForeignNode {
    pub node: NodeId,
    pub host: IpAddr,
}

/// What one node reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecondCluster {
    /// Not empty.
    pub callers: Vec<ForeignNode>,
    /// Whether the cluster of the reporting node may have begun by accident. Otherwise the callers get only a reminder.
    pub may_be_accident: bool,
}

impl SecondCluster {
    /// Returns the summary and the next step.
    pub(super) fn texts(&self, node: i32) -> (String, String) {
        let name = |caller: &ForeignNode| format!("node {} at {}", caller.node, caller.host);
        let callers = Vec::from_iter(self.callers.iter().map(name)).join(", ");
        let summary = format!(
            "another cluster ({callers}) expects one of its nodes at the address of node {node}"
        );
        let otherwise = format!(
            "stop those nodes, remove the address from their cluster, or give node {node} another --cluster-listen"
        );
        if !self.may_be_accident {
            return (summary, otherwise);
        }
        let summary = format!(
            "{summary}, which may have started without its data directory and begun a second cluster"
        );
        let step = format!(
            "if so, save the records that node {node} has accepted since then with `laminarmq topic copy TOPIC NEW --to-brokers \
             HOST:PORT`, and restart it with its previous directory (is the disk mounted?); if that is lost, restart it with an \
             empty one, --join with the address of one of those nodes, and --join-token-file if they are secured; a cluster of \
             two needs `laminarmq cluster recover` instead; if node {node} never belonged to them, {otherwise}"
        );
        (summary, step)
    }
}
