//! The syncs of the stores that have copies in a part of the journal.

use std::io;

use laminarmq::{DeferredSync, LogEnv, SyncNow};

/// A checkpoint writes about this many bytes at a time, to at most this many stores. More would delay the syncs that clients wait for.
const CHECKPOINT_STEP_BYTES: u64 = 1 << 20;
const CHECKPOINT_STEP_LEN: u64 = 8;

/// The syncs after which the oldest part can be [released](super::Journal::release). Run them on another thread.
#[must_use = "the journal fills up"]
pub struct Checkpoint<E: LogEnv> {
    stores: Vec<DeferredSync<E>>,
    step_len: usize,
    haste: usize,
}

impl<E: LogEnv> Checkpoint<E> {
    pub(super) fn new(stores: Vec<DeferredSync<E>>, bytes: u64) -> Self {
        let step_len =
            (CHECKPOINT_STEP_BYTES * stores.len() as u64 / bytes).clamp(1, CHECKPOINT_STEP_LEN);
        Self {
            stores,
            haste: 1,
            step_len: usize::try_from(step_len).expect("it was limited"),
        }
    }

    /// Makes the next steps longer by this factor, so that they take a larger share of the disk.
    pub fn set_haste(&mut self, factor: usize) {
        self.haste = factor.max(1);
    }

    /// Syncs a few stores, and returns whether there are more. An error is fatal.
    pub fn step(&mut self) -> io::Result<bool> {
        let stores = self
            .stores
            .split_off(self.stores.len().saturating_sub(self.step_len * self.haste));
        stores.iter().for_each(SyncNow::start_write_back);
        stores.iter().try_for_each(SyncNow::sync)?;
        Ok(!self.stores.is_empty())
    }
}
