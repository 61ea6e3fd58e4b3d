//! Limits of memory, file descriptors, threads and disk space.

use super::BATCH_INFLATION_MIN_BYTES;
use std::time::Duration;

pub use laminarmq_shard::space::limits::{
    COPY_INODES, FREE_INODES_MIN, PARTITION_BYTES, RESERVE_BYTES_MAX, RESERVE_BYTES_MIN,
    RESERVE_PART, SPACE_WARNING_PART,
};

/// Default of [`Limits::memory`](super::Limits::memory). The other defaults do not exceed their share of it.
pub const MEMORY_DEFAULT: u64 = 16 << 30;

/// Minimum of [`Limits::memory`](super::Limits::memory).
pub const MEMORY_MIN: u64 = laminarmq_control::limits::MEMORY_MIN;

/// Maximum of [`Limits::memory`](super::Limits::memory).
pub const MEMORY_MAX: u64 = laminarmq_control::limits::MEMORY_MAX;

/// Memory that does not depend on the load: the program, its threads, the first partitions.
pub const MEMORY_FIXED_BYTES: u64 = 40 << 20;

/// Memory of an idle connection: its read buffer, tasks and queues.
pub const CONNECTION_MEMORY_BYTES: u64 = 32 << 10;

/// Memory of a partition, without what it has in the caches of its shard.
pub const PARTITION_MEMORY_BYTES: u64 = 20 << 10;

/// The part of it that is for index entries: those of 64 to 128 batches.
pub(crate) const PARTITION_INDEX_BYTES: u64 = 3 << 10;

/// Memory of the state of an idempotent producer in one partition: its last batches, and its entries in two maps.
pub const PRODUCER_MEMORY_BYTES: u64 = 320;

/// Interval at which the state of idempotent producers is compared with its share of the memory.
pub const PRODUCERS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Minimum time between two log lines about that share.
pub const PRODUCERS_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// Memory of a search for a record by timestamp: a batch and its decompressed records.
pub const SEARCH_MEMORY_BYTES: u64 = BATCH_INFLATION_MIN_BYTES;

/// Maximum memory for the keys of a partition that is compacted, in bytes: about 3.6 million keys. With more keys, compaction
/// takes several passes.
pub const COMPACTION_BYTES_MAX: u64 = 256 << 20;

/// Maximum number of passes over a partition before other partitions have their turn.
pub const COMPACTION_RESUMES_MAX: usize = 16;

/// Number of bytes that compaction processes between two pauses.
pub const COMPACTION_STEP_BYTES: usize = 128 << 10;

/// Default pause between two passes of the scrubbing.
pub const SCRUB_INTERVAL_DEFAULT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Time from the start of the broker to the first pass. Clients and replicas that catch up need the disk first.
pub const SCRUB_FIRST_DELAY: Duration = Duration::from_secs(60);

/// Default rate of the scrubbing in bytes per second: a terabyte takes 17 hours.
pub const SCRUB_RATE_DEFAULT: u64 = 16 << 20;

/// Minimum of that rate.
pub const SCRUB_RATE_MIN: u64 = 64 << 10;

/// Maximum of that rate.
pub const SCRUB_RATE_MAX: u64 = 16 << 30;

/// Number of bytes that the scrubbing reads between two pauses.
pub const SCRUB_STEP_BYTES: u64 = 1 << 20;

/// A smaller segment counts as this number of bytes for the rate, because it costs a seek.
pub const SCRUB_SEGMENT_BYTES_MIN: u64 = 128 << 10;

/// Minimum time between two saves of the position of the scrubbing within a pass.
pub const SCRUB_SAVE_EVERY: Duration = Duration::from_secs(2);

/// Default of [`Limits::descriptors`](super::Limits::descriptors).
pub const DESCRIPTORS_DEFAULT: usize = 8192;

/// File descriptors that do not depend on the load: standard streams, the runtime, listening sockets, the
/// lock file, `raft-state`, and files that are briefly open while partitions are created.
pub const DESCRIPTORS_RESERVED: usize = 32;

/// Minimum number of file descriptors for connections and partition files together.
pub const DESCRIPTORS_FOR_USERS_MIN: usize = 64;

/// Share of these descriptors for connections, in percent. The rest is for partition files.
pub const CONNECTION_DESCRIPTORS_PERCENT: usize = 75;

/// Interval at which unused partition files are closed.
pub const FILES_TEND_EVERY: Duration = Duration::from_secs(1);

/// After the partitions of an internal topic could not be opened, its creation waits this long.
pub const INTERNAL_TOPIC_RETRY_WAIT: Duration = Duration::from_secs(5);

/// Maximum interval between checks of the free disk space.
pub const SPACE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Minimum interval between these checks, and between retries of a write that found no space.
pub const SPACE_RETRY_EVERY: Duration = Duration::from_millis(50);

/// Maximum number of flush threads.
pub const FLUSH_THREADS_MAX: usize = 64;

/// Default number of flush threads. Measured on ext4: syncing 16 dirty files takes 8 to 15 ms sequentially,
/// and less than 1 ms with a small pool.
pub const FLUSH_THREADS_DEFAULT: usize = 4;

/// Default size of the tail cache in bytes: recent batches of all partitions, for consumers at the end of
/// the log.
pub const TAIL_CACHE_BYTES_DEFAULT: u64 = 256 << 20;

/// Maximum size of the tail cache of one partition, in bytes.
pub const PARTITION_TAIL_BYTES_MAX: u64 = 8 << 20;

/// Number of threads that read stored entries for other replicas and for share groups.
pub const READ_THREADS: usize = 2;

/// Capacity of the queues of their jobs, and of those of repairs. A replica has fewer than eight in flight, and one for each share group; those of removed and
/// reopened ones may still be queued.
pub const DISK_JOBS_LEN: usize =
    4 * (8 + laminarmq_types::queues::limits::GROUPS_MAX) * super::PARTITIONS_MAX;
