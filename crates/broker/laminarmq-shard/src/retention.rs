//! Retention: whole segments are deleted, oldest first, once they exceed the age or size limit.
//!
//! [`plan`] is a pure function. Sealed segments follow the rules of the library ([`laminarmq::retention`]).
//! The write segment is deleted only by age, and only after all others, so that a topic without new records
//! becomes empty too.

use laminarmq::SegmentInfo;
use laminarmq::retention::{self, Policy};
use laminarmq_replica::{LogIndex, TrimTo};
use laminarmq_types::limits::TIMESTAMP_AFTER_MAX_MS;
use laminarmq_types::retention::Retention;
use laminarmq_types::time::millis;
use std::time::Duration;

/// The current time, as in [`Input::Retain`](super::Input::Retain).
#[derive(Debug, Clone, Copy)]
pub(super) struct RetentionTime {
    pub(super) now_ms: i64,
    pub(super) latest_ms: i64,
    pub(super) steady: Duration,
}

impl RetentionTime {
    /// Whether a segment may have been written at this time. The timestamp -1 means that there is none.
    fn is_credible(&self, ms: i64) -> bool {
        (0..=self.latest_ms.saturating_add(TIMESTAMP_AFTER_MAX_MS)).contains(&ms)
    }
}

/// The actions that are due.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Plan {
    pub(super) trim: Option<TrimTo>,
    /// The next entry starts a new segment.
    pub(super) roll: bool,
}

/// Observed age of a log's write segment. Used where the stored times are missing or wrong: records without
/// timestamps, or a wall clock that was wrong.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Observed {
    base_index: u64,
    created: Duration,
    end_index: u64,
    appended: Duration,
    /// The stored creation time of the segment that was seen last.
    stored_created_ms: Option<i64>,
}

/// Time since the observed events, in milliseconds. The events may have happened earlier.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Since {
    /// Creation of the write segment.
    created_ms: u64,
    /// The last append.
    appended_ms: u64,
}

impl Observed {
    /// Whether the write segment was created before this time. Every append asks, so the segments are read only if the one that
    /// was seen last is that old.
    pub(super) fn is_due_to_roll(
        &mut self,
        segments: impl Iterator<Item = SegmentInfo>,
        before_ms: Option<i64>,
    ) -> bool {
        let Some(before_ms) = before_ms else {
            return false;
        };
        if self.stored_created_ms.is_none_or(|ms| ms < before_ms) {
            self.stored_created_ms = segments.last().map(|write| write.created_ms);
        }
        self.stored_created_ms.is_some_and(|ms| ms < before_ms)
    }

    /// Observes the write segment at the monotonic time `steady`.
    pub(super) fn update(&mut self, segments: &[SegmentInfo], steady: Duration) -> Since {
        let Some(write) = segments.last() else {
            return Since::default();
        };
        self.stored_created_ms = Some(write.created_ms);
        if write.base_index != self.base_index {
            (self.base_index, self.created) = (write.base_index, steady);
        }
        if write.end_index != self.end_index {
            (self.end_index, self.appended) = (write.end_index, steady);
        }
        Since {
            created_ms: millis(steady.saturating_sub(self.created)),
            appended_ms: millis(steady.saturating_sub(self.appended)),
        }
    }
}

/// Applies the retention limits to the segments of a log. The write segment is the last one.
pub(super) fn plan(
    segments: &[SegmentInfo],
    time: &RetentionTime,
    since: Since,
    rules: &Retention,
) -> Plan {
    let Some((write, sealed)) = segments.split_last() else {
        return Plan::default();
    };
    let policy = Policy {
        max_age_ms: rules.age_ms,
        max_bytes: rules.bytes,
    };
    let plan = retention::plan(&dated(segments, time), time.now_ms, &policy);
    let all_sealed = plan.segments == sealed.len();
    // Uses the stored time, or the observed one if the stored one is not plausible.
    let is_older = |stored: Option<i64>, observed: u64, max: Option<u64>| {
        let stored = stored.filter(|ms| time.is_credible(*ms));
        let age = stored.map_or(observed.into(), |ms| {
            i128::from(time.now_ms) - i128::from(ms)
        });
        max.is_some_and(|max| age > i128::from(max))
    };
    let trim = if all_sealed && is_older(write.max_timestamp, since.appended_ms, rules.age_ms) {
        Some(TrimTo::HighWatermark)
    } else {
        (plan.segments > 0).then_some(TrimTo::Index(LogIndex(plan.start_index)))
    };
    let is_empty = write.base_index == write.end_index;
    let created = Some(write.created_ms);
    Plan {
        trim,
        roll: !is_empty && is_older(created, since.created_ms, rules.segment_age_ms),
    }
}

