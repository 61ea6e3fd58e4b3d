//! Drives the election timers and detects unreachable nodes.
//!
//! - All shards receive the same ticks. A shard whose queue is full misses the tick, and its election timers
//!   run late.
//! - A node sends a heartbeat to every other node at the heartbeat interval, as long as each of its shards
//!   processes its ticks. This one heartbeat covers all quiesced (idle) groups.
//! - A node is unreachable if no heartbeat was received from it for [`NODE_TIMEOUT_TICKS`]. Each tick carries the
//!   unreachable nodes, and the shards unquiesce the groups that have a replica there.

use crate::config::Member;
use crate::limits::{HEARTBEAT_TICKS, NODE_TIMEOUT_TICKS, SHARDS_MAX, TICK};
use crate::peer::Peers;
use crate::routing::Router;
use laminarmq_core::ids::NodeId;
use laminarmq_core::shard::Input;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct NodeLiveness {
    /// Ticks since the broker started.
    now: AtomicU64,
    /// The tick of the last heartbeat from each other node.
    heartbeats: BTreeMap<NodeId, AtomicU64>,
    /// Number of ticks that each shard has processed.
    processed: [AtomicU64; SHARDS_MAX],
}

impl NodeLiveness {
    pub(super) fn new(me: NodeId, members: &[Member]) -> Self {
        let others = members.iter().map(|member| member.node.0);
        Self {
            now: AtomicU64::new(0),
            heartbeats: others
                .filter(|node| *node != me)
                .map(|node| (node, AtomicU64::new(0)))
                .collect(),
            processed: [const { AtomicU64::new(0) }; SHARDS_MAX],
        }
    }

    /// Records a heartbeat from another node.
    pub(super) fn record_heartbeat(&self, node: NodeId) {
        if let Some(last) = self.heartbeats.get(&node) {
            last.store(self.now.load(Ordering::Relaxed), Ordering::Relaxed);
        }
    }

    /// Records that a shard has processed a tick.
    pub(crate) fn record_tick(&self, shard: usize) {
        self.processed[shard].fetch_add(1, Ordering::Relaxed);
    }

    /// Ticks since the broker started.
    pub(crate) fn ticks(&self) -> u64 {
        self.now.load(Ordering::Relaxed)
    }

    /// Advances to the next tick and returns its number.
    fn advance(&self) -> u64 {
        self.now.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// The unreachable nodes: no heartbeat for [`NODE_TIMEOUT_TICKS`].
    pub(crate) fn unreachable_nodes(&self) -> Arc<[NodeId]> {
        let now = self.now.load(Ordering::Relaxed);
        let is_unreachable = |last: &AtomicU64| {
            now.saturating_sub(last.load(Ordering::Relaxed)) >= u64::from(NODE_TIMEOUT_TICKS)
        };
        let unreachable = self
            .heartbeats
            .iter()
            .filter(|(_, last)| is_unreachable(last));
        unreachable.map(|(node, _)| *node).collect()
    }

    /// Whether each shard has processed all ticks that were sent to it.
    fn all_keep_up(&self, sent: &[u64]) -> bool {
        let processed = self
            .processed
            .iter()
            .map(|processed| processed.load(Ordering::Relaxed));
        sent.iter()
            .zip(processed)
            .all(|(sent, processed)| *sent == processed)
    }
}

/// Sends ticks to the shards and heartbeats to the other nodes, until `stopping`.
pub(super) async fn run(
    liveness: Arc<NodeLiveness>,
    peers: Peers,
    router: Arc<Router>,
    mut stopping: watch::Receiver<bool>,
) {
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut sent = vec![0; router.shard_count()];
    loop {
        tokio::select! {
            _ = stopping.wait_for(|stop| *stop) => return,
            _ = ticks.tick() => {}
        }
        let all_keep_up = liveness.all_keep_up(&sent);
        let now = liveness.advance();
        let unreachable = liveness.unreachable_nodes();
        for (shard, sent) in sent.iter_mut().enumerate() {
            if let Ok(place) = router.try_reserve(shard) {
                place.send(Input::Tick {
                    unreachable: Arc::clone(&unreachable),
                });
                *sent += 1;
            }
        }
        if all_keep_up && now.is_multiple_of(HEARTBEAT_TICKS.into()) {
            peers.send_heartbeats();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_without_heartbeats_is_unreachable() {
        let [one, two, three] = [1, 2, 3].map(|number| NodeId::new(number).expect("positive"));
        let member = |node| Member {
            node: crate::NodeId(node),
            peer: "a:1".parse().expect("an address"),
        };
        let liveness = NodeLiveness::new(one, &[one, two, three].map(member));
        let ticks = |count| {
            for _ in 0..count {
                liveness.advance();
            }
        };
        ticks(NODE_TIMEOUT_TICKS - 1);
        assert_eq!(*liveness.unreachable_nodes(), []);
        liveness.record_heartbeat(three);
        // Heartbeats from itself and from unknown nodes are ignored.
        liveness.record_heartbeat(one);
        liveness.record_heartbeat(NodeId::new(4).expect("positive"));
        ticks(1);
        assert_eq!(*liveness.unreachable_nodes(), [two]);
        ticks(NODE_TIMEOUT_TICKS - 1);
        assert_eq!(*liveness.unreachable_nodes(), [two, three]);
        liveness.record_heartbeat(two);
        assert_eq!(*liveness.unreachable_nodes(), [three]);
    }

    #[test]
    fn stalled_shard_stops_node_heartbeats() {
        let liveness = NodeLiveness::new(NodeId::new(1).expect("positive"), &[]);
        assert!(liveness.all_keep_up(&[0, 0]));
        assert!(!liveness.all_keep_up(&[1, 1]));
        liveness.record_tick(0);
        assert!(!liveness.all_keep_up(&[1, 1]));
        liveness.record_tick(1);
        assert!(liveness.all_keep_up(&[1, 1]));
        // A shard whose queue was full was not sent the tick.
        liveness.record_tick(0);
        assert!(liveness.all_keep_up(&[2, 1]));
    }
}
