//! Limits and defaults of a stream.

use std::time::Duration;

/// Default of [`StreamBuilder::buffer_bytes`](crate::StreamBuilder::buffer_bytes).
pub(super) const BUFFER_BYTES_DEFAULT: usize = 8 << 20;

/// The bytes that a record or a request counts in the buffer, in addition to its value.
pub(super) const OVERHEAD_BYTES: usize = 64;

/// Appends share one write up to this size in bytes. They are copied into it while the queue is locked.
pub(super) const GROUP_BYTES_MAX: usize = 64 << 10;

/// The size of a segment in bytes follows that of the stream: from the first size on, or from the least one if `max_bytes` or the disk is small.
pub(super) const SEGMENT_BYTES_FIRST: u64 = 8 << 20;
pub(super) const SEGMENT_BYTES_LEAST: u64 = 64 << 10;
pub(super) const SEGMENT_BYTES_MAX: u64 = 256 << 20;

pub(super) const CONSUMERS_MAX: usize = 4096;

/// This many consumers have their blocks from the start, so they can be created on a full disk.
pub(super) const CONSUMERS_PREALLOCATED: usize = 16;

/// The interval of retention, and of the check that the files still exist.
pub(super) const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// A follower looks for new records at an interval that doubles between these two while there are none.
pub(super) const POLL_INTERVAL_MIN: Duration = Duration::from_millis(1);
pub(super) const POLL_INTERVAL_MAX: Duration = Duration::from_millis(32);

/// The size of each of the two reserve files. XFS wants some hundred KiB to be free before it creates a file.
pub(super) const RESERVE_FILE_BYTES: usize = 256 << 10;
