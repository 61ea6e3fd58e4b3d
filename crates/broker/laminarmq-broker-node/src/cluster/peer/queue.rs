//! Send queue of one lane to one node.
//!
//! - Pushing never blocks. It fails while there is no connection.
//! - `len <= len_max`. `bytes <= bytes_max`, unless a single item is larger.
//! - A drain takes all items up to a limit. Items that were queued during a write are sent together in the next one,
//!   without a timer.

use super::calls::Call;
use crate::limits::{PEER_DRAIN_BYTES, PEER_DRAIN_LEN};
use laminarmq_shard::envelope::Envelope;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// An item to send.
#[derive(Debug)]
pub(super) enum Item {
    Message(Envelope),
    Call(Call),
    /// Heartbeat of this node.
    Alive,
}

impl Item {
    fn bytes(&self) -> usize {
        match self {
            Self::Message(envelope) => envelope.message.payload_bytes(),
            Self::Call(call) => call.bytes.len(),
            Self::Alive => 0,
        }
    }
}

/// Why an item was not queued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EnqueueError {
    /// There is no connection.
    Closed,
    /// The queue is full.
    Full,
}

#[derive(Debug)]
pub(super) struct LaneQueue {
    state: Mutex<State>,
    /// Notified when an item is added to an empty queue.
    filled: Notify,
    len_max: usize,
    bytes_max: usize,
}

#[derive(Debug, Default)]
struct State {
    open: bool,
    items: VecDeque<Item>,
    bytes: usize,
}

impl LaneQueue {
    /// Creates a closed queue.
    pub(super) fn new(len_max: usize, bytes_max: usize) -> Self {
        Self {
            state: Mutex::default(),
            filled: Notify::new(),
            len_max,
            bytes_max,
        }
    }

    pub(super) fn push(&self, item: Item) -> Result<(), EnqueueError> {
        if self.push_quietly(item)? {
            self.wake();
        }
        Ok(())
    }

    pub(super) fn wake(&self) {
        self.filled.notify_one();
    }

    /// Returns whether the caller must call [`Self::wake`].
    pub(super) fn push_quietly(&self, item: Item) -> Result<bool, EnqueueError> {
        let bytes = item.bytes();
        let mut state = self.lock();
        if !state.open {
            return Err(EnqueueError::Closed);
        }
        let first = state.items.is_empty();
        if !first && (state.items.len() >= self.len_max || state.bytes + bytes > self.bytes_max) {
            return Err(EnqueueError::Full);
        }
        state.bytes += bytes;
        state.items.push_back(item);
        Ok(first)
    }

    /// Accepts items from now on, because there is a connection.
    pub(super) fn open(&self) {
        self.lock().open = true;
    }

    /// Rejects further items. Those in the queue can still be drained.
    pub(super) fn close(&self) {
        self.lock().open = false;
    }

    /// Rejects further items and drops those in the queue. Returns the number of dropped messages.
    pub(super) fn clear(&self) -> u64 {
        let mut state = self.lock();
        let State { items, .. } = std::mem::take(&mut *state);
        drop(state);
        let messages = items.iter().filter(|item| matches!(item, Item::Message(_)));
        messages.count() as u64
    }

    /// Waits until the queue has items, then takes up to one drain of them. Returns whether the queue is empty
    /// afterwards.
    ///
    /// Cancel-safe: if the future is dropped, no item was removed.
    pub(super) async fn drain(&self, into: &mut Vec<Item>) -> bool {
        loop {
            let empty = self.drain_now(into);
            if !into.is_empty() {
                return empty;
            }
            self.filled.notified().await;
        }
    }

    /// Takes up to one drain of items without waiting. Returns whether the queue is empty afterwards.
    pub(super) fn drain_now(&self, into: &mut Vec<Item>) -> bool {
        let mut state = self.lock();
        let mut bytes = 0;
        while let Some(item) = state.items.front() {
            let more = item.bytes();
            if into.len() >= PEER_DRAIN_LEN || !into.is_empty() && bytes + more > PEER_DRAIN_BYTES {
                break;
            }
            bytes += more;
            into.extend(state.items.pop_front());
        }
        state.bytes -= bytes;
        state.items.is_empty()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder panics")
    }
}

/// Tracks whether the unreachability of a node was reported: once per outage, not once per lost message.
#[derive(Debug, Default)]
pub(super) struct Reach {
    reported: AtomicBool,
}

impl Reach {
    /// Records that messages are being lost. Returns whether this must be reported.
    pub(super) fn lost(&self) -> bool {
        !self.reported.swap(true, Ordering::AcqRel)
    }

    /// Records that messages are no longer lost.
    pub(super) fn well(&self) {
        self.reported.store(false, Ordering::Release);
    }
}
