//! Decides whether a partition is due for compaction.

use laminarmq::SegmentInfo;

/// When a partition is compacted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompactionPolicy {
    /// Compaction starts when a larger share of the log is not compacted, in millionths.
    pub min_dirty_millionths: u32,
    /// Segments with younger records are not compacted, in milliseconds.
    pub min_lag_ms: u64,
    /// A segment that is older is compacted whatever its share, in milliseconds.
    pub max_lag_ms: u64,
}

/// The segments of a partition that are not compacted yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Backlog {
    /// Number of compacted segments at the start of the log.
    pub compacted: usize,
    /// Number of segments after them that can be compacted now.
    pub uncompacted: usize,
    /// Size of the former, in bytes.
    pub compacted_bytes: u64,
    /// Size of the latter, in bytes.
    pub uncompacted_bytes: u64,
    /// Whether the oldest uncompacted segment exceeds the maximum lag.
    pub is_overdue: bool,
}

impl Backlog {
    /// Computes the backlog. `segments` are those that may be compacted, oldest first.
    #[must_use]
    pub fn of<'a>(
        segments: impl IntoIterator<Item = &'a SegmentInfo>,
        policy: &CompactionPolicy,
        now_ms: i64,
    ) -> Self {
        let mut backlog = Self::default();
        for segment in segments {
            if segment.is_compacted && backlog.uncompacted == 0 {
                backlog.compacted += 1;
                backlog.compacted_bytes += segment.store_bytes;
                continue;
            }
            // Records with a timestamp in the future are as old as their segment.
            let newest = segment.max_timestamp.filter(|newest| *newest <= now_ms);
            let age = |since: i64| u64::try_from(now_ms.saturating_sub(since)).unwrap_or(0);
            if age(newest.unwrap_or(segment.created_ms)) < policy.min_lag_ms {
                break;
            }
            if backlog.uncompacted == 0 {
                backlog.is_overdue = age(segment.created_ms) > policy.max_lag_ms;
            }
            backlog.uncompacted += 1;
            backlog.uncompacted_bytes += segment.store_bytes;
        }
        backlog
    }

    /// The uncompacted share of the log in millionths.
    #[must_use]
    pub fn dirty_millionths(&self) -> u32 {
        let all = u128::from(self.compacted_bytes) + u128::from(self.uncompacted_bytes);
        let share = u128::from(self.uncompacted_bytes) * 1_000_000 / all.max(1);
        u32::try_from(share).expect("a part of the whole")
    }

    /// Whether the partition should be compacted now.
    #[must_use]
    pub fn is_due(&self, policy: &CompactionPolicy) -> bool {
        let is_dirty = self.dirty_millionths() > policy.min_dirty_millionths;
        self.uncompacted > 0 && (is_dirty || self.is_overdue)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: CompactionPolicy = CompactionPolicy {
        min_dirty_millionths: 500_000,
        min_lag_ms: 0,
        max_lag_ms: u64::MAX,
    };

    /// Segments of 100 bytes: whether each is compacted, its creation time and its newest timestamp.
    fn backlog(segments: &[(bool, i64, i64)], policy: &CompactionPolicy, now_ms: i64) -> Backlog {
        let segment =
            |(index, (is_compacted, created_ms, newest)): (u64, &(bool, i64, i64))| SegmentInfo {
                base_index: index,
                end_index: index + 1,
                store_bytes: 100,
                created_ms: *created_ms,
                max_timestamp: Some(*newest),
                is_write: false,
                is_compacted: *is_compacted,
            };
        let segments: Vec<_> = (0..).zip(segments).map(segment).collect();
        Backlog::of(&segments, policy, now_ms)
    }

    #[test]
    fn partition_is_due_above_the_dirty_ratio() {
        let (clean, dirty) = ((true, 0, 5), (false, 0, 5));
        let is_due = |segments: &[_]| backlog(segments, &POLICY, 10).is_due(&POLICY);
        assert!(is_due(&[dirty]) && is_due(&[clean, dirty, dirty]));
        assert!(!is_due(&[]) && !is_due(&[clean]) && !is_due(&[clean, dirty]));
        // A mark after an uncompacted segment has no meaning.
        assert!(is_due(&[dirty, clean]));
        let always = CompactionPolicy {
            min_dirty_millionths: 0,
            ..POLICY
        };
        assert!(backlog(&[clean, clean, dirty], &always, 10).is_due(&always));
        assert!(!backlog(&[clean], &always, 10).is_due(&always));
    }

    #[test]
    fn young_segments_wait_for_the_minimum_lag() {
        let policy = CompactionPolicy {
            min_lag_ms: 100,
            ..POLICY
        };
        let segments = [(false, 0, 50), (false, 60, 90), (false, 100, 80)];
        let ready = |now| backlog(&segments, &policy, now).uncompacted;
        assert_eq!([149, 150, 189, 190].map(ready), [0, 1, 1, 3]);
        // A timestamp in the future does not block compaction forever.
        let future = [(false, 10, i64::MAX)];
        assert_eq!(backlog(&future, &policy, 110).uncompacted, 1);
    }

    #[test]
    fn old_segments_are_due_whatever_their_share() {
        let policy = CompactionPolicy {
            max_lag_ms: 100,
            ..POLICY
        };
        let segments = [(true, 0, 0), (true, 0, 0), (false, 50, 60)];
        assert!(!backlog(&segments, &policy, 150).is_due(&policy));
        assert!(backlog(&segments, &policy, 151).is_due(&policy));
    }
}
