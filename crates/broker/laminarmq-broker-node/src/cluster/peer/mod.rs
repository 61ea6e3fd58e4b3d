//! Transport between the nodes of a cluster: Raft messages, and calls (RPCs).
//!
//! ```text
//! shard ─▶ Peers::send ─▶ LaneQueue ─▶ lane task: drain, encode, write ══▶ connection task: decode ─▶ Inbox
//!                         (per node                connect, reconnect           (other node)
//!                          and lane)               ◀══ pongs, responses to calls
//! ```
//!
//! # Invariants
//!
//! - There is one connection per `Lane` to each other node. Catch-up traffic delays neither heartbeats nor new records, and is
//!   throttled while clients write. Forwarded requests do not delay them either, and have their own limits. The sending node opens
//!   the connection; messages flow in one direction only.
//! - `Peers::send_all` never blocks. A message is dropped and counted if there is no connection or its queue is full. Unless
//!   only its bytes were too many, the [`Inbox`] is notified once that the node is unreachable. Raft sends the message again.
//! - The appends of a group on one lane arrive in order or not at all. Heartbeats, votes and replies pass them, and wait only behind the
//!   little that was written; see [`laminarmq_shard::link`].
//! - Record batches are not copied: they are written from the buffer that holds them, and received into a buffer of
//!   their own. Only the slices of a batch that is large for its link are joined by a copy.
//! - A connection carries no messages before both ends have verified the cluster id and both node ids. This detects
//!   configuration mistakes. What authenticates a node is decided by [`super::trust`], before the hello and for as long as the
//!   connection lasts.
//! - Invalid input closes its own connection and affects no other.
//!
//! The wire format is documented in `docs/formats/peer-frames.md`.

mod accept;
mod addresses;
mod backlog;
mod backoff;
mod calls;
mod counters;
mod dial;
pub mod frame;
mod handshake;
mod incoming;
mod messages;
mod outgoing;
mod peers;
mod probe;
mod queue;
#[cfg(any(test, feature = "test-util"))]
pub mod reencode;
mod sessions;
mod shared;
mod slices;
mod strangers;
mod throttle;
mod writer;

#[cfg(test)]
mod tests;

pub(crate) use calls::CallError;
pub(crate) use counters::PeerCounts;
use laminarmq_shard::envelope::Envelope;
pub(crate) use peers::Peers;
pub use probe::runs_older_program;
pub use shared::PeerLimits;
pub(crate) use shared::{PeerConfig, Rejection};

use super::trust::Visitor;
use bytes::Bytes;
use laminarmq_types::ids::NodeId;
use std::net::SocketAddr;
use std::pin::Pin;

/// Identifies the type of a call. The transport does not interpret it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct RequestKind(pub u8);

/// Result of [`Inbox::deliver`].
#[derive(Debug)]
pub enum Delivered {
    /// The message was accepted.
    Taken,
    /// The mailbox is full. The message is offered again, and dropped after a timeout.
    Full(Envelope),
}

/// Whether further messages wait behind one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Arrival {
    /// None does, so the connection has time to run its step.
    Last,
    /// A shard takes many messages in one step, in parallel with the connection.
    Followed,
}

/// Resolves to the response to a call.
pub type AnswerFuture = Pin<Box<dyn Future<Output = Bytes> + Send>>;

/// Handles messages from other nodes. Called by the connection tasks, never from within `Peers::send_all`.
/// Implementations must not block.
pub trait Inbox: Send + Sync + 'static {
    /// Delivers a message. The implementation checks that replica `envelope.from` belongs to the sending node.
    fn deliver(&self, from: NodeId, envelope: Envelope, arrival: Arrival) -> Delivered;

    /// Identifies the mailbox that receives a message. Messages for the same one stay in order.
    fn mailbox_of(&self, envelope: &Envelope) -> u64 {
        envelope.group.get()
    }

    /// A heartbeat from a node arrived. It covers the node and each of its shards.
    fn on_heartbeat(&self, node: NodeId);

    /// Messages to this node were dropped, or the connection to it was lost. Called once per outage, which ends when
    /// the connection is restored or its queue has been emptied.
    fn unreachable(&self, node: NodeId);

    /// The connection to this node was lost, and the next attempt to connect has failed. Called once per lost connection.
    fn down(&self, node: NodeId);

    /// Whether `directory` is the id of the node's current data directory, as far as this node knows.
    fn is_registered(&self, node: NodeId, directory: &str) -> bool;

    /// Handles a [request about the membership](crate::cluster::control). Resolves to the whole response.
    fn control(&self, _remote: SocketAddr, _request: Bytes) -> AnswerFuture {
        Box::pin(async { Bytes::new() })
    }

    /// Like [`Self::control`], for a request over TLS.
    fn secured_request(
        &self,
        _remote: SocketAddr,
        _visitor: Visitor,
        _request: &[u8],
    ) -> AnswerFuture {
        Box::pin(async { Bytes::new() })
    }

    /// Handles a call from another node. The future is dropped if the caller no longer waits for the response.
    fn request(&self, from: NodeId, kind: RequestKind, bytes: Bytes) -> AnswerFuture;
}
