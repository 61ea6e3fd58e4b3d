//! Limits of the journal, and of the syncs of many logs.

use laminarmq_replica::journal::{JournalLimits, PieceLimits};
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

/// The appends of a log that wait in memory are written at this size, or at down to half of it.
const PIECE_BYTES: usize = 512 << 10;

/// They are written at most this long after the first one became durable. The rest of a second is for their thread.
const PIECE_DELAY: Duration = Duration::from_millis(750);

/// Maximum memory of all such appends. With more, their pieces would hardly be cheaper to write.
pub const PIECES_BYTES_MAX: u64 = 64 << 20;

/// Maximum number of direct writes, and of lists of write-backs, that wait for the disk.
pub const DISK_WORK_LEN: usize = 256;

/// The threads that perform them.
pub const DISK_WORK_THREADS: usize = 3;

/// Segments are written past the page cache from this many bytes a second on, including those of the journal. The basic disks of clouds
/// have 125 MB/s, and on those a consumer that is behind needs the cache.
pub const DIRECT_RATE_MIN: u64 = 160_000_000;

/// They are not while readers get more than this fraction (1/n) of their rate from files.
pub const DIRECT_READS_PART: u64 = 4;

/// The time over which both are measured.
pub const DIRECT_WINDOW: Duration = Duration::from_millis(500);

/// A checkpoint is behind once the next part is this full, in percent.
pub const PRESSURE_BEHIND: u64 = 15;

/// From there on it syncs this many stores at a time, and before that one.
pub const CHECKPOINT_STEP_LEN: usize = 8;

/// From this pressure on it has no pauses.
pub const PRESSURE_CRITICAL: u64 = 30;

/// With each further rise by this much, its steps grow by their usual length.
pub const PRESSURE_PER_HASTE: u64 = 8;

/// The interval at which the journal erases its copies if records were deleted. An erasure takes two checkpoints.
pub const ERASURE_INTERVAL: Duration = Duration::from_secs(15);

/// Maximum age of a part when its checkpoint begins. Each checkpoint delays some requests.
pub const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);

/// The journal is used once this many logs are written in turn.
pub const BUSY_LOGS_MIN: usize = 3;

/// It is used for any number of logs if one has appended at most this many bytes since its last sync.
pub const SHORT_COPY_BYTES_MAX: usize = 16 << 10;

/// It stays in use for this many further hand-overs, so that it does not alternate with syncs of the logs.
pub const LINGER_HANDOVERS: usize = 64;

/// Maximum number of logs whose write-back a flush thread starts before it syncs the first one.
pub const SYNC_BATCH_LEN: usize = 16;

/// The limits for a disk, a memory, and a share of it for pieces of these sizes.
pub fn limits(disk: u64, memory: u64, pieces_bytes: usize) -> JournalLimits {
    JournalLimits {
        part_bytes: PART_BYTES_MAX
            .min(disk / DISK_PART)
            .min(memory / MEMORY_PART),
        copy_bytes: COPY_BYTES_MAX,
        pieces: PieceLimits {
            bytes: PIECE_BYTES,
            delay: PIECE_DELAY,
            // The other half is for the pieces that are being written, and for the last block of each.
            total_bytes: pieces_bytes / 2,
        },
    }
}
