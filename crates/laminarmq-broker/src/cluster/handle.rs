//! Connects a node to the other nodes of its cluster.

use super::bootstrap::{self};
use super::client_addresses::ClientAddresses;
use super::inbox::PeerInbox;
use super::receive_budget::ReceiveBudget;
use super::{BootstrapError, Cluster, EpochReports, LeaderCache, Rooms, leader_updates, liveness};
use crate::config::{ClusterConfig, HostPort, Member};
use crate::data_dir::{DataDir, cluster_id_of};
use crate::env::Env;
use crate::peer::{PeerConfig, PeerLimits, Peers};
use crate::routing::Router;
use crate::sockets::Sockets;
use laminarmq_core::cluster::{DirectoryIds, NodeLiveness};
use laminarmq_core::features::FeatureLevel;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;

/// The connections of a node to the others, and the tasks that need them.
#[derive(Debug)]
pub(crate) struct ClusterHandle {
    pub(crate) cluster: Cluster,
    router: Arc<OnceLock<Arc<Router>>>,
}

/// Returns the cluster id. The default is derived from the nodes and their addresses, so that all nodes
/// choose the same.
pub(crate) fn cluster_id(config: &ClusterConfig) -> String {
    let given = config.cluster_id.clone();
    given.unwrap_or_else(|| {
        let mut members: Vec<&Member> = config.members.iter().collect();
        members.sort_by_key(|member| member.node.0);
        let text: Vec<_> = members
            .iter()
            .map(|member| format!("{}@{}", member.node.0, member.peer))
            .collect();
        cluster_id_of(fnv1a(text.join(",").as_bytes()).to_be_bytes())
    })
}

/// FNV-1a with 128 bits. It distinguishes clusters; it is not a protection against attackers.
fn fnv1a(bytes: &[u8]) -> u128 {
    const OFFSET_BASIS: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    const PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;
    let step = |hash: u128, byte: &u8| (hash ^ u128::from(*byte)).wrapping_mul(PRIME);
    bytes.iter().fold(OFFSET_BASIS, step)
}

/// Connects to the other nodes. `clients` has the addresses of this node for Kafka clients, by listener. A node with a new data directory waits until it has reached all of them.
pub(crate) async fn join(
    config: &ClusterConfig,
    clients: BTreeMap<String, HostPort>,
    sockets: Sockets,
    limits: PeerLimits,
    env: &Env,
    dir: &mut DataDir,
) -> Result<ClusterHandle, BootstrapError> {
    let leaders = Arc::new(LeaderCache::new());
    let directories = Arc::new(
        DirectoryIds::of(
            dir.meta().directory_id.as_deref().unwrap_or_default(),
            dir.meta().directories.clone(),
        )
        .with_ignores_case(dir.ignores_case()),
    );
    let liveness = Arc::new(NodeLiveness::new(
        config.node.0,
        config.members.iter().map(|member| member.node.0),
    ));
    let others = config.members.iter().map(|member| member.node.0);
    let others = others.filter(|node| *node != config.node.0);
    let epochs = Arc::new(EpochReports::new(dir.epochs(), others.clone()));
    let rooms = Arc::new(Rooms::new(others.clone()));
    let client_addresses = Arc::new(ClientAddresses::new(config.node.0, clients));
    let router = Arc::new(OnceLock::new());
    let inbox = PeerInbox {
        me: config.node.0,
        leaders: Arc::clone(&leaders),
        directories: Arc::clone(&directories),
        epochs: Arc::clone(&epochs),
        liveness: Arc::clone(&liveness),
        rooms: Arc::clone(&rooms),
        client_addresses: Arc::clone(&client_addresses),
        budget: ReceiveBudget::new(others, limits.queue_bytes),
        time: dir.time(),
        router: Arc::clone(&router),
    };
    let nodes: BTreeMap<_, HostPort> = config
        .members
        .iter()
        .map(|member| (member.node.0, member.peer.clone()))
        .collect();
    let peer_config = PeerConfig {
        node: config.node.0,
        cluster_id: dir.meta().cluster_id.clone(),
        feature_level: FeatureLevel::SUPPORTED.0,
        directory: dir.meta().directory_id.clone().unwrap_or_default(),
        listen: sockets,
        nodes,
        limits,
    };
    let peers = Peers::start(peer_config, env.clone(), Arc::new(inbox));
    let cluster = Cluster {
        me: config.node.0,
        members: config.members.clone().into(),
        peers,
        leaders,
        directories,
        epochs,
        liveness,
        rooms,
        client_addresses,
    };
    let reached = bootstrap::wait_for_nodes(&cluster, dir, env).await;
    if let Err(error) = reached {
        cluster.peers.stop().await;
        return Err(error);
    }
    Ok(ClusterHandle { cluster, router })
}

impl ClusterHandle {
    /// Starts to deliver messages to the shards, and starts their ticks, until `stopping`.
    pub(crate) fn begin(&self, router: &Arc<Router>, stopping: &watch::Receiver<bool>) {
        let first = self.router.set(Arc::clone(router));
        assert!(first.is_ok(), "a node begins once");
        tokio::spawn(liveness::run(
            Arc::clone(&self.cluster.liveness),
            self.cluster.peers.clone(),
            Arc::clone(router),
            stopping.clone(),
        ));
        tokio::spawn(leader_updates::run(
            self.cluster.clone(),
            Arc::clone(router),
            stopping.clone(),
        ));
    }

    /// Closes the connections.
    pub(crate) async fn stop(self) {
        self.cluster.peers.stop().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node_id::NodeId;

    #[test]
    fn default_cluster_id_depends_only_on_members() {
        let config = |node, text: &[&str]| ClusterConfig {
            node: NodeId::new(node).expect("positive"),
            members: (1..)
                .zip(text)
                .map(|(number, peer)| Member {
                    node: NodeId::new(number).expect("positive"),
                    peer: peer.parse().expect("an address"),
                })
                .collect(),
            listen: None,
            default_replication: 1,
            cluster_id: None,
        };
        let first = config(1, &["a:1", "b:1"]);
        let mut second = config(2, &["a:1", "b:1"]);
        second.members.reverse();
        assert_eq!(cluster_id(&first), cluster_id(&second));
        assert_ne!(cluster_id(&first), cluster_id(&config(1, &["a:1", "b:2"])));
        assert_eq!(cluster_id(&first).len(), 22);
        // The published test vector for "a".
        assert_eq!(fnv1a(b"a"), 0xd228_cb69_6f1a_8caf_7891_2b70_4e4a_8964);
    }
}
