//! Replicas that are offline because their data is missing, and no other replica can replace them: it is in another data directory of
//! their node, or it is lost. Their partitions have no leader.
//!
//! Each node reports its own to the others: after the start, after each change, and periodically while there are any, because a
//! restarted node has lost them.

use crate::limits::{PARTITIONS_MAX, PEER_CALL_BYTES_MAX};
use bytes::Bytes;
use laminarmq_metadata::LostReplica;
use laminarmq_replica::GroupId;
use laminarmq_replica::wire::{Cursor, Decode};
use laminarmq_types::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock};
use tokio::sync::watch;

const _: () = assert!(8 + PARTITIONS_MAX * 8 <= PEER_CALL_BYTES_MAX);

/// The offline replicas of one node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct OfflineGroups {
    /// Their data is in another data directory.
    elsewhere: BTreeSet<GroupId>,
    lost: BTreeSet<GroupId>,
}

impl OfflineGroups {
    pub(super) fn len(&self) -> usize {
        self.elsewhere.union(&self.lost).count()
    }

    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        let lost = Some(&self.lost).filter(|lost| !lost.is_empty());
        for groups in std::iter::once(&self.elsewhere).chain(lost) {
            let count = u32::try_from(groups.len()).expect("a limited number of partitions");
            bytes.extend_from_slice(&count.to_le_bytes());
            bytes.extend(groups.iter().flat_map(|group| group.0.to_le_bytes()));
        }
        bytes.into()
    }

    /// `None`: invalid input.
    fn decode(bytes: &[u8]) -> Option<Self> {
        let list = |cursor: &mut Cursor<'_>| cursor.list(|cursor| cursor.u64().map(GroupId));
        Cursor::whole(bytes, |cursor| {
            let elsewhere = list(cursor)?;
            let lost = match cursor.remaining() {
                0 => BTreeSet::new(),
                _ => list(cursor)?,
            };
            Ok(Self { elsewhere, lost })
        })
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub struct OfflineReplicas {
    others: RwLock<BTreeMap<NodeId, OfflineGroups>>,
    /// Those of this node; `None` until its partitions are open.
    pub(super) own: watch::Sender<Option<OfflineGroups>>,
    /// The details of the lost ones among them.
    lost: Mutex<BTreeMap<GroupId, LostReplica>>,
    /// Whether there are any. The usual case takes no lock.
    exist: AtomicBool,
}

impl OfflineReplicas {
    pub(super) fn new() -> Self {
        Self {
            others: RwLock::default(),
            own: watch::Sender::new(None),
            lost: Mutex::default(),
            exist: AtomicBool::new(false),
        }
    }

    /// Adds offline replicas of this node. The first call, after its partitions were opened, starts the reports.
    pub fn add_own(&self, elsewhere: BTreeSet<GroupId>, lost: Vec<LostReplica>) {
        self.own.send_if_modified(|own| {
            let is_news = own.is_none() || !elsewhere.is_empty() || !lost.is_empty();
            let own = own.get_or_insert_default();
            own.elsewhere.extend(elsewhere);
            own.lost
                .extend(lost.iter().map(|replica| replica.state.group));
            is_news
        });
        let by_group = |replica: LostReplica| (replica.state.group, replica);
        self.own_lost().extend(lost.into_iter().map(by_group));
        self.update();
    }

    /// Removes a group from those of this node, because it was deleted or opened.
    pub fn forget(&self, group: GroupId) {
        let remove =
            |own: &mut OfflineGroups| own.elsewhere.remove(&group) | own.lost.remove(&group);
        self.own
            .send_if_modified(|own| own.as_mut().is_some_and(remove));
        self.own_lost().remove(&group);
        self.update();
    }

    /// The replica of this node, if it is lost.
    pub fn lost(&self, group: GroupId) -> Option<LostReplica> {
        let exist = self.exist.load(Ordering::Relaxed);
        exist.then(|| self.own_lost().get(&group).cloned())?
    }

    fn own_lost(&self) -> MutexGuard<'_, BTreeMap<GroupId, LostReplica>> {
        self.lost.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Handles the report of another node. Invalid input is ignored.
    pub(super) fn on_report(&self, node: NodeId, bytes: &[u8]) {
        let Some(groups) = OfflineGroups::decode(bytes) else {
            return;
        };
        let mut others = self.others.write().unwrap_or_else(PoisonError::into_inner);
        if groups.len() == 0 {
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
        self.own.borrow().as_ref().map_or(0, OfflineGroups::len)
    }

    /// Returns the nodes that wait for another data directory.
    pub fn nodes(&self, me: NodeId) -> Vec<NodeId> {
        self.matching(me, |groups| !groups.elsewhere.is_empty())
    }

    /// Returns the nodes whose replica of this group is offline.
    pub fn nodes_of(&self, group: GroupId, me: NodeId) -> Vec<NodeId> {
        self.matching(me, |groups| {
            groups.elsewhere.contains(&group) || groups.lost.contains(&group)
        })
    }

    fn matching(&self, me: NodeId, is_match: impl Fn(&OfflineGroups) -> bool) -> Vec<NodeId> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_replaces_the_previous_one() {
        let [me, two] = [1, 2].map(|number| NodeId::new(number).expect("positive"));
        let groups = |ids: &[u64]| ids.iter().copied().map(GroupId).collect::<BTreeSet<_>>();
        let encode = |elsewhere: &BTreeSet<GroupId>| {
            let (elsewhere, lost) = (elsewhere.clone(), BTreeSet::new());
            OfflineGroups { elsewhere, lost }.encode()
        };
        let offline = OfflineReplicas::new();
        assert!(offline.nodes(me).is_empty());
        offline.add_own(groups(&[7]), Vec::new());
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

    #[test]
    fn a_node_with_lost_partitions_does_not_wait_for_a_directory() {
        let [me, two] = [1, 2].map(|number| NodeId::new(number).expect("positive"));
        let report = OfflineGroups {
            lost: [GroupId(7)].into(),
            ..OfflineGroups::default()
        };
        let offline = OfflineReplicas::new();
        offline.on_report(two, &report.encode());
        assert_eq!(offline.nodes_of(GroupId(7), me), [two]);
        assert!(offline.nodes(me).is_empty());
    }
}
