//! Limits of record batches and their timestamps.

use super::BATCH_BYTES_MAX;
/// Maximum number of records that the response to a rejected batch lists.
pub const RECORD_ERRORS_MAX: usize = 100;

/// Maximum size of the decompressed records of a batch, as a multiple of the largest batch of its topic.
pub const BATCH_INFLATION_MAX: u64 = 8;

/// Lower bound of that maximum: text can have a very high compression ratio.
pub const BATCH_INFLATION_MIN_BYTES: u64 = 32 << 20;

/// Maximum decompressed size of a stored batch in searches: every batch that was ever accepted fits.
pub const LOOKUP_INFLATION_BYTES_MAX: u64 = BATCH_BYTES_MAX as u64 * BATCH_INFLATION_MAX;

/// Maximum number of concurrent searches. Further ones wait.
pub const SEARCHES_MAX: usize = 64;
