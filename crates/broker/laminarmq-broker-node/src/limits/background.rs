//! Limits of the background work on the disk.

use std::time::Duration;

/// Duration of a pause of the background work, as a multiple of the time that the step before it took. All such work together thus
/// uses the disk for half of the time.
pub const BACKGROUND_PAUSES_PER_WORK: u32 = 1;

/// Maximum duration of a pause. The end of the broker does not wait for longer.
pub const BACKGROUND_PAUSE_MAX: Duration = Duration::from_millis(500);

/// However much other work there is, a pause is at most this multiple of the step before it.
pub(crate) const BACKGROUND_PAUSES_PER_WORK_MAX: u32 = 8;

/// The pauses of work that is behind are shorter by this factor, so that it runs for three quarters of the time.
pub(crate) const CATCH_UP_FACTOR: u32 = 3;

/// Deletions are behind if some have been pending for all of this time.
pub(crate) const REMOVALS_BEHIND_AFTER: Duration = Duration::from_secs(10);

/// Minimum size in bytes of a file that is freed in steps, and of a deletion of partitions that runs in the background.
pub const LARGE_FILE_BYTES: u64 = 12 << 20;

/// With fewer free bytes, each file is freed in one step: the disk may fill up before deletions count as behind.
pub(crate) const STEPWISE_FREE_BYTES_MIN: u64 = 4 << 30;

/// The same for a file while deletions are behind. With the next two limits, it allows for several hundred MiB a second.
pub(crate) const LARGE_FILE_BYTES_BEHIND: u64 = 64 << 20;

/// Maximum number of deleted files that are open until they are freed.
pub(crate) const RETIRED_FILES_MAX: usize = 8;

/// Time before a deleted file is shortened. Another process may have found its name, and not have finished opening it.
pub(crate) const RETIRED_FILE_DELAY: Duration = Duration::from_millis(500);

/// A deleted file that others still have open after this time is left to them.
pub(crate) const RETIRED_FILE_WAIT_MAX: Duration = Duration::from_secs(3);

/// Compaction merges segments up to this size. A pass may copy that much in order to absorb one that is nearly empty.
pub const MERGED_SEGMENT_BYTES_MAX: u64 = 8 << 20;
