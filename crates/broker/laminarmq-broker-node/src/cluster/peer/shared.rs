//! The settings and the state that all connections between nodes share.

use super::calls::Calls;
use super::counters::Counters;
use super::handshake::Identity;
use super::queue::{LaneQueue, Reach};
use super::strangers::Strangers;
use super::throttle::Meter;
use super::{Inbox, NodeId};
use crate::base::env::Env;
use crate::base::failure::FailStop;
use crate::base::supervisor::watched;
use crate::cluster::trust::Trust;
use crate::config::HostPort;
use crate::limits;
use crate::net::Sockets;
use laminarmq_shard::envelope::Lane;
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;

/// Identity of this node, and addresses of the others.
#[derive(Debug)]
pub struct PeerConfig {
    pub node: NodeId,
    /// As in `meta.json`.
    pub cluster_id: String,
    /// Highest feature level that this build supports.
    pub feature_level: u16,
    /// The finalized level according to the data directory; 0 if it has none.
    pub stored_level: u16,
    /// Id of this node's data directory.
    pub directory: String,
    /// Sockets that accept connections from other nodes.
    pub listen: Sockets,
    /// The other nodes; see [`Peers::set_nodes`].
    pub nodes: BTreeMap<NodeId, HostPort>,
    pub trust: Arc<Trust>,
    pub limits: PeerLimits,
    /// Receives the panic of a task that accepts or opens connections.
    pub failure: FailStop,
}

/// Limits, which tests override.
#[derive(Debug, Clone)]
pub struct PeerLimits {
    pub queue_len: usize,
    pub queue_bytes: usize,
    pub calls: usize,
    pub forwards: usize,
    pub handshakes: usize,
    pub stall: Duration,
    pub ping_interval: Duration,
    pub pings_unanswered: u32,
    pub idle: Duration,
    pub session: Duration,
    pub deliver_wait: Duration,
    pub backoff_min: Duration,
    pub backoff_max: Duration,
}

impl PeerLimits {
    /// Maximum number of pending calls on a lane.
    pub(super) fn calls_on(&self, lane: Lane) -> usize {
        match lane {
            Lane::Forward => self.forwards,
            Lane::Live | Lane::Bulk => self.calls,
        }
    }
}

impl Default for PeerLimits {
    fn default() -> Self {
        Self {
            queue_len: limits::PEER_QUEUE_LEN,
            queue_bytes: limits::PEER_QUEUE_BYTES,
            calls: limits::PEER_CALLS_MAX,
            forwards: limits::PEER_FORWARDS_MAX,
            handshakes: limits::PEER_HANDSHAKES_MAX,
            stall: limits::PEER_STALL_MAX,
            ping_interval: limits::PEER_PING_INTERVAL,
            pings_unanswered: limits::PEER_PINGS_UNANSWERED_MAX,
            idle: limits::PEER_IDLE_MAX,
            session: limits::PEER_SESSION_TIMEOUT,
            deliver_wait: limits::PEER_DELIVER_WAIT_MAX,
            backoff_min: limits::PEER_BACKOFF_MIN,
            backoff_max: limits::PEER_BACKOFF_MAX,
        }
    }
}

/// Target state of the connections to a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Plan {
    /// Maintain a connection to this address.
    Dial(HostPort),
    /// Send the queued messages, then close the connection.
    Finish,
}

/// Sending side of the transport to one node.
#[derive(Debug)]
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) plan: watch::Sender<Plan>,
    pub(super) lanes: [LaneState; 3],
    pub(super) counters: Arc<Counters>,
    /// Notified when the inbox must be informed that the node is unreachable.
    pub(super) report_unreachable: Notify,
    /// Feature level plus one; 0 while it is unknown.
    pub(super) level: AtomicU32,
    pub(super) handshakes: Mutex<Handshakes>,
}

/// Results of the handshakes with a node.
#[derive(Debug, Default)]
pub(super) struct Handshakes {
    /// Whether one succeeded since this process started.
    was_accepted: bool,
    /// The time of the first and the last rejection since then, and the message of the node.
    rejected: Option<(Duration, Duration, String)>,
}

/// Another node rejects this process: its version is too old, or another process has the same node id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// The node that rejects this process.
    pub by: NodeId,
    /// Its message.
    pub reason: String,
    /// For how long it has done so.
    pub(crate) lasted: Duration,
    /// Whether it accepted this process earlier.
    pub(crate) was_accepted: bool,
}

