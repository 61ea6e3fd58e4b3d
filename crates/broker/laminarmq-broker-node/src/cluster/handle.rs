//! Connects a node to the other nodes of its cluster.

use super::client_addresses::ClientAddresses;
use super::inbox::PeerInbox;
use super::port_requests::PortRequests;
use super::receive_budget::ReceiveBudget;
use super::trust::{KeyFiles, PortRequest, Trust};
use super::{
    BootstrapError, Cluster, Contacts, EpochReports, KnownNodes, LeaderCache, Rooms, bootstrap,
};
use crate::base::env::Env;
use crate::base::failure::FailStop;
use crate::base::routing::Router;
use crate::base::supervisor::Supervisor;
use crate::cluster::peer::{AnswerFuture, PeerConfig, PeerLimits, Peers};
use crate::config::{ClusterConfig, HostPort, Member};
use crate::disk::data_dir::{DataDir, cluster_id_of};
use crate::limits::MOVE_REPORTS_LEN;
use crate::net::{Gate, Sockets};
use laminarmq_metadata::cluster::{AddressBook, DirectoryIds, NodeLiveness};
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::NodeId;
use laminarmq_types::moves::MoveCommand;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use tokio::sync::mpsc;

/// What a node knows about the others at its start.
#[derive(Debug)]
pub struct StartingNodes {
    pub me: NodeId,
    /// Where the others reach this node; `None` if it has no port for them.
    pub address: Option<HostPort>,
    pub book: AddressBook,
    /// `None`: the node has a list of nodes instead, which has their addresses.
    pub contacts: Option<Contacts>,
    pub trust: Arc<Trust>,
    pub key_files: KeyFiles,
    /// See [`stored_level`](crate::disk::data_dir::stored_level).
    pub level: Option<FeatureLevel>,
}

impl StartingNodes {
    /// Those of a node without a port for others. It needs no key.
    pub fn alone(dir: &DataDir, security_dir: PathBuf, env: &Env) -> Result<Self, String> {
        let trust = Arc::new(Trust::plain(env.clone()));
        Ok(Self {
            me: NodeId::ALONE,
            address: None,
            book: AddressBook::of_founders([NodeId::ALONE]),
            contacts: None,
            level: None,
            key_files: KeyFiles::create(security_dir, dir.meta().cluster_id.clone(), &trust)?,
            trust,
        })
    }
}

/// The connections of a node to the others, and the tasks that need them.
#[derive(Debug)]
pub struct ClusterHandle {
    pub cluster: Cluster,
    router: Arc<OnceLock<Arc<Router>>>,
    requests: Arc<PortRequests>,
    /// The other end of [`Cluster::move_reports`], until the node serves.
    reports: Option<mpsc::Receiver<MoveCommand>>,
    /// Follows the nodes of the cluster, also while this node starts and closes its logs.
    tasks: Supervisor,
}

