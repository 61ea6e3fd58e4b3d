//! Decides whether segments are written past the page cache.
//!
//! That saves most of the processor time of a write, and leaves later readers to the disk. So it takes a rate at which the time
//! matters and which only a fast disk has, and no readers that are behind.

use laminarmq_broker_node::limits::journal::{DIRECT_RATE_MIN, DIRECT_READS_PART, DIRECT_WINDOW};
use std::time::Duration;

/// The writes of the current window.
#[derive(Default)]
pub(super) struct CacheUse {
    began: Duration,
    /// The count of bytes read from segment files when it began.
    read_before: u64,
    segment_bytes: u64,
    journal_bytes: u64,
}

impl CacheUse {
    pub(super) fn count(&mut self, segment_bytes: u64, journal_bytes: u64) {
        self.segment_bytes += segment_bytes;
        self.journal_bytes += journal_bytes;
    }

    /// At the end of a window, returns whether the writes of the next one are direct. `read` counts all bytes read from segment files.
    pub(super) fn decide(&mut self, now: Duration, read: u64) -> Option<bool> {
        let length = now.saturating_sub(self.began);
        if length < DIRECT_WINDOW {
            return None;
        }
        let written = u128::from(self.segment_bytes + self.journal_bytes);
        let is_fast = written * 1000 >= u128::from(DIRECT_RATE_MIN) * length.as_millis();
        let has_readers =
            read.saturating_sub(self.read_before) > self.segment_bytes / DIRECT_READS_PART;
        *self = Self {
            began: now,
            read_before: read,
            ..Self::default()
        };
        Some(is_fast && !has_readers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_direct_only_on_a_fast_disk_without_readers_that_are_behind() {
        let mut cache = CacheUse::default();
        let mut now = Duration::ZERO;
        let mut total_read = 0;
        let mut second_with = |[segments, journal, read]: [u64; 3]| {
            cache.count(segments * 1_000_000, journal * 1_000_000);
            total_read += read * 1_000_000;
            assert_eq!(cache.decide(now + DIRECT_WINDOW / 2, total_read), None);
            now += Duration::from_secs(1);
            cache.decide(now, total_read).unwrap()
        };
        assert!(!second_with([125, 0, 0]));
        assert!(!second_with([62, 62, 0]));
        assert!(second_with([100, 100, 0]));
        assert!(!second_with([400, 0, 400]));
        assert!(second_with([400, 0, 20]));
        assert!(!second_with([0, 0, 0]));
    }
}
