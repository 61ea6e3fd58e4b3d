//! Cache of partition leaders and in-sync replicas (ISR). Leaders are learned from this node's own replicas
//! and, for partitions without a replica here, from the nodes that lead them. The ISR is learned from the
//! leader.
//!
//! - An entry only changes to a later term, or from an unknown leader to a known one in the same term.
//! - The ISR is kept for the current term only. The latest update from the leader applies.
//! - The ISR always includes the leader. An update without it is ignored.

use super::offline::OfflineReplicas;
use crate::base::routing::GroupMap;
use crate::limits::LED_GROUPS_MAX;
use laminarmq_replica::{GroupId, Term};
use laminarmq_types::ids::NodeId;
use std::sync::{Arc, RwLock};
use tokio::sync::watch;

/// The leader of a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionLeader {
    pub term: Term,
    /// `None`: unknown.
    pub node: Option<NodeId>,
}

impl PartitionLeader {
    fn is_newer_than(self, before: Self) -> bool {
        let names_leader = before.node.is_none() && self.node.is_some();
        self.term > before.term || (self.term == before.term && names_leader)
    }
}

/// The in-sync replicas of a group, as reported by the leader of `term`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Isr {
    pub term: Term,
    pub nodes: Arc<[NodeId]>,
}

#[derive(Debug)]
struct Known {
    leading: PartitionLeader,
    /// `None`: not reported yet by the leader of this term.
    isr: Option<Arc<[NodeId]>>,
}

/// See the module's documentation.
#[derive(Debug)]
pub struct LeaderCache {
    known: RwLock<GroupMap<Known>>,
    /// Counts leader changes, and notifies the tasks that wait for one.
    changes: watch::Sender<u64>,
    /// Counts ISR changes.
    isr_changes: watch::Sender<u64>,
    /// Replicas without which a partition has no leader.
    pub offline: OfflineReplicas,
}

impl Default for LeaderCache {
    fn default() -> Self {
        Self::new()
    }
}

impl LeaderCache {
    pub fn new() -> Self {
        Self {
            known: RwLock::new(GroupMap::default()),
            changes: watch::Sender::new(0),
            isr_changes: watch::Sender::new(0),
            offline: OfflineReplicas::new(),
        }
    }

    /// The groups whose leader was known at some time.
    pub(super) fn groups(&self) -> Vec<GroupId> {
        let known = self.known.read().expect("no holder panics");
        known.keys().copied().collect()
    }

    /// Updates the leader of a group, unless the entry is at least as new. Shards report their leader with
    /// each batch, so the common case without a change takes only the read lock.
    pub fn learn(&self, group: GroupId, reported: PartitionLeader) {
        if !self
            .of(group)
            .is_none_or(|before| reported.is_newer_than(before))
        {
            return;
        }
        let mut known = self.known.write().expect("no holder panics");
        if take(&mut known, group, reported) {
            drop(known);
            count(&self.changes);
        }
    }

    /// Updates the ISR of a group, as reported by its leader.
    pub fn learn_isr(&self, group: GroupId, reported: Isr, leader: NodeId) {
        let Isr { term, nodes } = reported;
        if !nodes.contains(&leader) {
            return;
        }
        let node = Some(leader);
        let leading = PartitionLeader { term, node };
        let mut known = self.known.write().expect("no holder panics");
        let is_new_leader = take(&mut known, group, leading);
        let known_now = known.get_mut(&group).filter(|it| it.leading == leading);
        let is_new = known_now.is_some_and(|known| {
            let is_new = known.isr.as_ref() != Some(&nodes);
            known.isr = Some(nodes);
            is_new
        });
        drop(known);
        if is_new_leader {
            count(&self.changes);
        }
        if is_new {
            count(&self.isr_changes);
        }
    }

    /// Removes a deleted group.
    pub fn forget(&self, group: GroupId) {
        self.known.write().expect("no holder panics").remove(&group);
        self.offline.forget(group);
    }

    pub fn of(&self, group: GroupId) -> Option<PartitionLeader> {
        let known = self.known.read().expect("no holder panics");
        known.get(&group).map(|it| it.leading)
    }

    /// Returns the leader of a group, if it is known.
    pub fn node(&self, group: GroupId) -> Option<NodeId> {
        self.of(group)?.node
    }

    /// Returns the ISR of a group, if `leader` is its current leader and has reported it.
    pub fn isr(&self, group: GroupId, leader: PartitionLeader) -> Option<Arc<[NodeId]>> {
        let known = self.known.read().expect("no holder panics");
        let it = known.get(&group).filter(|it| it.leading == leader)?;
        it.isr.clone()
    }