/// Returns the cluster id. The default is derived from the nodes and their addresses, so that all nodes
/// choose the same.
pub fn cluster_id(config: &ClusterConfig) -> String {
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

/// Connects to the other nodes. `clients` has the addresses of this node for Kafka clients, by listener. A node with a new
/// data directory waits until it has reached all of them, or until `missed_cluster` completes.
pub async fn join(
    starting: StartingNodes,
    clients: BTreeMap<String, HostPort>,
    (sockets, gate, limits): (Sockets, Arc<Gate>, PeerLimits),
    env: &Env,
    failure: &FailStop,
    dir: &mut DataDir,
    missed_cluster: impl Future<Output = ()>,
) -> Result<ClusterHandle, BootstrapError> {
    let me = starting.me;
    let book = starting.book;
    let trust = starting.trust;
    let directories = Arc::new(directory_ids(dir, &book));
    let others = book.registry.others(me);
    let liveness = Arc::new(NodeLiveness::new(me, others.clone()));
    let cluster_id = dir.meta().cluster_id.clone();
    let address = starting.address.as_ref();
    let nodes = KnownNodes::new(book, cluster_id, me, address, Arc::clone(&trust));
    let nodes = Arc::new(nodes);
    let (move_reports, reports) = mpsc::channel(MOVE_REPORTS_LEN);
    let inbox = Arc::new(PeerInbox {
        me,
        requests: Arc::new(PortRequests::new(Arc::clone(&nodes), Arc::clone(&trust))),
        nodes,
        leaders: Arc::new(LeaderCache::new()),
        directories,
        epochs: Arc::new(EpochReports::new(dir.epochs())),
        liveness,
        rooms: Arc::new(Rooms::new(others.into_iter())),
        slow_disks: Arc::default(),
        detour_requests: Arc::default(),
        forwarded: Arc::default(),
        relayed: Arc::default(),
        relay_parts: Default::default(),
        transaction_requests: Arc::default(),
        backup_requests: Arc::default(),
        restore_requests: Arc::default(),
        client_addresses: Arc::new(ClientAddresses::new(me, clients)),
        budget: ReceiveBudget::new(limits.queue_bytes),
        time: dir.time(),
        router: Arc::default(),
    });
    let peer_config = PeerConfig {
        node: me,
        cluster_id: dir.meta().cluster_id.clone(),
        feature_level: FeatureLevel::SUPPORTED.0,
        stored_level: starting
            .level
            .map_or(0, |level| level.min(FeatureLevel::PREVIOUS).0),
        directory: dir.meta().directory_id.clone().unwrap_or_default(),
        listen: sockets,
        nodes: BTreeMap::new(),
        trust: Arc::clone(&trust),
        limits,
        failure: failure.clone(),
    };
    let peers = Peers::start(peer_config, env.clone(), Arc::clone(&inbox) as _);
    let cluster = cluster_of(&inbox, peers, (trust, starting.key_files), move_reports);
    let mut handle = ClusterHandle {
        tasks: follow_nodes(&cluster, gate, starting.contacts, dir, env, failure),
        cluster,
        router: Arc::clone(&inbox.router),
        requests: Arc::clone(&inbox.requests),
        reports: Some(reports),
    };
    let bootstrapped = tokio::select! {
        result = bootstrap::run(&handle.cluster, dir, env) => result,
        () = missed_cluster => Err(BootstrapError::MissedCluster),
    };
    if let Err(error) = bootstrapped {
        handle.stop().await;
        return Err(error);
    }
    Ok(handle)
}

/// The state that the components of the node share with its inbox.
fn cluster_of(
    inbox: &PeerInbox,
    peers: Peers,
    (trust, key_files): (Arc<Trust>, KeyFiles),
    move_reports: mpsc::Sender<MoveCommand>,
) -> Cluster {
    Cluster {
        me: inbox.me,
        has_port: !inbox.nodes.own_address.is_empty(),
        nodes: Arc::clone(&inbox.nodes),
        move_reports,
        slow_disks: Arc::clone(&inbox.slow_disks),
        forwarded: Arc::clone(&inbox.forwarded),
        relayed: Arc::clone(&inbox.relayed),
        transaction_requests: Arc::clone(&inbox.transaction_requests),
        backup_requests: Arc::clone(&inbox.backup_requests),
        restore_requests: Arc::clone(&inbox.restore_requests),
        peers,
        trust,
        key_files: Arc::new(key_files),
        leaders: Arc::clone(&inbox.leaders),
        directories: Arc::clone(&inbox.directories),
        epochs: Arc::clone(&inbox.epochs),
        liveness: Arc::clone(&inbox.liveness),
        detours: Arc::default(),
        detour_requests: Arc::clone(&inbox.detour_requests),
        rooms: Arc::clone(&inbox.rooms),
        client_addresses: Arc::clone(&inbox.client_addresses),
    }
}

fn follow_nodes(
    cluster: &Cluster,
    gate: Arc<Gate>,
    contacts: Option<Contacts>,
    dir: &DataDir,
    env: &Env,
    failure: &FailStop,
) -> Supervisor {
    let mut tasks = Supervisor::new(failure.clone());
    let nodes = super::nodes::run(
        cluster.clone(),
        gate,
        dir.root().to_owned(),
        tasks.stopping(),
    );
    tasks.spawn_graceful("nodes", nodes);
    if cluster.trust.own_key().is_some() {
        let saving = super::enrollment::save(cluster.clone(), tasks.stopping());
        tasks.spawn_graceful("keys of nodes", saving);
        let enrolling = super::enrollment::run(cluster.clone(), contacts.clone(), env.clone());
        tasks.spawn("key registration", enrolling);
    }
    if let Some(contacts) = contacts {
        tasks.spawn(
            "node search",
            super::nodes::search(cluster.clone(), contacts),
        );
    }
    tasks
}

fn directory_ids(dir: &DataDir, book: &AddressBook) -> DirectoryIds {
    let own = dir.meta().directory_id.as_deref().unwrap_or_default();
    let ids = DirectoryIds::of(own, dir.meta().directories.clone());
    let ids = ids.with_ignores_case(dir.ignores_case());
    ids.add_joined(&book.registry);
    ids
}

impl ClusterHandle {
    /// Starts to deliver messages to the shards.
    pub fn begin(&self, router: Arc<Router>) {
        let first = self.router.set(router);
        assert!(first.is_ok(), "a node begins once");
    }

    /// Starts to answer requests about the membership with `respond`. Returns the reports of partitions about their moves.
    pub fn serve(
        &mut self,
        respond: impl Fn(SocketAddr, PortRequest) -> Option<AnswerFuture> + Send + Sync + 'static,
    ) -> mpsc::Receiver<MoveCommand> {
        let first = self.requests.respond.set(Box::new(respond));
        assert!(first.is_ok(), "a node begins to serve once");
        self.reports.take().expect("a node begins to serve once")
    }

    /// Closes the connections.
    pub async fn stop(&mut self) {
        // They write to the data directory, which is unlocked next.
        self.tasks.stop().await;
        self.cluster.peers.stop().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::node_id::NodeId;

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
