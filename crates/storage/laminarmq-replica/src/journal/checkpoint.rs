//! The syncs of the stores that have copies in a part of the journal.

use std::io;

use laminarmq::{DeferredSync, LogEnv, SyncNow};

/// The syncs after which the oldest part can be [released](super::Journal::release). Run them on another thread.
#[must_use = "the journal fills up"]
pub struct Checkpoint<E: LogEnv> {
    stores: Vec<DeferredSync<E>>,
}

impl<E: LogEnv> Checkpoint<E> {
    pub(super) fn new(stores: Vec<DeferredSync<E>>) -> Self {
        Self { stores }
    }

    /// Writes and syncs this many stores, and returns whether there are more. An error is fatal.
    ///
    /// Long steps take less time per store, and delay the syncs that clients wait for.
    pub fn step(&mut self, count: usize) -> io::Result<bool> {
        let stores = (self.stores).split_off(self.stores.len().saturating_sub(count));
        stores.iter().for_each(SyncNow::start_write_back);
        stores.iter().try_for_each(SyncNow::sync)?;
        Ok(!self.stores.is_empty())
    }
}
