//! The syncs of the stores that have copies in a part of the journal.

use std::io;
use std::sync::{Arc, Mutex};

use laminarmq::{DeferredSync, LogEnv, SyncNow};

/// The syncs after which the oldest part can be [released](super::Journal::release). Run them on another thread.
#[must_use = "the journal fills up"]
pub struct Checkpoint<E: LogEnv> {
    /// The remaining stores, locked during a step. `None` after a failed step.
    stores: Arc<Mutex<Option<Vec<DeferredSync<E>>>>>,
}

impl<E: LogEnv> Checkpoint<E> {
    pub(super) fn new(stores: Vec<DeferredSync<E>>) -> Self {
        Self {
            stores: Arc::new(Mutex::new(Some(stores))),
        }
    }

    /// Returns a second handle, with which the journal can complete the checkpoint before its thread does.
    pub(super) fn share(&self) -> Self {
        Self {
            stores: Arc::clone(&self.stores),
        }
    }

    /// Writes and syncs this many stores, and returns whether there are more. An error is fatal.
    ///
    /// Long steps take less time per store, and delay the syncs that clients wait for.
    pub fn step(&mut self, count: usize) -> io::Result<bool> {
        let mut shared = self.stores.lock().expect("no holder panics");
        let mut remaining = shared
            .take()
            .ok_or_else(|| io::Error::other("an earlier sync has failed"))?;
        let stores = remaining.split_off(remaining.len().saturating_sub(count));
        stores.iter().for_each(SyncNow::start_write_back);
        stores.iter().try_for_each(SyncNow::sync)?;
        Ok(!shared.insert(remaining).is_empty())
    }
}
