//! Node ids and replica ids.
//!
//! The low 32 bits of a replica id are the id of its node. The high 32 bits are its generation, which increases when the node
//! loses its data directory, and when the partition moves to the node. So a replica that may be missing acknowledged entries never
//! returns under the same id. Without moves, the generation is the incarnation of the node: how many data directories it has lost.

use laminarmq_replica::{GroupId, ReplicaId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// The Raft group of the cluster metadata.
pub const METADATA_GROUP: GroupId = GroupId(0);

/// A group with more replicas than this can replace a lost one: the others are a majority.
pub const REPLICAS_TO_REPLACE: usize = 2;

/// The id of a node: 1 to 2^31 - 1, the same number that Kafka clients see.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "i32")]
pub struct NodeId(i32);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a node id, which is a number from 1 to {max}", max = i32::MAX)]
pub struct InvalidNodeId(String);

impl std::str::FromStr for NodeId {
    type Err = InvalidNodeId;

    fn from_str(text: &str) -> Result<Self, InvalidNodeId> {
        let number = text.parse().ok().and_then(Self::new);
        number.ok_or_else(|| InvalidNodeId(text.to_owned()))
    }
}

impl TryFrom<i32> for NodeId {
    type Error = &'static str;

    fn try_from(number: i32) -> Result<Self, Self::Error> {
        Self::new(number).ok_or("a node id must be positive")
    }
}

/// See the module's documentation.
pub fn generation(replica: ReplicaId) -> u32 {
    u32::try_from(replica.get() >> 32).expect("32 bits")
}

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

    /// Returns the number, as partitions store it.
    pub fn number(self) -> u32 {
        self.0.unsigned_abs()
    }

    /// The inverse of [`Self::number`].
    pub fn from_number(number: u32) -> Option<Self> {
        Self::new(i32::try_from(number).ok()?)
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
    pub fn of(&self, node: NodeId) -> u32 {
        self.0.get(&node.get()).copied().unwrap_or(0)
    }

    /// Returns the current replica id of a node.
    pub fn replica_of(&self, node: NodeId) -> ReplicaId {
        node.replica(self.of(node))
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
}
