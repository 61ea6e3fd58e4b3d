//! Budgets of bytes, as semaphores.

use crate::limits::{BATCH_BYTES_MAX, FETCH_BYTES_MAX, FRAME_BYTES_MAX};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// A semaphore with one permit per byte. On 32-bit platforms at most 512 MiB, less one.
pub(crate) fn byte_budget(bytes: u32) -> Arc<Semaphore> {
    let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
    Arc::new(Semaphore::new(bytes.min(Semaphore::MAX_PERMITS)))
}

/// Maximum number of permits of a semaphore on a 32-bit platform.
const PERMITS_MAX_32_BIT: u32 = u32::MAX >> 3;

// One request or response always fits, on any platform.
const _: () = assert!(FRAME_BYTES_MAX <= PERMITS_MAX_32_BIT);

const _: () =
    assert!(BATCH_BYTES_MAX <= PERMITS_MAX_32_BIT && FETCH_BYTES_MAX <= PERMITS_MAX_32_BIT);
