//! The disk space that a replica keeps for the checkpoints of its producers, which a trim writes before it frees anything.

use super::DiskSpace;
use std::sync::Arc;

/// The size of one replica's producers in a checkpoint, as its disk has counted it. Dropping it releases that space.
pub(crate) struct CheckpointCharge {
    space: Arc<dyn DiskSpace>,
    bytes: u64,
}

impl CheckpointCharge {
    pub(crate) fn new(space: Arc<dyn DiskSpace>) -> Self {
        Self { space, bytes: 0 }
    }

    /// Charges for a batch that is not in the log yet. The next [`Self::set`] corrects the estimate.
    pub(crate) fn add(&mut self, bytes: u64) {
        self.set(self.bytes + bytes);
    }

    pub(crate) fn set(&mut self, bytes: u64) {
        if bytes != self.bytes {
            self.space.charge_producers(self.bytes, bytes);
            self.bytes = bytes;
        }
    }
}

impl Drop for CheckpointCharge {
    fn drop(&mut self) {
        self.set(0);
    }
}
