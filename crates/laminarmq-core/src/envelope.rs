//! Messages between the replicas of different nodes.

use laminarmq_replica::{GroupId, PeerMessage, ReplicaId};

/// One of the two connections to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Heartbeats, votes, new records, calls.
    Live,
    /// Old records for followers that lag, and snapshots.
    Bulk,
}

impl Lane {
    pub const BOTH: [Self; 2] = [Self::Live, Self::Bulk];
}

/// A Raft message between two replicas of one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Envelope {
    /// The Raft group (partition).
    pub group: GroupId,
    /// The sending replica.
    pub from: ReplicaId,
    /// The receiving replica.
    pub to: ReplicaId,
    /// The connection to send it on.
    pub lane: Lane,
    /// The message.
    pub message: PeerMessage,
}
