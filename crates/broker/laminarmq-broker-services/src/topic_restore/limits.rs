//! The limits of restores of topics.

use std::time::Duration;

/// So many partitions share their reads of packs. Each has its ledgers and its aborted transactions in memory.
pub(crate) const PARTITIONS_AT_ONCE: usize = 32;

/// An append ends with the batch that reaches one of these limits.
pub(crate) const APPEND_BYTES: usize = 2 << 20;
pub(crate) const APPEND_BATCHES: usize = 2048;

/// Interval at which a node looks for work while a restore is unfinished.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// After a failure, a node pauses for a multiple of the time of the attempt, since the next one may repeat its downloads.
pub(crate) const FAILURE_PAUSE_FACTOR: u32 = 10;
pub(crate) const FAILURE_PAUSE_MIN: Duration = Duration::from_secs(30);
pub(crate) const FAILURE_PAUSE_MAX: Duration = Duration::from_hours(1);

/// Maximum number of skipped groups or schemas that a response names.
pub(crate) const WARNINGS_MAX: usize = 100;

/// These sizes in bytes divide restores into classes. A node works on one of each at a time, so a small one does not wait for a large one.
pub(crate) const SIZE_CLASS_LIMITS: [u64; 2] = [1 << 20, 128 << 20];
