//! Node ids and replica ids.
//!
//! The low 32 bits of a replica id are the id of its node. The high 32 bits are the incarnation: how many
//! times the node had lost its data directory when the replica was created. A replica that may be missing
//! acknowledged entries never returns under the same id, only under that of the next incarnation. The replica
//! of a single node is 1: node 1, incarnation 0.

use laminarmq_replica::{GroupId, ReplicaId};
use std::collections::BTreeMap;
use std::fmt;

/// The Raft group of the cluster metadata.
pub const METADATA_GROUP: GroupId = GroupId(0);

/// A group with more replicas than this can replace a lost one: the others are a majority.
pub const REPLICAS_TO_REPLACE: usize = 2;

/// The id of a node: 1 to 2^31 - 1, the same number that Kafka clients see.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(i32);

impl NodeId {
    /// The default id, used by a single node.
    pub const ALONE: Self = Self(1);

    /// Creates an id; `None` if the number is not positive.
    #[must_use]
    pub fn new(number: i32) -> Option<Self> {
        (number > 0).then_some(Self(number))
    }

    /// Returns the number, as Kafka clients see it.
    #[must_use]
    pub fn get(self) -> i32 {
        self.0
    }

    /// Returns the node that a replica is on; `None` if the replica id is invalid.
    #[must_use]
    pub fn of(replica: ReplicaId) -> Option<Self> {
        let low = u32::try_from(replica.get() & u64::from(u32::MAX)).expect("32 bits");
        Self::new(i32::try_from(low).ok()?)
    }

    /// Returns the id of this node's replicas in incarnation 0. It is the same in all groups.
    #[must_use]
    pub fn first_replica(self) -> ReplicaId {
        self.replica(0)
    }

    /// Returns the id of this node's replicas in `incarnation`.
    pub fn replica(self, incarnation: u32) -> ReplicaId {
        ReplicaId(u64::from(incarnation) << 32 | u64::from(self.0.unsigned_abs()))
    }
}

/// The incarnation of each node: how many times it lost its data directory, as registered in the metadata
/// group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Incarnations(BTreeMap<i32, u32>);

impl Incarnations {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn of(&self, node: NodeId) -> u32 {
        self.0.get(&node.get()).copied().unwrap_or(0)
    }

    /// Returns the current replica id of a node.
    pub fn replica_of(&self, node: NodeId) -> ReplicaId {
        node.replica(self.of(node))
    }

    /// Returns the id of the replica that replaces `replica`; `None` if `replica` was not lost.
    pub fn successor(&self, replica: ReplicaId) -> Option<ReplicaId> {
        let present = self.replica_of(NodeId::of(replica)?);
        (present > replica).then_some(present)
    }
}

impl FromIterator<(NodeId, u32)> for Incarnations {
    fn from_iter<I: IntoIterator<Item = (NodeId, u32)>>(all: I) -> Self {
        let known = all.into_iter().filter(|(_, incarnation)| *incarnation > 0);
        Self(known.map(|(node, number)| (node.get(), number)).collect())
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_id_contains_node_id() {
        let node = NodeId::new(7).expect("a node");
        assert_eq!(node.first_replica(), ReplicaId(7));
        assert_eq!(NodeId::of(ReplicaId(7)), Some(node));
        assert_eq!(NodeId::of(ReplicaId(3 << 32 | 7)), Some(node));
        for nobody in [0, 1 << 32, 1 << 31, u64::MAX] {
            assert_eq!(NodeId::of(ReplicaId(nobody)), None, "{nobody}");
        }
    }

    #[test]
    fn only_lost_replicas_have_successors() {
        let node = |number| NodeId::new(number).expect("a node");
        let lost: Incarnations = [(node(1), 0), (node(2), 3)].into_iter().collect();
        assert_eq!(lost.successor(node(1).replica(0)), None);
        for number in 0..3 {
            let successor = lost.successor(node(2).replica(number));
            assert_eq!(successor, Some(node(2).replica(3)));
        }
        // This node may not have learned of a newer incarnation yet.
        for number in 3..5 {
            assert_eq!(lost.successor(node(2).replica(number)), None);
        }
        assert_eq!(lost.successor(ReplicaId(0)), None);
    }
}
