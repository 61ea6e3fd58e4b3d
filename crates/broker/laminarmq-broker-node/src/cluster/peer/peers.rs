//! Handle for communication with the other nodes.

use super::calls::{Call, Calls};
use super::counters::Counters;
use super::handshake::{Identity, Process};
use super::queue::{Item, LaneQueue, Reach};
use super::shared::{LaneState, Node, PeerConfig, Plan, Rejection, Shared};
use super::strangers::Strangers;
use super::{CallError, Inbox, NodeId, PeerCounts, RequestKind, accept, dial};
use crate::base::env::Env;
use crate::base::movable::Movable;
use crate::config::HostPort;
use crate::limits;
use bytes::Bytes;
use laminarmq_shard::envelope::{Envelope, Lane};
use laminarmq_types::features::FeatureLevel;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Sends messages and calls to the other nodes until [`Peers::stop`]. Cheap to clone.
#[derive(Clone)]
pub struct Peers(Arc<Shared>);

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Peers").finish_non_exhaustive()
    }
}

impl Peers {
    /// Accepts connections and connects to the other nodes. The tasks run on the runtime that calls this.
    pub fn start(config: PeerConfig, env: Env, inbox: Arc<dyn Inbox>) -> Self {
        let shared = Arc::new(Shared {
            us: Identity {
                node: config.node,
                cluster_id: config.cluster_id,
                feature_level: config.feature_level,
                required_level: Arc::new(config.stored_level.into()),
                older_node: Arc::default(),
                trust: config.trust,
                process: Arc::new(Mutex::new(Process {
                    // Without a port, no other node will see it.
                    run: if config.listen.addresses().is_empty() {
                        0
                    } else {
                        env.next_u64()
                    },
                    directory: config.directory,
                })),
            },
            env,
            inbox,
            limits: config.limits,
            new_records: Arc::default(),
            strangers: Strangers::default(),
            nodes: RwLock::default(),
            counters: Mutex::default(),
            stopping: watch::Sender::new(false),
            tasks: Mutex::new(JoinSet::new()),
            failure: config.failure,
            runtime: Handle::current(),
        });
        shared.spawn(accept::run(config.listen, Arc::clone(&shared)));
        let peers = Self(shared);
        peers.set_nodes(config.nodes);
        peers
    }

    /// Sets the nodes to be connected to, and their addresses. This node itself is ignored. At most
    /// [`limits::PEER_NODES_MAX`] nodes are connected.
    pub fn set_nodes(&self, mut wanted: BTreeMap<NodeId, HostPort>) {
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
        let lane = |lane| LaneState {
            queue: LaneQueue::new(lane, limits.queue_len, limits.queue_bytes),
            reach: Reach::default(),
            calls: Arc::new(Calls::new(
                limits.calls_on(lane),
                limits::PEER_CALLS_BYTES_MAX,
            )),
        };
        let node = Arc::new(Node {
            id,
            plan: watch::Sender::new(plan),
            lanes: Lane::ALL.map(lane),
            counters: shared.counters(id),
            report_unreachable: Notify::new(),
            level: AtomicU32::new(0),
            handshakes: Mutex::default(),
        });
        for lane in Lane::ALL {
            let plan = node.plan.subscribe();
            let link = dial::keep(Arc::clone(shared), Arc::clone(&node), lane, plan);
            // The thread that has synced an entry sends the reply.
            shared.spawn(async { Movable::new(link).await });
        }
        shared.spawn(dial::report_unreachable(
            Arc::clone(shared),
            Arc::clone(&node),
        ));
        node
    }

    /// Queues a message, or drops and counts it. Never blocks; can be called from any thread.
    ///
    /// Each connection is woken once, after the last message, so that they share its next frame.
    pub fn send_all(&self, messages: impl IntoIterator<Item = (NodeId, Envelope)>) {
        let nodes = self.0.nodes.read().expect("no holder panics");
        let mut filled = Vec::new();
        let mut unknown = Vec::new();
        for (to, envelope) in messages {
            let Some(node) = nodes.get(&to) else {
                unknown.push(to);
                continue;
            };
            let lane = envelope.lane;
            if lane == Lane::Live {
                self.0.new_records.add(envelope.message.payload_bytes());
            }
            let queue = &node.lane(lane).queue;
            match queue.push_quietly(Item::Message(envelope)) {
                Ok(must_wake) => filled.extend(must_wake.then_some(queue)),
                Err(_) => node.lost(lane, 1),
            }
        }
        filled.into_iter().for_each(|queue| queue.wake());
        drop(nodes);
        unknown
            .into_iter()
            .for_each(|to| self.0.counters(to).messages_dropped.add(1));
    }

