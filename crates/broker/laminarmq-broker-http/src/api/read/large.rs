//! Memory for batches and records that are larger than a read has reserved. Compression hides their size until they are decoded.
//!
//! Decoding cannot wait. If the memory is not free, it ends with a [`Shortage`], and its caller waits and decodes again.

use laminarmq_broker_node::base::budget::{Account, Reservation};
use laminarmq_broker_node::limits::{LOOKUP_INFLATION_BYTES_MAX, SEARCH_MEMORY_BYTES};
use laminarmq_kafka::batch::{Batch, BatchError, BatchLimits, Records};
use std::sync::{Arc, Mutex, MutexGuard};

/// Accepts every batch that was valid at its append.
const STORED: BatchLimits = BatchLimits {
    batch_bytes_max: usize::MAX,
    decompressed_bytes_max: LOOKUP_INFLATION_BYTES_MAX,
};

/// The batches that a read decompresses without further memory. They fit beside a large record of another read.
const ORDINARY: BatchLimits = BatchLimits {
    decompressed_bytes_max: 8 << 20,
    ..STORED
};

/// A record above this size takes memory of its own.
const LARGE_RECORD_BYTES: usize = 256 << 10;

/// The memory of a large record, as a multiple of its size: the record, and JSON that escapes each of its bytes.
const RECORD_COPIES: usize = 3;

/// The bytes that were not free.
pub(super) struct Shortage(pub(super) usize);

pub(super) enum DecodeError {
    Batch(BatchError),
    Short(Shortage),
}

impl From<BatchError> for DecodeError {
    fn from(error: BatchError) -> Self {
        Self::Batch(error)
    }
}

/// What one read has taken and not yet given to a record. Its attempts share it.
#[derive(Clone)]
pub(super) struct LargeMemory {
    account: Account,
    held: Arc<Mutex<Reservation>>,
}

impl LargeMemory {
    pub(super) fn new(account: &Account, held: Reservation) -> Self {
        Self {
            account: account.clone(),
            held: Arc::new(Mutex::new(held)),
        }
    }

    fn at_least(&self, bytes: usize) -> Result<MutexGuard<'_, Reservation>, Shortage> {
        let mut held = self.held.lock().expect("no holder panics");
        if held.bytes() < bytes {
            *held = self.account.try_take(bytes).ok_or(Shortage(bytes))?;
        }
        Ok(held)
    }

    pub(super) fn records_of(&self, batch: &Batch) -> Result<Records, DecodeError> {
        batch.verify()?;
        let records = match batch.records(&ORDINARY) {
            Err(BatchError::DecompressedTooLarge { .. }) => {
                let bytes = usize::try_from(SEARCH_MEMORY_BYTES).expect("some MiB");
                drop(self.at_least(bytes).map_err(DecodeError::Short)?);
                batch.records(&STORED)
            }
            other => other,
        };
        Ok(records?.bounded())
    }

    /// Returns the memory for a record of this size, unless the reservation of its read covers it.
    pub(super) fn for_record(&self, bytes: usize) -> Result<Option<Reservation>, Shortage> {
        if bytes <= LARGE_RECORD_BYTES {
            return Ok(None);
        }
        let bytes = bytes.saturating_mul(RECORD_COPIES);
        Ok(Some(self.at_least(bytes)?.split(bytes)))
    }
}
