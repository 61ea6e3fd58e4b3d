//! Handle for communication with the other nodes.

use super::calls::{Call, Calls};
use super::counters::Counters;
use super::handshake::{Identity, Process};
use super::queue::{Item, LaneQueue, Reach};
use super::throttle::Meter;
use super::{CallError, Inbox, NodeId, PeerCounts, RequestKind, accept, dial};
use crate::config::HostPort;
use crate::env::Env;
use crate::limits;
use crate::net::Sockets;
use bytes::Bytes;
use laminarmq_core::envelope::{Envelope, Lane};
use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Identity of this node, and addresses of the others.
#[derive(Debug)]
pub(crate) struct PeerConfig {
    pub(crate) node: NodeId,
    /// As in `meta.json`.
    pub(crate) cluster_id: String,
    /// Highest feature level that this build supports.
    pub(crate) feature_level: u16,
    /// Id of this node's data directory.
    pub(crate) directory: String,
    /// Sockets that accept connections from other nodes.
    pub(crate) listen: Sockets,
    /// The other nodes; see [`Peers::set_nodes`].
    pub(crate) nodes: BTreeMap<NodeId, HostPort>,
    pub(crate) limits: PeerLimits,
}

/// Limits, which tests override.
#[derive(Debug, Clone)]
pub(crate) struct PeerLimits {
    pub(crate) queue_len: usize,
    pub(crate) queue_bytes: usize,
    pub(crate) calls: usize,
    pub(crate) handshakes: usize,
    pub(crate) stall: Duration,
    pub(crate) ping_interval: Duration,
    pub(crate) pings_unanswered: u32,
    pub(crate) idle: Duration,
    pub(crate) session: Duration,
    pub(crate) deliver_wait: Duration,
    pub(crate) backoff_min: Duration,
    pub(crate) backoff_max: Duration,
}

impl Default for PeerLimits {
    fn default() -> Self {
        Self {
            queue_len: limits::PEER_QUEUE_LEN,
            queue_bytes: limits::PEER_QUEUE_BYTES,
            calls: limits::PEER_CALLS_MAX,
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
    lanes: [LaneState; 2],
    pub(super) calls: Arc<Calls>,
    pub(super) counters: Arc<Counters>,
    /// Notified when the inbox must be informed that the node is unreachable.
    pub(super) report_unreachable: Notify,
    /// Feature level plus one; 0 while it is unknown.
    level: AtomicU32,
    handshakes: Mutex<Handshakes>,
}

/// Results of the handshakes with a node.
#[derive(Debug, Default)]
struct Handshakes {
    /// Whether one succeeded since this process started.
    was_accepted: bool,
    /// The time of the first and the last rejection since then, and the message of the node.
    rejected: Option<(Duration, Duration, String)>,
}

/// Another node rejects this process: its version is too old, or another process has the same node id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rejection {
    /// The node that rejects this process.
    pub(crate) by: NodeId,
    /// Its message.
    pub(crate) reason: String,
    /// For how long it has done so.
    pub(crate) lasted: Duration,
    /// Whether it accepted this process earlier.
    pub(crate) was_accepted: bool,
}

#[derive(Debug)]
pub(super) struct LaneState {
    pub(super) queue: LaneQueue,
    pub(super) reach: Reach,
}

impl Node {
    pub(super) fn lane(&self, lane: Lane) -> &LaneState {
        match lane {
            Lane::Live => &self.lanes[0],
            Lane::Bulk => &self.lanes[1],
        }
    }

