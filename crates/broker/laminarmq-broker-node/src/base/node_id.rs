//! The id of a node in the public interface, which exposes no types of the internal crate `laminarmq-types`.

use laminarmq_replica::ReplicaId;
use laminarmq_types::ids;
use std::fmt;
use std::str::FromStr;

/// The id of a node: 1 to 2^31 - 1, the same number that Kafka clients see.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(#[doc(hidden)] pub ids::NodeId);

/// An invalid node id.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(transparent)]
pub struct NodeIdError(ids::InvalidNodeId);

impl NodeId {
    /// The default id, used by a single node.
    pub const ALONE: Self = Self(ids::NodeId::ALONE);

    /// Creates an id; `None` if the number is not positive.
    #[must_use]
    pub fn new(number: i32) -> Option<Self> {
        ids::NodeId::new(number).map(Self)
    }

    /// Returns the number, as Kafka clients see it.
    #[must_use]
    pub fn get(self) -> i32 {
        self.0.get()
    }

    /// Returns the node that a replica is on; `None` if the replica id is invalid.
    #[must_use]
    pub fn of(replica: ReplicaId) -> Option<Self> {
        ids::NodeId::of(replica).map(Self)
    }

    /// Returns the id of this node's replicas in its first data directory. It is the same in all groups.
    #[must_use]
    pub fn first_replica(self) -> ReplicaId {
        self.0.first_replica()
    }
}

impl fmt::Debug for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl FromStr for NodeId {
    type Err = NodeIdError;

    fn from_str(text: &str) -> Result<Self, NodeIdError> {
        text.parse().map(Self).map_err(NodeIdError)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_ids_are_positive_numbers() {
        assert_eq!("3".parse().ok(), NodeId::new(3));
        for wrong in ["0", "-1", "a", "", "2147483648"] {
            assert!(wrong.parse::<NodeId>().is_err(), "{wrong}");
        }
    }
}