#[derive(Debug)]
pub(super) struct LaneState {
    pub(super) queue: LaneQueue,
    pub(super) reach: Reach,
    pub(super) calls: Arc<Calls>,
}

impl Node {
    pub(super) fn lane(&self, lane: Lane) -> &LaneState {
        match lane {
            Lane::Live => &self.lanes[0],
            Lane::Bulk => &self.lanes[1],
            Lane::Forward => &self.lanes[2],
        }
    }

    /// Records that messages on this lane are being lost, and that `count` were lost so far.
    pub(super) fn lost(&self, lane: Lane, count: u64) {
        self.counters.messages_dropped.add(count);
        if lane != Lane::Forward && self.lane(lane).reach.lost() {
            self.report_unreachable.notify_one();
        }
    }

    /// A handshake succeeded.
    pub(super) fn accepted(&self) {
        *self.handshakes.lock().expect("no holder panics") = Handshakes {
            was_accepted: true,
            rejected: None,
        };
    }

    /// The node rejected this process, see [`Rejection`].
    pub(super) fn rejected(&self, now: Duration, reason: &str) {
        let mut handshakes = self.handshakes.lock().expect("no holder panics");
        let first = || (now, now, reason.to_owned());
        handshakes.rejected.get_or_insert_with(first).1 = now;
    }

    /// The node could not be reached, so it no longer rejects this process.
    pub(super) fn forget_rejection(&self) {
        self.handshakes.lock().expect("no holder panics").rejected = None;
    }

    pub(super) fn rejection(&self) -> Option<Rejection> {
        let handshakes = self.handshakes.lock().expect("no holder panics");
        let (first, last, reason) = handshakes.rejected.as_ref()?;
        Some(Rejection {
            by: self.id,
            reason: reason.clone(),
            lasted: last.saturating_sub(*first),
            was_accepted: handshakes.was_accepted,
        })
    }

    pub(super) fn set_feature_level(&self, level: u16) {
        self.level.store(u32::from(level) + 1, Ordering::Relaxed);
    }

    /// The node may return with another version.
    pub(super) fn forget_feature_level(&self) {
        self.level.store(0, Ordering::Relaxed);
    }

    pub(super) fn feature_level(&self) -> Option<u16> {
        let level = self.level.load(Ordering::Relaxed);
        u16::try_from(level.checked_sub(1)?).ok()
    }
}

/// State shared by all tasks.
pub(super) struct Shared {
    pub(super) us: Identity,
    pub(super) env: Env,
    pub(super) inbox: Arc<dyn Inbox>,
    pub(super) limits: PeerLimits,
    /// Counts new records to and from all nodes.
    pub(super) new_records: Arc<Meter>,
    pub(super) strangers: Strangers,
    pub(super) nodes: RwLock<HashMap<NodeId, Arc<Node>>>,
    /// Counters of all nodes ever seen, at most [`COUNTED_NODES_MAX`].
    pub(super) counters: Mutex<BTreeMap<NodeId, Arc<Counters>>>,
    pub(super) stopping: watch::Sender<bool>,
    pub(super) tasks: Mutex<JoinSet<()>>,
    pub(super) failure: FailStop,
    pub(super) runtime: Handle,
}

/// Maximum number of nodes with persistent counters. The counters of further nodes are lost with their connection.
const COUNTED_NODES_MAX: usize = 4 * limits::PEER_NODES_MAX;

impl Shared {
    pub(super) fn counters(&self, node: NodeId) -> Arc<Counters> {
        let mut counters = self.counters.lock().expect("no holder panics");
        match counters.get(&node) {
            Some(known) => Arc::clone(known),
            None if counters.len() >= COUNTED_NODES_MAX => Arc::default(),
            None => Arc::clone(counters.entry(node).or_default()),
        }
    }

    pub(super) fn node(&self, node: NodeId) -> Option<Arc<Node>> {
        let nodes = self.nodes.read().expect("no holder panics");
        nodes.get(&node).cloned()
    }

    pub(super) fn stopping(&self) -> watch::Receiver<bool> {
        self.stopping.subscribe()
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut tasks = self.tasks.lock().expect("no holder panics");
        // Reaps the finished tasks of removed nodes.
        while tasks.try_join_next().is_some() {}
        let task = watched("connections to nodes", self.failure.clone(), Box::pin(task));
        tasks.spawn_on(task, &self.runtime);
    }
}
