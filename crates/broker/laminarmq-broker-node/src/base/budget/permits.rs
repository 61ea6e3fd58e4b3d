//! Budgets of bytes, as semaphores.

use crate::limits::{BATCH_BYTES_MAX, FETCH_BYTES_MAX, FRAME_BYTES_MAX};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A semaphore with one permit per byte. On 32-bit platforms at most 512 MiB, less one.
pub fn byte_budget(bytes: u32) -> Arc<Semaphore> {
    let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
    Arc::new(Semaphore::new(bytes.min(Semaphore::MAX_PERMITS)))
}

/// Admits the frames that acquire their bytes in flight in steps. Together they hold at most half of those while they wait for
/// more, so they cannot block each other, nor a shorter request that is ahead of them in the queue.
#[derive(Clone, Debug)]
pub struct LongFrames {
    claims: Arc<Semaphore>,
    bytes: u32,
}

impl LongFrames {
    pub fn within(bytes_in_flight: u32) -> Self {
        let permits = u32::try_from(Semaphore::MAX_PERMITS).unwrap_or(u32::MAX);
        let bytes = (bytes_in_flight.min(permits) / 2).max(1);
        Self {
            claims: byte_budget(bytes),
            bytes,
        }
    }

    /// Waits for the turn of a frame. Beyond the returned number of bytes, it must acquire all the rest at once.
    pub async fn claim(&self, length: u32) -> OwnedSemaphorePermit {
        let claim = Arc::clone(&self.claims).acquire_many_owned(length.min(self.bytes));
        claim.await.expect("the semaphore is never closed")
    }
}

/// Maximum number of permits of a semaphore on a 32-bit platform.
const PERMITS_MAX_32_BIT: u32 = u32::MAX >> 3;

// One request or response always fits, on any platform.
const _: () = assert!(FRAME_BYTES_MAX <= PERMITS_MAX_32_BIT);

const _: () =
    assert!(BATCH_BYTES_MAX <= PERMITS_MAX_32_BIT && FETCH_BYTES_MAX <= PERMITS_MAX_32_BIT);