    /// Records that messages on this lane are being lost, and that `count` were lost so far.
    pub(super) fn lost(&self, lane: Lane, count: u64) {
        self.counters.messages_dropped.add(count);
        if self.lane(lane).reach.lost() {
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

    fn rejection(&self) -> Option<Rejection> {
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

    fn feature_level(&self) -> Option<u16> {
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
    nodes: RwLock<HashMap<NodeId, Arc<Node>>>,
    /// Counters of all nodes ever seen, at most [`COUNTED_NODES_MAX`].
    counters: Mutex<BTreeMap<NodeId, Arc<Counters>>>,
    stopping: watch::Sender<bool>,
    tasks: Mutex<JoinSet<()>>,
    runtime: Handle,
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

    fn node(&self, node: NodeId) -> Option<Arc<Node>> {
        let nodes = self.nodes.read().expect("no holder panics");
        nodes.get(&node).cloned()
    }

    pub(super) fn stopping(&self) -> watch::Receiver<bool> {
        self.stopping.subscribe()
    }

    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        let mut tasks = self.tasks.lock().expect("no holder panics");
        // Reaps the finished tasks of removed nodes.
        while tasks.try_join_next().is_some() {}
        tasks.spawn_on(task, &self.runtime);
    }
}

/// Sends messages and calls to the other nodes until [`Peers::stop`]. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Peers(Arc<Shared>);

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peers").finish_non_exhaustive()
    }
}

impl Peers {
    /// Accepts connections and connects to the other nodes. The tasks run on the runtime that calls this.
    pub(crate) fn start(config: PeerConfig, env: Env, inbox: Arc<dyn Inbox>) -> Self {
        let shared = Arc::new(Shared {
            us: Identity {
                node: config.node,
                cluster_id: config.cluster_id,
                feature_level: config.feature_level,
                required_level: Arc::default(),
                process: Process {
                    run: env.next_u64(),
                    directory: config.directory,
                },
            },
            env,
            inbox,
            limits: config.limits,
            new_records: Arc::default(),
            nodes: RwLock::default(),
            counters: Mutex::default(),
            stopping: watch::Sender::new(false),
            tasks: Mutex::new(JoinSet::new()),
            runtime: Handle::current(),
        });
        shared.spawn(accept::run(config.listen, Arc::clone(&shared)));
        let peers = Self(shared);
        peers.set_nodes(config.nodes);
        peers
    }

    /// Sets the nodes to be connected to, and their addresses. This node itself is ignored. At most
    /// [`limits::PEER_NODES_MAX`] nodes are connected.
    pub(crate) fn set_nodes(&self, mut wanted: BTreeMap<NodeId, HostPort>) {
        let shared = &self.0;
        wanted.remove(&shared.us.node);
        if wanted.len() > limits::PEER_NODES_MAX {
            tracing::error!(
                nodes = wanted.len(),
                most = limits::PEER_NODES_MAX,
                "too many nodes: not connecting to the last ones"
            );
        }
        let wanted: BTreeMap<_, _> = wanted.into_iter().take(limits::PEER_NODES_MAX).collect();
        let mut nodes = shared.nodes.write().expect("no holder panics");
        if *shared.stopping.borrow() {
            return;
        }
        nodes.retain(|id, node| {
            let stays = wanted.contains_key(id);
            if !stays {
                node.plan.send_replace(Plan::Finish);
            }
            stays
        });
        for (id, address) in wanted {
            let plan = Plan::Dial(address);
            match nodes.get(&id) {
                Some(node) => {
                    node.plan.send_if_modified(|now| {
                        let moved = *now != plan;
                        if moved {
                            *now = plan;
                        }
                        moved
                    });
                }
                None => {
                    nodes.insert(id, self.begin(id, plan));
                }
            }
        }
    }

    fn begin(&self, id: NodeId, plan: Plan) -> Arc<Node> {
        let shared = &self.0;
        let limits = &shared.limits;
        let lane = || LaneState {
            queue: LaneQueue::new(limits.queue_len, limits.queue_bytes),
            reach: Reach::default(),
        };
        let node = Arc::new(Node {
            id,
            plan: watch::Sender::new(plan),
            lanes: [lane(), lane()],
            calls: Arc::new(Calls::new(limits.calls, limits::PEER_CALLS_BYTES_MAX)),
            counters: shared.counters(id),
            report_unreachable: Notify::new(),
            level: AtomicU32::new(0),
            handshakes: Mutex::default(),
        });
        for lane in Lane::BOTH {
            let plan = node.plan.subscribe();
            shared.spawn(dial::keep(
                Arc::clone(shared),
                Arc::clone(&node),
                lane,
                plan,
            ));
        }
        shared.spawn(dial::report_unreachable(
            Arc::clone(shared),
            Arc::clone(&node),
        ));
        node
    }