    /// Returns the ISR of all groups that a node leads.
    pub(super) fn isrs_of(&self, leader: NodeId) -> Vec<(GroupId, Isr)> {
        let known = self.known.read().expect("no holder panics");
        let led = known
            .iter()
            .filter(|(_, it)| it.leading.node == Some(leader));
        led.filter_map(|(group, known)| {
            let nodes = known.isr.clone()?;
            let term = known.leading.term;
            Some((*group, Isr { term, nodes }))
        })
        .collect()
    }

    /// Notifies of leader changes.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Notifies of ISR changes.
    pub(super) fn isr_changes(&self) -> watch::Receiver<u64> {
        self.isr_changes.subscribe()
    }
}

/// Updates the leader of a group. Returns whether the entry changed.
fn take(known: &mut GroupMap<Known>, group: GroupId, reported: PartitionLeader) -> bool {
    let is_new = match known.get(&group) {
        // The groups come from other nodes, so the size of the map is limited.
        None => known.len() < LED_GROUPS_MAX,
        Some(before) => reported.is_newer_than(before.leading),
    };
    if is_new {
        let leading = reported;
        let isr = None;
        known.insert(group, Known { leading, isr });
    }
    is_new
}

fn count(changes: &watch::Sender<u64>) {
    changes.send_modify(|count| *count += 1);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_changes_only_with_newer_information() {
        let leaders = LeaderCache::new();
        let group = GroupId(5);
        let node = NodeId::new;
        let learn = |term, node| {
            let term = Term(term);
            leaders.learn(group, PartitionLeader { term, node });
            leaders.of(group).map(|now| (now.term.get(), now.node))
        };
        assert_eq!(learn(2, None), Some((2, None)));
        assert_eq!(learn(2, node(1)), Some((2, node(1))));
        assert_eq!(learn(2, None), Some((2, node(1))), "nothing is unlearnt");
        assert_eq!(learn(2, node(3)), Some((2, node(1))), "one leader per term");
        assert_eq!(learn(1, node(2)), Some((2, node(1))), "an old story");
        assert_eq!(learn(3, None), Some((3, None)));
        assert_eq!(*leaders.changes().borrow(), 3);
        leaders.forget(group);
        assert_eq!(leaders.of(group), None);
    }

    #[test]
    fn isr_is_accepted_only_from_current_leader() {
        let leaders = LeaderCache::new();
        let group = GroupId(5);
        let node = |number| NodeId::new(number).expect("positive");
        // The current term and its ISR.
        let now = || {
            let leading = leaders.of(group)?;
            let nodes = leaders.isr(group, leading);
            let numbers = |nodes: Arc<[NodeId]>| nodes.iter().map(|it| it.get()).collect();
            Some((leading.term.get(), nodes.map(numbers)))
        };
        let tell = |from, term, nodes: &[i32]| -> Option<(u32, Option<Vec<i32>>)> {
            let nodes = nodes.iter().map(|it| node(*it)).collect();
            let term = Term(term);
            leaders.learn_isr(group, Isr { term, nodes }, node(from));
            now()
        };
        let news = || *leaders.isr_changes().borrow();
        assert_eq!(tell(1, 2, &[2, 3]), None, "it does not count itself");
        assert_eq!(tell(1, 2, &[1, 2]), Some((2, Some(vec![1, 2]))));
        assert_eq!(leaders.node(group), Some(node(1)), "that is news too");
        assert_eq!(news(), 1);
        assert_eq!(tell(1, 2, &[1, 2]), Some((2, Some(vec![1, 2]))));
        assert_eq!(news(), 1);
        assert_eq!(tell(1, 2, &[1]), Some((2, Some(vec![1]))));
        assert_eq!(
            tell(2, 2, &[2, 3]),
            Some((2, Some(vec![1]))),
            "another node"
        );
        assert_eq!(
            tell(1, 1, &[1, 3]),
            Some((2, Some(vec![1]))),
            "an old story"
        );
        assert_eq!(news(), 2);
        assert_eq!(leaders.isrs_of(node(1)).len(), 1);

        let leading = |term, node| PartitionLeader {
            term: Term(term),
            node,
        };
        leaders.learn(group, leading(3, None));
        assert_eq!(now(), Some((3, None)), "of a term that is over");
        leaders.learn(group, leading(3, Some(node(2))));
        assert_eq!(now(), Some((3, None)));
        assert!(leaders.isrs_of(node(2)).is_empty());
        assert_eq!(tell(2, 3, &[2, 3]), Some((3, Some(vec![2, 3]))));
        let [of_one, of_two] = [1, 2].map(|number| leading(3, Some(node(number))));
        assert_eq!(leaders.isr(group, of_one), None);
        assert!(leaders.isr(group, of_two).is_some());
    }
}
