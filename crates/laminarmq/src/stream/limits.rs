//! Limits and defaults of a stream.

use std::time::Duration;

use crate::format::{CHUNK_HEADER_LENGTH, INDEX_ENTRY_LENGTH};

/// Default of [`StreamBuilder::buffer_bytes`](crate::StreamBuilder::buffer_bytes).
pub(super) const BUFFER_BYTES_DEFAULT: usize = 8 << 20;

/// The bytes that a record or a request counts in the buffer, in addition to its value.
pub(super) const OVERHEAD_BYTES: usize = 64;

/// The bytes that a record takes in the files, in addition to its value.
pub(super) const STORED_OVERHEAD_BYTES: u64 = (CHUNK_HEADER_LENGTH + INDEX_ENTRY_LENGTH) as u64;

/// Appends share one write up to this size in bytes. They are copied into it while the queue is locked.
pub(super) const GROUP_BYTES_MAX: usize = 64 << 10;

/// The size of a segment in bytes follows that of the stream: from the first size on, or from the least one if `max_bytes` or the disk is small.
pub(super) const SEGMENT_BYTES_FIRST: u64 = 8 << 20;
pub(super) const SEGMENT_BYTES_LEAST: u64 = 64 << 10;
pub(super) const SEGMENT_BYTES_MAX: u64 = 256 << 20;

/// The least size of a segment in bytes if retention waits for consumers, unless the disk is small.
pub(super) const QUEUE_SEGMENT_BYTES_LEAST: u64 = 1 << 20;

pub(super) const CONSUMERS_MAX: usize = 4096;

/// This many consumers have their blocks from the start, so they can be created on a full disk.
pub(super) const CONSUMERS_PREALLOCATED: usize = 16;

/// The interval of retention, and of the check that the files still exist.
pub(super) const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

/// The same for a stream without calls, none of whose records can expire.
pub(super) const IDLE_MAINTENANCE_INTERVAL: Duration = Duration::from_secs(10);

/// The time after which a reader repeats a read that has failed.
pub(super) const READ_RETRY_WAIT: Duration = Duration::from_millis(100);

/// A follower looks for new records at an interval that doubles between these two while there are none.
pub(super) const POLL_INTERVAL_MIN: Duration = Duration::from_millis(1);
pub(super) const POLL_INTERVAL_MAX: Duration = Duration::from_millis(32);

/// The size of each of the two reserve files follows that of the stream, between these two. XFS wants some hundred KiB to be free before it
/// creates a file.
pub(super) const RESERVE_FILE_BYTES_MIN: u64 = 8 << 10;
pub(super) const RESERVE_FILE_BYTES_MAX: u64 = 256 << 10;

/// The open files of a stream's segments: the store and the index that are written, the directory, and one for a lookup.
pub(super) const SEGMENT_FILES_OPEN_MAX: usize = 4;

/// One stream keeps its files open for each this many descriptors that the process may have: 32 streams under the usual limit of 1024.
pub(super) const DESCRIPTORS_FOR_EACH_OPEN_STREAM: u64 = 32;

/// The descriptors that a roll needs in addition: the directory, a store and an index.
pub(super) const SPARE_DESCRIPTORS: usize = 3;

/// While the process lacks the descriptors for a round, the stream tries again after the first time, for up to the second one.
pub(super) const REOPEN_WAIT: Duration = Duration::from_millis(20);
pub(super) const REOPEN_TIME_MAX: Duration = Duration::from_secs(10);

/// The number of workers up to which a call starts a further one at once, and the same for maintenance and for the polls of followers.
pub(super) const URGENT_WORKERS: usize = 32;
pub(super) const BACKGROUND_WORKERS: usize = 2;

/// If all workers are blocked for this long while a task waits, a further one starts.
pub(super) const STALL_WAIT: Duration = Duration::from_millis(100);

/// A worker ends after this time without a task, or at once if this many others are idle.
pub(super) const WORKER_IDLE_TIME: Duration = Duration::from_secs(2);
pub(super) const IDLE_WORKERS_MAX: usize = 12;
