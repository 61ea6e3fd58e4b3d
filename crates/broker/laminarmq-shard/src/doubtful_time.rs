//! Retention while the time is in doubt.
//!
//! Records expire by the earliest possible time, which for new ones may lie days before their timestamps. So a segment also expires if it has
//! by the latest possible time, and was seen unchanged for the whole retention by the monotonic clock. No wrong clock hastens that.

use crate::retention::{self, Plan, RetentionTime, Since};
use laminarmq::SegmentInfo;
use laminarmq_replica::{LogIndex, Term, TrimTo};
use laminarmq_types::retention::Retention;
use laminarmq_types::time::millis;
use std::time::Duration;

/// Records count as held back once they are overdue by this many milliseconds. They are seen only at the checks of the retention.
const OVERDUE_MS: i64 = 600_000;

/// Since when each segment has been seen as it is. Empty while the time is certain.
#[derive(Debug, Default)]
pub(crate) struct Sightings {
    /// In another term, the same indexes may have other entries.
    term: Option<Term>,
    /// The end index of each segment, and the monotonic time from which on the log has reached it.
    ends: Vec<(u64, Duration)>,
}

impl Sightings {
    pub(crate) fn update(&mut self, segments: &[SegmentInfo], term: Term, time: &RetentionTime) {
        let mut earlier = std::mem::take(&mut self.ends);
        if time.now_ms >= time.latest_ms {
            return;
        }
        if self.term.replace(term) != Some(term) {
            earlier.clear();
        }
        let sighting = |segment: &SegmentInfo| {
            let covering = earlier.partition_point(|(end, _)| *end < segment.end_index);
            let since = earlier
                .get(covering)
                .map_or(time.steady, |(_, since)| *since);
            (segment.end_index, since)
        };
        self.ends = segments.iter().map(sighting).collect();
    }

    /// As [`retention::plan`], for the segments of the last update.
    pub(crate) fn plan(
        &self,
        segments: &[SegmentInfo],
        time: &RetentionTime,
        since: Since,
        rules: &Retention,
    ) -> Plan {
        let mut plan = retention::plan(segments, time, since, rules);
        let Some(age_ms) = rules.age_ms.filter(|_| !self.ends.is_empty()) else {
            return plan;
        };
        let is_aged =
            |(_, seen): &(u64, Duration)| millis(time.steady.saturating_sub(*seen)) > age_ms;
        let latest = RetentionTime {
            now_ms: time.latest_ms,
            ..*time
        };
        let due = count(
            segments,
            retention::plan(segments, &latest, since, rules).trim,
        );
        let expired = due.min(self.ends.partition_point(is_aged));
        if expired > count(segments, plan.trim) {
            let first_kept = segments.get(expired).map(|it| LogIndex(it.base_index));
            plan.trim = Some(first_kept.map_or(TrimTo::HighWatermark, TrimTo::Index));
        }
        plan
    }
}

/// A time by which whatever has expired is held back, unless it is deleted. `None` while the doubt is too small for that.
pub(crate) fn overdue(time: &RetentionTime) -> Option<RetentionTime> {
    let now_ms = time.latest_ms.saturating_sub(OVERDUE_MS);
    (now_ms > time.now_ms).then_some(RetentionTime { now_ms, ..*time })
}

/// The number of segments that the trim of a plan deletes.
fn count(segments: &[SegmentInfo], trim: Option<TrimTo>) -> usize {
    match trim {
        Some(TrimTo::Index(first)) => segments.partition_point(|it| it.base_index < first.get()),
        Some(TrimTo::HighWatermark) => segments.len(),
        Some(TrimTo::Offset(_)) | None => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;

    /// Takes the newest timestamp of each segment, and the milliseconds since the start. The clock may be two days ahead.
    fn trim(sightings: &mut Sightings, newest: &[i64], term: u32, elapsed: i64) -> Option<TrimTo> {
        let segment = |(number, newest): (u64, &i64)| SegmentInfo {
            base_index: 10 * number,
            end_index: 10 * number + 10,
            store_bytes: 100,
            created_ms: *newest,
            max_timestamp: Some(*newest),
            is_write: false,
            is_compacted: false,
        };
        let segments = Vec::from_iter((0..).zip(newest).map(segment));
        let time = RetentionTime {
            now_ms: DAY + elapsed,
            latest_ms: 3 * DAY + elapsed,
            steady: Duration::from_millis(elapsed.unsigned_abs()),
        };
        let rules = Retention {
            age_ms: Some(100),
            ..Retention::default()
        };
        sightings.update(&segments, Term(term), &time);
        sightings
            .plan(&segments, &time, Since::default(), &rules)
            .trim
    }

    #[test]
    fn segments_expire_once_they_were_seen_for_their_retention() {
        let seen = &mut Sightings::default();
        let old = 2 * DAY;
        assert_eq!(trim(seen, &[old], 1, 0), None);
        assert_eq!(trim(seen, &[old, old], 1, 100), None);
        assert_eq!(
            trim(seen, &[old, old], 1, 101),
            Some(TrimTo::Index(LogIndex(10)))
        );
        assert_eq!(trim(seen, &[old, old], 1, 201), Some(TrimTo::HighWatermark));
        assert_eq!(trim(seen, &[old, old], 2, 202), None, "another term");
    }

    #[test]
    fn segment_that_no_clock_calls_expired_stays() {
        let seen = &mut Sightings::default();
        let newest = [3 * DAY + 1000];
        assert_eq!(trim(seen, &newest, 1, 0), None);
        assert_eq!(trim(seen, &newest, 1, 1100), None);
        assert_eq!(trim(seen, &newest, 1, 1101), Some(TrimTo::HighWatermark));
    }
}
