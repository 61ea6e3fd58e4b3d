//! Limits of the journal, and of the syncs of many logs.

use std::time::Duration;

/// Maximum size of each of the two parts of the journal. It bounds the time of a replay.
const PART_BYTES_MAX: u64 = 64 << 20;

/// A part has at most this fraction (1/n) of the disk.
const DISK_PART: u64 = 128;

/// A part has at most this fraction (1/n) of the memory. A replay keeps the positions of all copies, which take up to half of their size.
const MEMORY_PART: u64 = 8;

/// Maximum mean size of the entries that are copied to the journal. For larger ones, a sync costs less than a second write.
pub const ENTRY_BYTES_MAX: usize = 32 << 10;

/// Maximum size of the appends of one log that are copied at a time. It has room for the backlog after a stall.
pub const COPY_BYTES_MAX: usize = 256 << 10;

/// Maximum size of the copies that shards have read, and that wait for the journal. It reads further ones itself.
pub const READ_COPIES_BYTES_MAX: usize = 1 << 20;

/// A store is synced in the background after copies of this size.
pub const EARLY_SYNC_BYTES: usize = 256 << 10;

/// A checkpoint is behind once the next part is this full, in percent.
pub const PRESSURE_BEHIND: u64 = 15;

/// From here on it has no pauses.
pub const PRESSURE_CRITICAL: u64 = 30;

/// With each further rise by this much, its steps grow by their usual length.
pub const PRESSURE_PER_HASTE: u64 = 8;

/// Maximum age of a part when its checkpoint begins.
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);

/// The journal is used once this many logs are written in turn.
pub const BUSY_LOGS_MIN: usize = 3;

/// It stays in use for this many further hand-overs, so that it does not alternate with syncs of the logs.
pub const LINGER_HANDOVERS: usize = 64;

/// Maximum number of logs whose write-back a flush thread starts before it syncs the first one.
pub const SYNC_BATCH_LEN: usize = 16;

/// The size of a part, for a disk and a memory of these sizes.
pub fn part_bytes(disk: u64, memory: u64) -> u64 {
    PART_BYTES_MAX
        .min(disk / DISK_PART)
        .min(memory / MEMORY_PART)
}
