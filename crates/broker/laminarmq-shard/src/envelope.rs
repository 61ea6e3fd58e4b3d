//! Messages between the replicas of different nodes.

use laminarmq_replica::{GroupId, PeerMessage, ReplicaId};

/// One of the connections to a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Lane {
    /// Heartbeats, votes, new records, and the calls with which nodes keep each other informed.
    Live,
    /// Old records for followers that lag, and snapshots.
    Bulk,
    /// Requests that are forwarded to the leader of a partition. It has no messages between replicas.
    Forward,
}

impl Lane {
    pub const ALL: [Self; 3] = [Self::Live, Self::Bulk, Self::Forward];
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
