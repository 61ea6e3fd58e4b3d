//! Decides when the leader writes a checkpoint.

use crate::producers::PRODUCERS_BYTES_MAX;
use crate::{FLAG_PRODUCER, FLAG_ROLL, LogIndex};

/// Size in bytes of the batches between two checkpoints; after a crash, at most this much is read
/// again.
const CHECKPOINT_BYTES: u64 = 64 << 20;
/// Number of segments between two checkpoints, if segments are small, as on a small disk. An early trim ends at the last checkpoint.
const CHECKPOINT_SEGMENTS: u64 = 2;
/// The least size of the batches between two such checkpoints: in bytes, and as a multiple of the previous checkpoint.
const CHECKPOINT_BYTES_MIN: u64 = 2 << 20;
const BYTES_PER_CHECKPOINT_BYTE: u64 = 16;
/// Entries between two checkpoints; after a crash, at most this many index entries are read again.
const CHECKPOINT_ENTRIES: u64 = 1 << 16;
/// Minimum number of entries since the last checkpoint for a checkpoint when the log is closed.
const CLOSING_ENTRIES: u64 = 1 << 12;
/// Minimum number of batches of idempotent producers for a checkpoint after a roll: in total, and per known producer.
const ROLL_BATCHES: u64 = 256;
const ROLL_BATCHES_PER_PRODUCER: u64 = 32;

// A checkpoint must be small compared with the data between two checkpoints.
const _: () = assert!(PRODUCERS_BYTES_MAX * 6 <= CHECKPOINT_BYTES);

/// Entries after the newest checkpoint.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SinceCheckpoint {
    /// Index of the newest checkpoint; 0 if there is none.
    pub(super) last: LogIndex,
    /// The size of that checkpoint.
    last_bytes: u64,
    bytes: u64,
    entries: u64,
    /// Number of batches of idempotent producers.
    flagged: u64,
    /// Whether a checkpoint is proposed and not in the log yet.
    pub(crate) queued: bool,
    /// Whether one of the entries of the current `Ready` began a segment.
    rolled: bool,
}

impl SinceCheckpoint {
    pub(crate) fn is_due(&self, segment_bytes: u64) -> bool {
        let interval = (segment_bytes.saturating_mul(CHECKPOINT_SEGMENTS))
            .max(self.last_bytes * BYTES_PER_CHECKPOINT_BYTE)
            .clamp(CHECKPOINT_BYTES_MIN, CHECKPOINT_BYTES);
        self.bytes >= interval || self.entries >= CHECKPOINT_ENTRIES
    }

    /// Whether a checkpoint would make the next start faster.
    pub(crate) fn is_due_at_close(&self) -> bool {
        self.flagged > 0 || self.entries >= CLOSING_ENTRIES
    }

    /// Whether the log has rolled since the last call, and a checkpoint of so many producers would let compaction save enough.
    pub(crate) fn take_due_after_roll(&mut self, producers: usize) -> bool {
        let least = ROLL_BATCHES.max(ROLL_BATCHES_PER_PRODUCER * producers as u64);
        std::mem::take(&mut self.rolled) && self.flagged >= least
    }

    pub(super) fn count(&mut self, flags: u8, bytes: u64) {
        self.bytes += bytes;
        self.entries += 1;
        self.rolled |= flags & FLAG_ROLL != 0;
        self.flagged += u64::from(flags & FLAG_PRODUCER != 0);
    }

    pub(super) fn written(&mut self, at: LogIndex, bytes: usize) {
        *self = Self {
            last: at,
            last_bytes: bytes as u64,
            ..Self::default()
        };
    }

    /// The `Ready` is processed: a proposed checkpoint is now in the log, or was dropped.
    pub(super) fn end_ready(&mut self) {
        self.queued = false;
    }

    /// Entries from `from` on were truncated, possibly with the newest checkpoint.
    pub(super) fn truncate(&mut self, from: LogIndex) {
        if self.last >= from {
            // The previous checkpoint is not known. An index that is too low only causes an extra
            // checkpoint.
            self.last = LogIndex(0);
        }
    }
}
