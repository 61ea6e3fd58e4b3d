//! Counts ticks, and detects unreachable nodes by their missing heartbeats.

use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::{NODE_TIMEOUT_TICKS, SHARDS_MAX};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

/// A node that has joined usually sends its first heartbeat within this time.
const FIRST_HEARTBEAT_TICKS: u64 = 50;

#[derive(Debug)]
struct Heard {
    /// The tick at which this node learned of the other one.
    added: u64,
    /// The tick of its last heartbeat; `added` before the first one.
    last: AtomicU64,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct NodeLiveness {
    /// Ticks since the broker started.
    now: AtomicU64,
    heartbeats: RwLock<BTreeMap<NodeId, Heard>>,
    /// Number of ticks that each shard has processed.
    processed: [AtomicU64; SHARDS_MAX],
    /// See [`Self::take_demand`].
    has_demand: AtomicBool,
}

impl NodeLiveness {
    pub fn new(me: NodeId, nodes: impl IntoIterator<Item = NodeId>) -> Self {
        let liveness = Self {
            now: AtomicU64::new(0),
            has_demand: AtomicBool::new(false),
            heartbeats: RwLock::default(),
            processed: [const { AtomicU64::new(0) }; SHARDS_MAX],
        };
        liveness.set_others(nodes.into_iter().filter(|node| *node != me));
        liveness
    }

    /// Sets the other nodes. A new one counts as reachable at first.
    pub fn set_others(&self, nodes: impl IntoIterator<Item = NodeId>) {
        let mut all = self
            .heartbeats
            .write()
            .unwrap_or_else(PoisonError::into_inner);
        let added = self.ticks();
        let heard = |node| {
            let last = AtomicU64::new(added);
            (node, all.remove(&node).unwrap_or(Heard { added, last }))
        };
        *all = nodes.into_iter().map(heard).collect();
    }

    fn heartbeats(&self) -> RwLockReadGuard<'_, BTreeMap<NodeId, Heard>> {
        self.heartbeats
            .read()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a heartbeat from another node.
    pub fn record_heartbeat(&self, node: NodeId) {
        if let Some(Heard { last, .. }) = self.heartbeats().get(&node) {
            last.store(self.now.load(Ordering::Relaxed), Ordering::Relaxed);
        }
    }

    /// Records that a shard has processed a tick.
    pub fn record_tick(&self, shard: usize) {
        self.processed[shard].fetch_add(1, Ordering::Relaxed);
    }

    /// Records that a shard has reported `Output::NeedsTicks`.
    pub fn record_demand(&self) {
        self.has_demand.store(true, Ordering::Relaxed);
    }

    /// Whether a shard has needed ticks since the last call.
    pub fn take_demand(&self) -> bool {
        self.has_demand.swap(false, Ordering::Relaxed)
    }

    /// Ticks since the broker started.
    pub fn ticks(&self) -> u64 {
        self.now.load(Ordering::Relaxed)
    }

    /// Advances to the next tick and returns its number.
    pub fn advance(&self) -> u64 {
        self.now.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// The unreachable nodes: no heartbeat for [`NODE_TIMEOUT_TICKS`].
    pub fn unreachable_nodes(&self) -> Arc<[NodeId]> {
        let now = self.now.load(Ordering::Relaxed);
        let is_unreachable = |last: &AtomicU64| {
            now.saturating_sub(last.load(Ordering::Relaxed)) >= u64::from(NODE_TIMEOUT_TICKS)
        };
        let all = self.heartbeats();
        let unreachable = all.iter().filter(|(_, it)| is_unreachable(&it.last));
        unreachable.map(|(node, _)| *node).collect()
    }

    /// Whether another node has sent a heartbeat during `tick`, or later.
    pub fn has_heard_since(&self, node: NodeId, tick: u64) -> bool {
        let all = self.heartbeats();
        all.get(&node)
            .is_some_and(|it| it.last.load(Ordering::Relaxed) >= tick)
    }

    /// Whether a node that has just joined or started has not sent a heartbeat yet. It is too early to call that one down.
    pub fn awaits_first_heartbeat(&self) -> bool {
        let now = self.ticks();
        self.heartbeats().values().any(|it| {
            it.last.load(Ordering::Relaxed) == it.added && now < it.added + FIRST_HEARTBEAT_TICKS
        })
    }

    /// Whether each shard has processed all ticks that were `sent` to it, or any since the last call, whose counts are in `seen`.
    /// So a shard that is only busy counts as working.
    pub fn all_make_progress(&self, sent: &[u64], seen: &mut [u64]) -> bool {
        let mut all = true;
        for ((processed, sent), seen) in self.processed.iter().zip(sent).zip(seen) {
            let processed = processed.load(Ordering::Relaxed);
            all &= processed == *sent || processed > *seen;
            *seen = processed;
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_without_heartbeats_is_unreachable() {
        let [one, two, three] = [1, 2, 3].map(|number| NodeId::new(number).expect("positive"));
        let liveness = NodeLiveness::new(one, [one, two, three]);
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
    fn new_node_is_awaited_until_its_first_heartbeat_or_a_timeout() {
        let [one, two, three] = [1, 2, 3].map(|number| NodeId::new(number).expect("positive"));
        let liveness = NodeLiveness::new(one, [two]);
        liveness.advance();
        assert!(liveness.awaits_first_heartbeat());
        liveness.record_heartbeat(two);
        assert!(!liveness.awaits_first_heartbeat());
        liveness.set_others([two, three]);
        for _ in 0..FIRST_HEARTBEAT_TICKS {
            assert!(liveness.awaits_first_heartbeat());
            liveness.advance();
        }
        assert!(!liveness.awaits_first_heartbeat());
    }

    #[test]
    fn stalled_shard_stops_node_heartbeats_and_a_busy_one_does_not() {
        let liveness = NodeLiveness::new(NodeId::new(1).expect("positive"), []);
        let mut seen = [0, 0];
        assert!(liveness.all_make_progress(&[0, 0], &mut seen));
        liveness.record_tick(0);
        assert!(!liveness.all_make_progress(&[1, 1], &mut seen));
        // The second shard is behind, but works. The first was not sent a further tick, because its queue was full.
        liveness.record_tick(1);
        assert!(liveness.all_make_progress(&[1, 5], &mut seen));
        assert!(!liveness.all_make_progress(&[1, 7], &mut seen));
    }
}
