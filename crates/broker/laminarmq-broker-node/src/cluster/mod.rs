//! The cluster from the point of view of this node: its nodes, the connections to them, and the partition
//! leaders.
//!
//! - A single node is a cluster of one, without a port for other nodes.
//! - The metadata group has the registry of the nodes. Each node also registers its address for Kafka clients there.
//! - Every node applies every command of the metadata group, in log order. Any node validates and proposes
//!   changes; a proposal is forwarded to the leader of the group.
//! - A replica id contains the id of its node, so no lookup is needed to locate a replica.
//! - The leader of a partition is learned from its replicas. It is a hint for clients: the node that receives
//!   a request decides by the state of its own replica. Only the leader knows the in-sync replicas (ISR), and
//!   sends them to the other nodes.

mod attempts;
mod bootstrap;
mod client_addresses;
#[doc(hidden)]
pub mod control;
mod detours;
mod end_offsets;
mod enrollment;
mod epochs;
mod error;
mod forwarded;
mod forwarding;
mod handle;
mod inbox;
mod leader_discovery;
mod leader_requests;
mod leader_transfer;
mod leaders;
mod levels;
mod liveness;
mod nodes;
mod offline;
pub mod peer;
mod port_requests;
mod quorum;
mod receive_budget;
mod rejection;
mod relay;
mod relay_parts;
mod reports;
mod room;
mod rpc;
mod sizes;
mod slow_disks;
pub mod trust;

pub use attempts::{Attempts, Deadline, Effect, Retry, Retryable};
pub use bootstrap::was_replaced;
pub(crate) use client_addresses::ClientAddresses;
pub use detours::Detours;
pub use detours::search::run as find_detours;
pub use end_offsets::{LogBound, end_offset};
pub(crate) use epochs::EpochReports;
pub use epochs::report as report_epochs;
pub use error::{BootstrapError, REPLACED};
pub use forwarded::Forwarded;
pub(crate) use forwarded::ForwardedHandler;
pub use handle::{ClusterHandle, StartingNodes, cluster_id, join};
pub(crate) use laminarmq_metadata::cluster::{DirectoryIds, NodeLiveness};
use laminarmq_types::ids::NodeId;
use laminarmq_types::moves::MoveCommand;
pub use leader_discovery::run as discover_leaders;
pub use leader_requests::LeaderRequest;
pub use leader_transfer::Transfer;
pub use leaders::{Isr, LeaderCache, PartitionLeader};
pub use levels::common_level;
pub use liveness::run as send_ticks;
pub use nodes::Contacts;
use nodes::KnownNodes;
pub use quorum::{Quorum, QuorumMember};
pub use rejection::{check_membership, foreign_nodes, run as watch_rejections};
pub use relay::RelayError;
pub use reports::client_addresses::report as report_client_addresses;
pub use reports::full_disk::report as report_full_disk;
pub use reports::isr::report as report_in_sync_replicas;
pub use reports::leaders::report as report_leaders;
pub use reports::offline::report as report_offline_replicas;
pub use reports::slow_disk::report as report_slow_disk;
pub(crate) use room::Rooms;
pub(crate) use rpc::{
    LeaderRequestHandler, decode_isrs, decode_leaders, encode_isrs, encode_leaders, proposal_answer,
};
pub use rpc::{Rpc, read_proposal_answer};
pub use sizes::ReplicaSizes;
pub use slow_disks::SlowDisks;

use peer::Peers;
use std::sync::Arc;
use tokio::sync::mpsc;

/// State of a node in a cluster, shared by its components.
#[derive(Debug, Clone)]
pub struct Cluster {
    pub me: NodeId,
    /// Whether it listens for other nodes. Without that, none can join.
    pub has_port: bool,
    /// All nodes, including this one.
    pub nodes: Arc<KnownNodes>,
    /// Takes the reports of partitions about their moves.
    pub move_reports: mpsc::Sender<MoveCommand>,
    pub peers: Peers,
    pub trust: Arc<trust::Trust>,
    key_files: Arc<trust::KeyFiles>,
    pub leaders: Arc<LeaderCache>,
    /// The known data directory ids of the nodes.
    pub directories: Arc<DirectoryIds>,
    /// Which nodes have saved the epoch of this node's data directory.
    pub epochs: Arc<EpochReports>,
    pub liveness: Arc<NodeLiveness>,
    pub detours: Arc<Detours>,
    detour_requests: Arc<LeaderRequestHandler>,
    /// Nodes with full disks.
    pub rooms: Arc<Rooms>,
    pub slow_disks: Arc<SlowDisks>,
    pub forwarded: Arc<ForwardedHandler>,
    /// Serves the requests of the HTTP API of other nodes.
    pub relayed: Arc<ForwardedHandler>,
    pub transaction_requests: Arc<LeaderRequestHandler>,
    pub backup_requests: Arc<LeaderRequestHandler>,
    pub restore_requests: Arc<LeaderRequestHandler>,
    /// The addresses of the nodes for Kafka clients, by listener.
    pub client_addresses: Arc<ClientAddresses>,
}

impl Cluster {
    /// All nodes except this one.
    pub fn others(&self) -> std::vec::IntoIter<NodeId> {
        self.nodes.with(|it| it.others(self.me)).into_iter()
    }

    /// Whether the cluster has no other node.
    pub fn is_alone(&self) -> bool {
        self.nodes
            .with(|registry| registry.nodes.keys().all(|node| *node == self.me))
    }

    /// Returns once there is another node. Periodic work that needs one waits here, so that a single node stays quiet.
    pub async fn wait_for_others(&self) {
        let mut changes = self.nodes.changes();
        while self.is_alone() {
            changes.changed().await.expect("`self` has the sender");
        }
    }

    /// Returns the nodes that should not lead because their disks are slow, this one included.
    pub fn slow_nodes(&self) -> Arc<[NodeId]> {
        let mut nodes = self.slow_disks.others(self.liveness.ticks());
        nodes.extend(self.slow_disks.is_own_slow().then_some(self.me));
        nodes.into()
    }

    /// The nodes from which neither this node nor one that it reaches receives heartbeats.
    pub fn nodes_down(&self) -> Arc<[NodeId]> {
        let unreachable = self.liveness.unreachable_nodes();
        let is_down = |node: &NodeId| self.detours.via(*node).is_none();
        unreachable.iter().copied().filter(is_down).collect()
    }

    /// Whether this node reaches too few others for a quorum of the metadata group.
    pub fn has_lost_quorum(&self) -> bool {
        let unreachable = self.liveness.unreachable_nodes();
        !self
            .nodes
            .with(|registry| registry.has_quorum(|node| !unreachable.contains(node)))
    }
}
