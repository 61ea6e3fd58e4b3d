//! Settings of the nodes of a cluster.

use super::address::{HostPort, Member};
use crate::base::node_id::NodeId;
use crate::limits::{self, NODE_TEXT_BYTES_MAX, NODE_TIMEOUT_DEFAULT, REBALANCE_DELAY_DEFAULT};
use laminarmq_types::limits::REPLICATION_DEFAULT;
use laminarmq_types::registry::is_node_text;
use std::time::Duration;

/// Configuration of a node in a cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterConfig {
    /// The id of this node.
    pub node: NodeId,
    /// The nodes of a new cluster, the same on each of them; later, the nodes to contact. Includes this one. At least two and at most
    /// [`limits::NODES_MAX`].
    pub members: Vec<Member>,
    /// The address on which this node listens for other nodes. `None`: its own address in `members`.
    pub listen: Option<HostPort>,
    /// Default replication factor of new topics. At most three, or the number of nodes if there are more. A topic gets
    /// no more replicas than there are nodes.
    pub default_replication: u16,
    /// The cluster id. `None`: that of the data directory, or in a new cluster derived from `members`.
    pub cluster_id: Option<String>,
}

impl ClusterConfig {
    /// The address at which the other nodes connect to this one.
    #[must_use]
    pub fn own_address(&self) -> Option<&HostPort> {
        let own = self.members.iter().find(|member| member.node == self.node);
        own.map(|member| &member.peer)
    }

    /// Returns a human-readable error if the settings contradict each other.
    fn check(&self) -> Result<(), String> {
        let nodes = self.members.len();
        if !(2..=limits::NODES_MAX).contains(&nodes) {
            let max = limits::NODES_MAX;
            return Err(format!(
                "a cluster has 2 to {max} nodes, but {nodes} are configured"
            ));
        }
        for (n, member) in self.members.iter().enumerate() {
            let before = &self.members[..n];
            if before.iter().any(|other| other.node == member.node) {
                return Err(format!("node {} is configured twice", member.node));
            }
            if before.iter().any(|other| other.peer == member.peer) {
                return Err(format!("two nodes have the address {}", member.peer));
            }
        }
        if self.own_address().is_none() {
            return Err(format!(
                "this is node {}, which is not in the list of nodes",
                self.node
            ));
        }
        if !(1..=nodes.max(REPLICATION_DEFAULT)).contains(&self.default_replication.into()) {
            let wanted = self.default_replication;
            return Err(format!(
                "the default replication factor is {wanted}, but there are only {nodes} nodes"
            ));
        }
        Ok(())
    }
}

/// Configuration of a node without a list of all nodes. It joins a cluster, or begins one that others can join.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JoinConfig {
    /// Addresses of nodes of the cluster, for clients or for nodes. Empty: a new data directory, or that of a single node, becomes
    /// the first node of a cluster.
    pub contacts: Vec<HostPort>,
    /// The address on which this node listens for other nodes. `None`: the one from which it reaches a contact, with
    /// [`CLUSTER_PORT_DEFAULT`](crate::limits::CLUSTER_PORT_DEFAULT).
    pub listen: Option<HostPort>,
    /// The address at which the other nodes reach it, if that is another one.
    pub advertise: Option<HostPort>,
    /// `None`: the id in the data directory, or one that the cluster assigns.
    pub node: Option<NodeId>,
    /// The id that the cluster must have.
    pub cluster_id: Option<String>,
    /// Default replication factor of new topics, if there are that many nodes. `None`: three.
    pub default_replication: Option<u16>,
    /// Whether the first listener for clients uses the host on which this node listens for other nodes, instead of its own.
    pub shares_host_with_clients: bool,
}

/// Where replicas are placed. The timers of the node that leads the metadata group apply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlacementConfig {
    /// The rack or zone of this node.
    pub rack: Option<String>,
    /// Time for which the cluster must be uneven before partitions move. `None`: only on request.
    pub rebalance_delay: Option<Duration>,
    /// Time after which other nodes take over from a node that is down. `None`: only on request.
    pub node_timeout: Option<Duration>,
}

impl Default for PlacementConfig {
    fn default() -> Self {
        Self {
            rack: None,
            rebalance_delay: Some(REBALANCE_DELAY_DEFAULT),
            node_timeout: Some(NODE_TIMEOUT_DEFAULT),
        }
    }
}

/// Returns a human-readable error if the settings contradict each other.
pub(super) fn check(
    cluster: Option<&ClusterConfig>,
    join: Option<&JoinConfig>,
    placement: &PlacementConfig,
) -> Result<(), String> {
    let own = cluster.iter().filter_map(|it| it.own_address());
    let addresses = own.chain(
        join.iter()
            .flat_map(|it| it.listen.iter().chain(&it.advertise)),
    );
    if !addresses
        .map(HostPort::to_string)
        .chain(placement.rack.clone())
        .all(|it| is_node_text(&it))
    {
        return Err(format!(
            "the rack and the address of a node have at most {NODE_TEXT_BYTES_MAX} bytes, and no control characters"
        ));
    }
    let reason = match (cluster, join) {
        (Some(cluster), None) => return cluster.check(),
        (Some(_), Some(_)) => "a node has either a list of all nodes or contacts to join, not both",
        (None, Some(join)) if join.contacts.is_empty() && join.listen.is_none() => {
            "the first node needs an address for the others"
        }
        (None, Some(join)) if join.default_replication == Some(0) => {
            "the default replication factor is 0"
        }
        (None, _) => return Ok(()),
    };
    Err(reason.to_owned())
}
