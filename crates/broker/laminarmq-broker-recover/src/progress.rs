//! Reports the progress of a recovery.

use std::sync::atomic::{AtomicU64, Ordering};

/// Progress of a step, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecoveryProgress {
    /// Bytes that were processed.
    pub done: u64,
    /// Estimated total.
    pub total: u64,
}

/// Receives the progress, perhaps on several threads.
pub type OnProgress<'a> = &'a (dyn Fn(RecoveryProgress) + Sync);

/// Counts processed bytes for [`OnProgress`].
pub(super) struct Meter<'a> {
    pub(super) done: AtomicU64,
    pub(super) total: u64,
    pub(super) tell: OnProgress<'a>,
}

impl<'a> Meter<'a> {
    pub(super) fn new(total: u64, tell: OnProgress<'a>) -> Self {
        Self {
            done: AtomicU64::new(0),
            total,
            tell,
        }
    }

    pub(super) fn add(&self, bytes: u64) {
        let done = self.done.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let total = self.total.max(done);
        (self.tell)(RecoveryProgress { done, total });
    }
}