    #[cfg(test)]
    pub fn send(&self, to: NodeId, envelope: Envelope) {
        self.send_all([(to, envelope)]);
    }

    /// Sends a heartbeat to every node. It is lost if there is no connection or the queue is full.
    pub(crate) fn send_heartbeats(&self) {
        let nodes = self.0.nodes.read().expect("no holder panics");
        for node in nodes.values() {
            let _ = node.lane(Lane::Live).queue.push(Item::Alive);
        }
    }

    /// Calls another node. Nothing is sent before the future is polled. Dropping the future cancels the call.
    pub async fn call(
        &self,
        to: NodeId,
        kind: RequestKind,
        bytes: Bytes,
        wait: Duration,
    ) -> Result<Bytes, CallError> {
        self.call_on(Lane::Live, to, kind, bytes, wait).await
    }

    /// As [`Self::call`], for a request to the leader of a partition. It takes the live lane while its own has no connection.
    pub async fn forward(
        &self,
        to: NodeId,
        kind: RequestKind,
        bytes: Bytes,
        wait: Duration,
    ) -> Result<Bytes, CallError> {
        match self
            .call_on(Lane::Forward, to, kind, bytes.clone(), wait)
            .await
        {
            Err(CallError::NotConnected) => self.call(to, kind, bytes, wait).await,
            result => result,
        }
    }

    async fn call_on(
        &self,
        lane: Lane,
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
        let place = node.lane(lane).calls.place(bytes.len())?;
        let call = Call {
            id: place.id,
            kind,
            wait_ms: u32::try_from(wait.as_millis()).expect("PEER_CALL_WAIT_MAX fits"),
            bytes,
        };
        let queue = &node.lane(lane).queue;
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
    pub fn rejections(&self) -> Vec<Rejection> {
        let nodes = self.0.nodes.read().expect("no holder panics");
        nodes.values().filter_map(|node| node.rejection()).collect()
    }

    /// Returns the nodes that keep trying to connect to this one, and have another cluster id or no key of this cluster.
    pub(crate) fn strangers(&self) -> Vec<(NodeId, IpAddr)> {
        self.0.strangers.recent(self.0.env.monotonic())
    }

    /// Returns a node whose program is from before the previous release, unless the cluster is known to have left that behind.
    pub(crate) fn older_node(&self) -> Option<NodeId> {
        let us = &self.0.us;
        let is_open = us.required_level.load(Ordering::Relaxed) < FeatureLevel::PREVIOUS.0;
        us.older_node.get().copied().filter(|_| is_open)
    }

    /// Disconnects nodes that do not support this feature level, and rejects them from now on.
    pub fn require_level(&self, level: u16) {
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

    /// Connects again with this id of the data directory. Otherwise the other nodes would prefer a process with a copy of the
    /// directory to this one.
    pub(crate) fn set_directory(&self, id: String) {
        self.0
            .us
            .process
            .lock()
            .expect("no holder panics")
            .directory = id;
        let nodes = self.0.nodes.read().expect("no holder panics");
        nodes
            .values()
            .for_each(|node| node.plan.send_modify(|_| {}));
    }

    /// Whether the live lane to a node has a connection.
    pub fn is_connected(&self, node: NodeId) -> bool {
        self.feature_level(node).is_some()
    }

    /// Returns the highest feature level that a connected node supports.
    pub fn feature_level(&self, node: NodeId) -> Option<u16> {
        self.0.node(node)?.feature_level()
    }

    /// Returns how many connections for messages to a node were opened so far.
    pub(crate) fn connections_to(&self, node: NodeId) -> Option<u64> {
        Some(self.0.node(node)?.counters.read().links_opened)
    }

    /// Returns the counters of each node.
    pub fn counts(&self) -> Vec<(NodeId, PeerCounts)> {
        let counters = self.0.counters.lock().expect("no holder panics");
        let read = |(id, counters): (&NodeId, &Arc<Counters>)| (*id, counters.read());
        counters.iter().map(read).collect()
    }

    /// Sends the queued messages and closes all connections. Later messages are dropped.
    pub async fn stop(&self) {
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
