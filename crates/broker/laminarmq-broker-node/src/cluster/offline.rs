//! Replicas that are offline because their data is in another data directory of their node, and no other replica can replace
//! them. Their partitions have no leader until that directory returns.
//!
//! Each node reports its own to the others: after the start, after each change, and periodically while there are any, because a
//! restarted node has lost them.

use crate::limits::{PARTITIONS_MAX, PEER_CALL_BYTES_MAX};
use bytes::Bytes;
use laminarmq_core::ids::NodeId;
use laminarmq_replica::GroupId;
use laminarmq_replica::wire::{Cursor, Decode};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{PoisonError, RwLock};
use tokio::sync::watch;

const _: () = assert!(4 + PARTITIONS_MAX * 8 <= PEER_CALL_BYTES_MAX);

/// See the module's documentation.
#[derive(Debug)]
pub struct OfflineReplicas {
    others: RwLock<BTreeMap<NodeId, BTreeSet<GroupId>>>,
    /// Those of this node; `None` until its partitions are open.
    pub(super) own: watch::Sender<Option<BTreeSet<GroupId>>>,
    /// Whether there are any. The usual case takes no lock.
    exist: AtomicBool,
}

impl OfflineReplicas {
    pub(super) fn new() -> Self {
        Self {
            others: RwLock::default(),
            own: watch::Sender::new(None),
            exist: AtomicBool::new(false),
        }
    }

    /// Adds offline replicas of this node. The first call, after its partitions were opened, starts the reports.
    pub fn add_own(&self, groups: BTreeSet<GroupId>) {
        self.own.send_if_modified(|own| {
            let is_news = own.is_none() || !groups.is_empty();
            own.get_or_insert_default().extend(groups);
            is_news
        });
        self.update();
    }

    /// Removes deleted groups from those of this node.
    pub fn forget(&self, group: GroupId) {
        let is_there = |own: &mut Option<BTreeSet<_>>| {
            own.as_mut().is_some_and(|groups| groups.remove(&group))
        };
        self.own.send_if_modified(is_there);
        self.update();
    }

    /// Handles the report of another node. Invalid input is ignored.
    pub(super) fn on_report(&self, node: NodeId, bytes: &[u8]) {
        let Some(groups) = decode(bytes) else { return };
        let mut others = self.others.write().unwrap_or_else(PoisonError::into_inner);
        if groups.is_empty() {
            others.remove(&node);
        } else {
            others.insert(node, groups);
        }
        drop(others);
        self.update();
    }

    fn update(&self) {
        // The lock orders concurrent updates.
        let others = self.others.write().unwrap_or_else(PoisonError::into_inner);
        let exist = !others.is_empty() || self.own_count() > 0;
        self.exist.store(exist, Ordering::Relaxed);
    }

    /// The number of offline replicas of this node.
    pub fn own_count(&self) -> usize {
        self.own.borrow().as_ref().map_or(0, BTreeSet::len)
    }

    /// Returns the nodes with any offline replica.
    pub fn nodes(&self, me: NodeId) -> Vec<NodeId> {
        self.matching(me, |groups| !groups.is_empty())
    }

    /// Returns the nodes whose replica of this group is offline.
    pub fn nodes_of(&self, group: GroupId, me: NodeId) -> Vec<NodeId> {
        self.matching(me, |groups| groups.contains(&group))
    }

    fn matching(&self, me: NodeId, is_match: impl Fn(&BTreeSet<GroupId>) -> bool) -> Vec<NodeId> {
        if !self.exist.load(Ordering::Relaxed) {
            return Vec::new();
        }
        let others = self.others.read().unwrap_or_else(PoisonError::into_inner);
        let found = others.iter().filter(|(_, groups)| is_match(groups));
        let mut nodes: Vec<_> = found.map(|(node, _)| *node).collect();
        if self.own.borrow().as_ref().is_some_and(is_match) {
            nodes.push(me);
        }
        nodes
    }
}

pub(super) fn encode(groups: &BTreeSet<GroupId>) -> Bytes {
    let count = u32::try_from(groups.len()).expect("a limited number of partitions");
    let mut bytes = count.to_le_bytes().to_vec();
    for group in groups {
        bytes.extend_from_slice(&group.0.to_le_bytes());
    }
    bytes.into()
}

/// Decodes a report. `None`: invalid input.
fn decode(bytes: &[u8]) -> Option<BTreeSet<GroupId>> {
    Cursor::whole(bytes, |it| it.list(|it| it.u64().map(GroupId)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_replaces_the_previous_one() {
        let [me, two] = [1, 2].map(|number| NodeId::new(number).expect("positive"));
        let groups = |ids: &[u64]| ids.iter().copied().map(GroupId).collect::<BTreeSet<_>>();
        let offline = OfflineReplicas::new();
        assert!(offline.nodes(me).is_empty());
        offline.add_own(groups(&[7]));
        offline.on_report(two, &encode(&groups(&[7, 8])));
        let encoded = encode(&groups(&[9]));
        for cut in 0..encoded.len() {
            offline.on_report(two, &encoded[..cut]);
        }
        assert_eq!(offline.nodes_of(GroupId(7), me), [two, me]);
        assert_eq!(offline.nodes_of(GroupId(8), me), [two]);
        offline.forget(GroupId(7));
        assert_eq!((offline.own_count(), offline.nodes(me)), (0, vec![two]));
        offline.on_report(two, &encode(&groups(&[])));
        assert!(offline.nodes(me).is_empty() && !offline.exist.load(Ordering::Relaxed));
    }
}
