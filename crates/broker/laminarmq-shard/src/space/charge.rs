//! The disk space that a replica has claimed, and that no measurement of the disk shows yet.

use super::DiskSpace;
use std::sync::Arc;

/// What the disk has counted for one replica. Dropping it releases that space.
pub(crate) struct SpaceCharge {
    space: Arc<dyn DiskSpace>,
    /// The size of the producers in a checkpoint, which a trim writes before it frees anything.
    producer_bytes: u64,
    /// The size of the admitted batches that the replica has not tried to write yet.
    pending_bytes: u64,
}

impl SpaceCharge {
    pub(crate) fn new(space: Arc<dyn DiskSpace>) -> Self {
        Self {
            space,
            producer_bytes: 0,
            pending_bytes: 0,
        }
    }

    /// Charges for an admitted batch of `bytes`, which adds at most `producer_growth` bytes to each checkpoint.
    #[inline]
    pub(crate) fn add_batch(&mut self, bytes: u64, producer_growth: u64) {
        self.space.begin_write(bytes);
        self.pending_bytes += bytes;
        self.set_producer_bytes(self.producer_bytes + producer_growth);
    }

    /// Records that the replica has written what it could, and that its producers now take `producer_bytes` in a checkpoint.
    #[inline]
    pub(crate) fn settle(&mut self, producer_bytes: u64) {
        if self.pending_bytes > 0 {
            self.space
                .end_write(std::mem::take(&mut self.pending_bytes));
        }
        self.set_producer_bytes(producer_bytes);
    }

    #[inline]
    fn set_producer_bytes(&mut self, bytes: u64) {
        if bytes != self.producer_bytes {
            self.space.charge_producers(self.producer_bytes, bytes);
            self.producer_bytes = bytes;
        }
    }
}

impl Drop for SpaceCharge {
    fn drop(&mut self) {
        self.settle(0);
    }
}
