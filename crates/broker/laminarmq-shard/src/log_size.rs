//! Computes the size of a log without visiting every sealed segment each time.

use laminarmq::{Log, LogEnv};

/// Caches the total size of the sealed segments.
#[derive(Debug, Default)]
pub(super) struct LogSize {
    /// Start index, number of segments and size of the write segment at the last measurement. `sealed` is
    /// valid until the log is rolled or truncated at either end: each of these changes one of the first
    /// two, or reduces the third.
    start: u64,
    segments: usize,
    write: u64,
    /// Size of the sealed segments, in bytes.
    sealed: u64,
}

impl LogSize {
    /// Whether segments were added or removed since the last measurement.
    pub(super) fn has_moved<E: LogEnv>(&self, log: &Log<E>) -> bool {
        (log.start_index(), log.segments().len()) != (self.start, self.segments)
    }

    pub(super) fn of<E: LogEnv>(&mut self, log: &Log<E>) -> u64 {
        let start = log.start_index();
        let segments = log.segments().len();
        let write = log.write_segment_bytes();
        if (start, segments) != (self.start, self.segments) || write < self.write {
            let sealed = log.segments().filter(|segment| !segment.is_write);
            self.sealed = sealed.map(|segment| segment.store_bytes).sum();
        }
        (self.start, self.segments, self.write) = (start, segments, write);
        self.sealed + write
    }
}