    /// Queues a message, or drops and counts it. Never blocks; can be called from any thread.
    pub(crate) fn send(&self, to: NodeId, envelope: Envelope) {
        let nodes = self.0.nodes.read().expect("no holder panics");
        let Some(node) = nodes.get(&to) else {
            drop(nodes);
            self.0.counters(to).messages_dropped.add(1);
            return;
        };
        let lane = envelope.lane;
        if lane == Lane::Live {
            self.0.new_records.add(envelope.message.payload_bytes());
        }
        if node.lane(lane).queue.push(Item::Message(envelope)).is_err() {
            node.lost(lane, 1);
        }
    }

    /// Sends a heartbeat to every node. It is lost if there is no connection or the queue is full.
    pub(crate) fn send_heartbeats(&self) {
        let nodes = self.0.nodes.read().expect("no holder panics");
        for node in nodes.values() {
            let _ = node.lane(Lane::Live).queue.push(Item::Alive);
        }
    }

    /// Calls another node. Nothing is sent before the future is polled. Dropping the future cancels the call.
    pub(crate) async fn call(
        &self,
        to: NodeId,
        kind: RequestKind,
        bytes: Bytes,
        wait: Duration,
    ) -> Result<Bytes, CallError> {
        let node = self.0.node(to).ok_or(CallError::UnknownNode)?;
        if bytes.len() > limits::PEER_CALL_BYTES_MAX {
            return Err(CallError::TooLarge);
        }
        let wait = wait.min(limits::PEER_CALL_WAIT_MAX);
        let place = node.calls.place(bytes.len())?;
        let call = Call {
            id: place.id,
            kind,
            wait_ms: u32::try_from(wait.as_millis()).expect("PEER_CALL_WAIT_MAX fits"),
            bytes,
        };
        let queue = &node.lane(Lane::Live).queue;
        queue.push(Item::Call(call)).map_err(|no| match no {
            super::queue::EnqueueError::Closed => CallError::NotConnected,
            super::queue::EnqueueError::Full => CallError::Busy,
        })?;
        node.counters.calls_sent.add(1);
        timeout(wait, place.wait())
            .await
            .unwrap_or(Err(CallError::TimedOut))
    }

    /// Returns the nodes that reject this process.
    pub(crate) fn rejections(&self) -> Vec<Rejection> {
        let nodes = self.0.nodes.read().expect("no holder panics");
        nodes.values().filter_map(|node| node.rejection()).collect()
    }

    /// Disconnects nodes that do not support this feature level, and rejects them from now on.
    pub(crate) fn require_level(&self, level: u16) {
        let required = &self.0.us.required_level;
        if required.fetch_max(level, Ordering::Relaxed) >= level {
            return;
        }
        let nodes = self.0.nodes.read().expect("no holder panics");
        for node in nodes.values() {
            if node
                .feature_level()
                .is_some_and(|supported| supported < level)
            {
                // The connection is opened again, and its handshake fails.
                node.plan.send_modify(|_| {});
            }
        }
    }

    /// Returns the highest feature level that a connected node supports.
    pub(crate) fn feature_level(&self, node: NodeId) -> Option<u16> {
        self.0.node(node)?.feature_level()
    }

    /// Returns the counters of each node.
    pub(crate) fn counts(&self) -> Vec<(NodeId, PeerCounts)> {
        let counters = self.0.counters.lock().expect("no holder panics");
        let read = |(id, counters): (&NodeId, &Arc<Counters>)| (*id, counters.read());
        counters.iter().map(read).collect()
    }

    /// Sends the queued messages and closes all connections. Later messages are dropped.
    pub(crate) async fn stop(&self) {
        let shared = &self.0;
        shared.stopping.send_replace(true);
        let nodes = std::mem::take(&mut *shared.nodes.write().expect("no holder panics"));
        for node in nodes.values() {
            node.plan.send_replace(Plan::Finish);
        }
        let mut tasks = std::mem::take(&mut *shared.tasks.lock().expect("no holder panics"));
        let all = async { while tasks.join_next().await.is_some() {} };
        // Tasks that have not finished by then are cancelled when the set is dropped.
        let _ = timeout(2 * limits::PEER_FINISH_MAX, all).await;
    }
}