/// The segments with the time of their newest record. If the records have no timestamps, or implausible
/// ones, this is the creation time of the next segment, which is close to the time of the last append.
fn dated(segments: &[SegmentInfo], time: &RetentionTime) -> Vec<SegmentInfo> {
    // Segments are created in sequence, even if the clock went back meanwhile.
    let mut latest = i64::MIN;
    let created = segments.iter().map(|segment| {
        let ms = Some(segment.created_ms).filter(|ms| time.is_credible(*ms))?;
        latest = latest.max(ms);
        Some(latest)
    });
    let created: Vec<_> = created.collect();
    let mut next_created = None;
    let mut dated = segments.to_vec();
    for (segment, created) in dated.iter_mut().zip(created).rev() {
        let newest = segment.max_timestamp.filter(|ms| time.is_credible(*ms));
        // The library takes 0 for a missing timestamp, whereas Kafka's is -1.
        let newest = newest.or(next_created).unwrap_or(time.now_ms);
        segment.max_timestamp = Some(newest.max(1));
        next_created = created.or(next_created);
    }
    dated
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Segments of ten entries and 100 bytes each, with these creation times and newest timestamps.
    fn segments(of: &[(i64, Option<i64>)]) -> Vec<SegmentInfo> {
        let info = |(number, (created_ms, max_timestamp)): (usize, &(i64, Option<i64>))| {
            let base_index = 1 + number as u64 * 10;
            SegmentInfo {
                base_index,
                end_index: base_index + 10,
                store_bytes: 100,
                created_ms: *created_ms,
                max_timestamp: *max_timestamp,
                is_write: number + 1 == of.len(),
                is_compacted: false,
            }
        };
        of.iter().enumerate().map(info).collect()
    }

    fn by_age(of: &[(i64, Option<i64>)], age: u64) -> Option<TrimTo> {
        let rules = Retention {
            age_ms: Some(age),
            ..Retention::default()
        };
        let plan = plan_at(1000, &segments(of), Since::default(), &rules);
        assert!(!plan.roll);
        plan.trim
    }

    fn plan_at(now_ms: i64, segments: &[SegmentInfo], since: Since, rules: &Retention) -> Plan {
        let time = RetentionTime {
            now_ms,
            latest_ms: now_ms,
            steady: Duration::ZERO,
        };
        plan(segments, &time, since, rules)
    }

    fn before(index: u64) -> Option<TrimTo> {
        Some(TrimTo::Index(LogIndex(index)))
    }

    const OLD: [(i64, Option<i64>); 3] = [(0, Some(100)), (0, Some(200)), (0, Some(300))];

    #[test]
    fn without_limits_nothing_is_deleted() {
        assert_eq!(
            plan_at(
                1000,
                &segments(&OLD),
                Since::default(),
                &Retention::default()
            ),
            Plan::default()
        );
        let none = plan_at(1000, &[], Since::default(), &Retention::default());
        assert_eq!(none, Plan::default());
    }

    #[test]
    fn expired_segments_are_deleted_write_segment_last() {
        assert_eq!(by_age(&OLD, 900), None);
        assert_eq!(by_age(&OLD, 899), before(11));
        assert_eq!(by_age(&OLD, 799), before(21));
        assert_eq!(by_age(&OLD, 700), before(21));
        assert_eq!(by_age(&OLD, 699), Some(TrimTo::HighWatermark));
        // A young segment also retains those after it.
        let young = [(0, Some(100)), (0, Some(950)), (0, Some(100))];
        assert_eq!(by_age(&young, 100), before(11));
        assert_eq!(by_age(&[(0, Some(100))], 100), Some(TrimTo::HighWatermark));
    }

    #[test]
    fn records_without_timestamps_have_the_age_of_their_segment() {
        let none = [(0, Some(-1)), (500, None), (700, Some(-1))];
        assert_eq!(by_age(&none, 500), None);
        assert_eq!(by_age(&none, 499), before(11));
        assert_eq!(by_age(&none, 299), before(21));
        assert_eq!(by_age(&none, 0), before(21), "not the write segment");
    }

    #[test]
    fn retention_bytes_keeps_newest_segments() {
        let by_bytes = |bytes| {
            let rules = Retention {
                bytes: Some(bytes),
                ..Retention::default()
            };
            plan_at(1000, &segments(&OLD), Since::default(), &rules).trim
        };
        assert_eq!(by_bytes(201), None);
        assert_eq!(by_bytes(200), before(11));
        assert_eq!(by_bytes(100), before(21));
        assert_eq!(by_bytes(0), before(21));
    }

    #[test]
    fn old_write_segment_with_records_is_rolled() {
        let rules = Retention {
            segment_age_ms: Some(100),
            ..Retention::default()
        };
        let roll =
            |segments: &[SegmentInfo], now| plan_at(now, segments, Since::default(), &rules).roll;
        let mut made_at_500 = segments(&[(0, None), (500, None)]);
        assert!(!roll(&made_at_500, 600));
        assert!(roll(&made_at_500, 601));
        made_at_500[1].end_index = made_at_500[1].base_index;
        assert!(!roll(&made_at_500, 601));
    }

    #[test]
    fn append_rolls_a_segment_that_is_older_than_the_limit() {
        let is_due = |observed: &mut Observed, created_ms, age_ms, now_ms| {
            let rules = Retention {
                segment_age_ms: Some(age_ms),
                ..Retention::default()
            };
            let segments = segments(&[(0, None), (created_ms, None)]);
            observed.is_due_to_roll(segments.into_iter(), rules.roll_before_ms(now_ms))
        };
        let observed = &mut Observed::default();
        assert!(!is_due(observed, 500, 100, 600));
        assert!(is_due(observed, 500, 100, 601));
        assert!(!is_due(observed, 601, 100, 602), "the next segment");
        for now_ms in [-5, 0, 1_000, i64::MAX] {
            assert!(!is_due(observed, 601, i64::MAX.unsigned_abs(), now_ms));
        }
    }

    #[test]
    fn future_timestamps_do_not_retain_other_records() {
        const FUTURE: i64 = 1 << 50;
        // A segment with a future timestamp is as old as its last append, about the creation time of the
        // next one.
        let of = [(0, Some(FUTURE)), (500, Some(600)), (700, Some(FUTURE))];
        assert_eq!(by_age(&of, 500), None);
        assert_eq!(by_age(&of, 499), before(11));
        assert_eq!(by_age(&of, 399), before(21), "not the write segment");
        // The same applies to segments that were created while the clock was wrong, ahead or behind.
        let of = [
            (100, Some(-1)),
            (FUTURE, Some(-1)),
            (0, Some(-1)),
            (400, Some(700)),
        ];
        assert_eq!(by_age(&of, 901), None);
        assert_eq!(by_age(&of, 899), before(21));
        assert_eq!(by_age(&of, 599), before(31));
    }

    #[test]
    fn write_segment_without_valid_timestamps_ages_since_last_append() {
        let rules = Retention {
            age_ms: Some(100),
            segment_age_ms: Some(200),
            ..Retention::default()
        };
        let mut observed = Observed::default();
        let mut look = |segments: &[SegmentInfo], steady| {
            let since = observed.update(segments, Duration::from_millis(steady));
            let plan = plan_at(1000, segments, since, &rules);
            (plan.trim.is_some(), plan.roll)
        };
        let mut of = segments(&[(1 << 50, Some(1 << 50))]);
        assert_eq!(look(&of, 5_000), (false, false), "seen for the first time");
        assert_eq!(look(&of, 5_100), (false, false));
        assert_eq!(look(&of, 5_101), (true, false));
        of[0].end_index += 1;
        assert_eq!(look(&of, 5_150), (false, false), "something was appended");
        assert_eq!(look(&of, 5_201), (false, true));
        assert_eq!(look(&of, 5_251), (true, true));
    }
}
