//! The limits of dispatchers. Those that clients and configs depend on are in [`laminarmq_types::queues::limits`].

use laminarmq_replica::queues::{GROUPS_MAX, JOBS_MAX, TIMETABLES_MAX};
use std::time::Duration;

/// Maximum number of requests of a group that wait for a read of the log. Further ones get what is known.
pub(crate) const DEFERRED_MAX: usize = 1024;

/// A request waits for at most this many reads, which may all find only delayed or aborted records.
pub(crate) const DEFERRED_READS_MAX: u64 = 4;

/// Ticks for which a planned transfer of the leadership waits for the outcomes of locked jobs.
pub(crate) const HANDOVER_TICKS: u32 = 10;

/// Maximum number of waiting workers of a group. A further one wakes the first.
pub(super) const WAITERS_MAX: usize = 16_384;

/// A worker that was woken has this long to take its jobs. Then others are woken for them.
pub(super) const WAKE_TIMEOUT: Duration = Duration::from_millis(20);

/// Maximum number of separate reads in one answer.
pub(super) const PLANS_MAX: usize = 256;

/// Size in bytes of a read of new records: at most, and for each job that is wanted.
pub(super) const SCAN_BYTES_MAX: u64 = 1 << 20;
pub(super) const SCAN_BYTES_PER_JOB: u64 = 2 << 10;

/// A group reads ahead by about this many bytes at most, so that they are still cached when they are delivered.
pub(super) const READ_AHEAD_BYTES_MAX: u64 = 16 << 20;

/// The shard itself scans cached batches up to this size in bytes: another thread would take longer to wake up.
pub(super) const INLINE_SCAN_BYTES_MAX: u64 = 128 << 10;

/// Time between attempts to read a part of the log that was unreadable.
pub(super) const READ_RETRY: Duration = Duration::from_secs(1);

/// A group without requests for jobs forgets after this time what it has read ahead.
pub(super) const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The read of a timetable also takes jobs that are due within so many milliseconds, which saves reads.
pub(super) const TIMETABLE_HORIZON_MS: i64 = 5000;

/// The unread jobs of a queue are counted only if their records have at most this size in bytes.
pub(super) const CENSUS_BYTES_MAX: u64 = 64 << 20;

/// Maximum number of jobs that one read counts.
pub(super) const CENSUS_READ_JOBS_MAX: usize = 32_768;

/// A search reads on from one job in memory to the next if fewer offsets than this are between them.
pub(super) const SEARCH_GAP_MAX: u64 = 1024;

/// A partition without new jobs forgets expired ids after this number of milliseconds, all in one entry.
pub(super) const ID_SWEEP_MS: i64 = 5000;

/// A queue counts as out of ids while at most one of this many parts of their space is free.
pub(super) const ID_MARGIN_PARTS: usize = 100;

/// A queue reports for at least this number of milliseconds that it has rejected a batch for its ids.
pub(super) const ID_REJECTION_REPORT_MS: u64 = 60_000;

/// Numbers of jobs in the memory of one group. Tests and simulations lower them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueueLimits {
    /// At most: ready, held, failed, and those that wait for a retry or a due time.
    pub jobs_max: usize,
    /// The number that the group may have, whatever other groups use. At least 4.
    pub jobs_guaranteed: usize,
    /// The group reads ahead until this number is ready, at most.
    pub ready_max: usize,
    /// The number of delayed jobs at which they move to a timetable.
    pub timetable_jobs: usize,
    /// Maximum number of timetables of all groups of a partition.
    pub timetables_max: usize,
}

impl QueueLimits {
    pub const DEFAULT: Self = Self {
        jobs_max: 24_576,
        jobs_guaranteed: 128,
        ready_max: 4096,
        timetable_jobs: 4096,
        timetables_max: TIMETABLES_MAX,
    };

    /// The number of jobs in a partition from which on its groups get only what is guaranteed.
    pub(super) const fn shared_jobs(&self) -> usize {
        JOBS_MAX - GROUPS_MAX * self.jobs_guaranteed
    }
}

impl Default for QueueLimits {
    fn default() -> Self {
        Self::DEFAULT
    }
}

/// A dispatcher remembers this many jobs whose replacement is prepared. That of an earlier one must be prepared again.
pub(super) const PREPARED_REPLACEMENTS_MAX: usize = 256;
