//! Send queue of one lane to one node, which any thread may fill.
//!
//! - Pushing never blocks. It fails while there is no connection.
//! - Items that were queued during a write are sent together in the next one, without a timer.

use super::calls::Call;
use crate::limits::{PEER_DRAIN_BYTES, PEER_DRAIN_LEN};
use laminarmq_shard::envelope::Lane;
use laminarmq_shard::link::{self, QueueLimits, SendQueue};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard};
use tokio::sync::Notify;

pub(super) type Item = link::Item<Call>;
pub(super) type Slice = link::Slice<Call>;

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
    /// Notified when the writer must look at the queue again.
    woken: Notify,
}

#[derive(Debug)]
struct State {
    open: bool,
    items: SendQueue<Call>,
}

/// The result of [`LaneQueue::next_write`].
pub(super) struct Taken {
    pub(super) slice: Option<Slice>,
    /// The number of messages that were dropped since the last write.
    pub(super) dropped: u64,
    pub(super) is_empty: bool,
}

impl LaneQueue {
    /// Creates a closed queue.
    pub(super) fn new(lane: Lane, len: usize, bytes: usize) -> Self {
        let items = SendQueue::new(QueueLimits {
            len,
            bytes,
            write_len: PEER_DRAIN_LEN,
            write_bytes: PEER_DRAIN_BYTES,
            // A report replaces an earlier one. Forwarded requests are independent.
            keeps_order_of_calls: lane != Lane::Forward,
        });
        Self {
            state: Mutex::new(State { open: false, items }),
            woken: Notify::new(),
        }
    }

    pub(super) fn push(&self, item: Item) -> Result<(), EnqueueError> {
        if self.push_quietly(item)? {
            self.wake();
        }
        Ok(())
    }

    pub(super) fn wake(&self) {
        self.woken.notify_one();
    }

    /// Returns after a call of [`Self::wake`], also an earlier one. Cancel-safe.
    pub(super) async fn woken(&self) {
        self.woken.notified().await;
    }

    /// Returns whether the caller must call [`Self::wake`].
    pub(super) fn push_quietly(&self, item: Item) -> Result<bool, EnqueueError> {
        let mut state = self.lock();
        if !state.open {
            return Err(EnqueueError::Closed);
        }
        state.items.push(item).map_err(|_| EnqueueError::Full)
    }

    /// Accepts items from now on, because there is a connection.
    pub(super) fn open(&self) {
        self.lock().open = true;
    }

    /// Rejects further items. Those in the queue can still be written.
    pub(super) fn close(&self) {
        self.lock().open = false;
    }

    /// Rejects further items and drops those in the queue. Returns the number of dropped messages.
    pub(super) fn clear(&self) -> u64 {
        let mut state = self.lock();
        state.open = false;
        state.items.clear()
    }

    /// See [`SendQueue::next_write`].
    pub(super) fn next_write(&self, allowance: Option<usize>, whole: &mut Vec<Item>) -> Taken {
        let items = &mut self.lock().items;
        Taken {
            slice: items.next_write(allowance, whole),
            dropped: items.take_dropped(),
            is_empty: items.is_empty(),
        }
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
