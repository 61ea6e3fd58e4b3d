//! Limits the bytes of entries from other nodes that wait in the mailboxes of the shards.
//!
//! A leader limits its entries in flight per partition only. With many partitions, a follower whose shard is slow would
//! otherwise keep a full mailbox of large batches in memory.

use crate::base::budget::byte_budget;
use crate::limits::PEER_UNCOUNTED_BYTES;
use laminarmq_shard::envelope::{Envelope, Lane};
use laminarmq_types::ids::NodeId;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// One budget per connection, so that no connection keeps a large message of another one waiting.
pub(super) struct ReceiveBudget {
    /// Only nodes of the registry get this far.
    connections: Mutex<HashMap<(NodeId, Lane), Arc<Semaphore>>>,
    bytes: u32,
    /// See [`Self::renew`].
    blockings: AtomicU64,
}

/// The shards must take earlier messages of the connection first.
#[derive(Debug)]
pub(super) struct Exhausted;

impl ReceiveBudget {
    /// `share` is the memory for each connection in bytes.
    pub(super) fn new(share: usize) -> Self {
        // The other half is for the entries that a shard has taken and not written yet.
        let bytes = u32::try_from(share / 2).expect("at most PEER_QUEUE_BYTES");
        Self {
            connections: Mutex::default(),
            bytes,
            blockings: AtomicU64::new(0),
        }
    }

    /// Starts new budgets if another shard has become blocked, because it keeps its shares until the disk responds. `blockings`
    /// counts these events. A blocked shard receives no messages, so each one keeps at most one budget per connection.
    pub(super) fn renew(&self, blockings: u64) {
        if self.blockings.fetch_max(blockings, Ordering::Relaxed) < blockings {
            self.connections.lock().expect("no holder panics").clear();
        }
    }

    /// Takes the share of a message. A small one needs none, and one that exceeds the budget takes all of it.
    pub(super) fn take(
        &self,
        from: NodeId,
        envelope: &Envelope,
    ) -> Result<Option<OwnedSemaphorePermit>, Exhausted> {
        let bytes = envelope.message.payload_bytes();
        if bytes <= PEER_UNCOUNTED_BYTES {
            return Ok(None);
        }
        let bytes = u32::try_from(bytes).map_or(self.bytes, |bytes| bytes.min(self.bytes));
        let mut connections = self.connections.lock().expect("no holder panics");
        let budget = connections
            .entry((from, envelope.lane))
            .or_insert_with(|| byte_budget(self.bytes));
        let permit = Arc::clone(budget).try_acquire_many_owned(bytes);
        permit.map(Some).map_err(|_| Exhausted)
    }
}
