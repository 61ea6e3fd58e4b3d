//! Retention deletes the oldest records of a [`Log`] by age and size. A [`Stream`](crate::Stream) does that by itself.
//!
//! ```
//! use laminarmq::retention::Policy;
//! use laminarmq::{Log, LogOptions, MemEnv, poll_ready};
//!
//! let mut log = poll_ready(Log::open_with(MemEnv::new(), LogOptions::default()))?;
//! let week = Policy { max_age_ms: Some(7 * 24 * 3600 * 1000), ..Policy::default() };
//! log.apply_retention(&week)?; // call it regularly
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A caller that must decide first, and delete later, uses [`plan`] and [`Log::retain`]:
//!
//! ```text
//! whole segments are deleted, oldest first, up to the first one that is retained
//! the write segment is not deleted, but rolled for a later plan
//! a segment is not deleted before its newest record is older than max_age_ms
//! the retained segments have at least max_bytes bytes, if the log had as many
//! ```

mod apply;

pub(crate) use apply::Protection;

use crate::env::SegmentEnv;
use crate::error::{AppendError, TruncateError};
use crate::limits::{RECLAIMED_BYTES_MIN, RETENTION_PARTS};
use crate::log::Log;
use crate::record::SegmentInfo;

/// A retention policy. By default everything is retained.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Policy {
    /// A segment is deleted when its newest record is older than this, in milliseconds. Records with the
    /// timestamp 0, the default of an append, count as being as old as the next segment.
    pub max_age_ms: Option<u64>,
    /// A segment is deleted when the segments after it have at least this many bytes.
    pub max_bytes: Option<u64>,
}

/// The segments to delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Plan {
    /// Number of segments to delete, oldest first.
    pub segments: usize,
    /// Start index of the log after that.
    pub start_index: u64,
    /// Size of their stores in bytes.
    pub bytes: u64,
}

/// Applies a policy to a log's segments, which must be ordered by index, with the write segment last. `now_ms`
/// is the time in milliseconds since the Unix epoch.
#[must_use]
pub fn plan(segments: &[SegmentInfo], now_ms: i64, policy: &Policy) -> Plan {
    let total: u64 = segments.iter().map(|segment| segment.store_bytes).sum();
    let mut plan = Plan {
        segments: 0,
        start_index: segments.first().map_or(0, |first| first.base_index),
        bytes: 0,
    };
    for (number, segment) in segments.iter().enumerate() {
        let behind = total - plan.bytes - segment.store_bytes;
        let too_old = policy
            .max_age_ms
            .is_some_and(|max| is_older(segment, segments.get(number + 1), now_ms, max));
        let too_many = policy.max_bytes.is_some_and(|max| behind >= max);
        if segment.is_write || !(too_old || too_many) {
            break;
        }
        plan.segments += 1;
        plan.start_index = segment.end_index;
        plan.bytes += segment.store_bytes;
    }
    plan
}

/// Whether the newest record is more than `max_age_ms` before `now_ms`. True for a segment without records.
fn is_older(
    segment: &SegmentInfo,
    next: Option<&SegmentInfo>,
    now_ms: i64,
    max_age_ms: u64,
) -> bool {
    let newest = match segment.max_timestamp {
        None => return true,
        Some(0) => next.map_or(now_ms, |next| next.created_ms),
        Some(newest) => newest,
    };
    i128::from(now_ms) - i128::from(newest) > i128::from(max_age_ms)
}

impl<E: SegmentEnv> Log<E> {
    /// Deletes the segments of a plan with [`Log::truncate_prefix`]. With `auto_roll`, it then rolls a write segment
    /// that has more than an eighth of the log and 1 MiB, so that regular calls keep the log near its limits.
    ///
    /// # Errors
    ///
    /// As [`Log::truncate_prefix`]; [`TruncateError::OutOfBounds`] if the end of the log was truncated after
    /// the plan was made.
    pub async fn retain(&mut self, plan: &Plan) -> Result<(), TruncateError> {
        self.truncate_prefix(plan.start_index).await?;
        let total: u64 = self.segments().map(|segment| segment.store_bytes).sum();
        if self.options().auto_roll
            && self.write_segment_bytes() > RECLAIMED_BYTES_MIN.max(total / RETENTION_PARTS)
        {
            self.roll_if_possible().await?;
        }
        Ok(())
    }

    /// A failed roll must not keep retention from freeing a full disk. The next call tries again.
    async fn roll_if_possible(&mut self) -> Result<(), TruncateError> {
        match self.roll().await {
            Err(AppendError::Poisoned(poisoned)) => return Err(poisoned.into()),
            Err(error) => tracing::debug!(%error, "cannot roll a segment for retention"),
            Ok(()) => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates segments of ten records each with these maximum timestamps and sizes; the last one is the write
    /// segment.
    fn segments(of: &[(Option<i64>, u64)]) -> Vec<SegmentInfo> {
        let info = |(number, (max_timestamp, store_bytes)): (usize, &(Option<i64>, u64))| {
            let base_index = 100 + number as u64 * 10;
            SegmentInfo {
                base_index,
                end_index: base_index + 10,
                store_bytes: *store_bytes,
                created_ms: 1 << 50, // only for records without timestamps
                max_timestamp: *max_timestamp,
                is_write: number + 1 == of.len(),
                is_compacted: false,
            }
        };
        of.iter().enumerate().map(info).collect()
    }

    fn by_age(of: &[i64], now_ms: i64, max_age_ms: u64) -> usize {
        let of: Vec<_> = of.iter().map(|newest| (Some(*newest), 1000)).collect();
        let policy = Policy {
            max_age_ms: Some(max_age_ms),
            max_bytes: None,
        };
        plan(&segments(&of), now_ms, &policy).segments
    }

    fn by_bytes(of: &[u64], max_bytes: u64) -> usize {
        let of: Vec<_> = of.iter().map(|bytes| (Some(i64::MAX), *bytes)).collect();
        let policy = Policy {
            max_age_ms: None,
            max_bytes: Some(max_bytes),
        };
        plan(&segments(&of), 0, &policy).segments
    }

    #[test]
    fn without_a_limit_everything_stays() {
        let all = segments(&[(Some(0), u64::MAX / 4), (None, 5), (Some(0), 5)]);
        let want = Plan {
            segments: 0,
            start_index: 100,
            bytes: 0,
        };
        assert_eq!(plan(&all, i64::MAX, &Policy::default()), want);
        assert_eq!(plan(&[], 0, &Policy::default()).segments, 0);
    }

    #[test]
    fn a_segment_is_as_young_as_its_newest_record() {
        assert_eq!(by_age(&[10, 20, 30, 40], 60, 40), 1);
        assert_eq!(by_age(&[10, 20, 30, 40], 60, 41), 1);
        assert_eq!(by_age(&[10, 20, 30, 40], 60, 39), 2);
        assert_eq!(by_age(&[10, 20, 30, 40], 60, 50), 0);
        assert_eq!(by_age(&[10], 1000, 0), 0, "never the write segment");
        assert_eq!(by_age(&[10, 20, 30], i64::MAX, 0), 2);
        // A retained segment protects those after it, and a timestamp in the future counts as young.
        assert_eq!(by_age(&[10, 900, 10, 10], 500, 40), 1);
        assert_eq!(by_age(&[i64::MIN, i64::MAX, 0], i64::MAX, u64::MAX), 0);
        assert_eq!(by_age(&[i64::MIN, 0], i64::MAX, u64::MAX - 1), 1);
        assert_eq!(by_age(&[0, 0], i64::MIN, 0), 0);
    }

    #[test]
    fn the_newest_bytes_stay() {
        assert_eq!(by_bytes(&[10, 20, 30, 40], 0), 3);
        assert_eq!(by_bytes(&[10, 20, 30, 40], 40), 3);
        assert_eq!(by_bytes(&[10, 20, 30, 40], 41), 2);
        assert_eq!(by_bytes(&[10, 20, 30, 40], 70), 2);
        assert_eq!(by_bytes(&[10, 20, 30, 40], 71), 1);
        assert_eq!(by_bytes(&[10, 20, 30, 40], 91), 0);
        assert_eq!(by_bytes(&[10, 20, 30, 40], u64::MAX), 0);
    }

    #[test]
    fn either_limit_is_enough() {
        let all = segments(&[
            (Some(10), 50),
            (Some(90), 50),
            (Some(95), 50),
            (Some(99), 50),
        ]);
        let policy = Policy {
            max_age_ms: Some(80),
            max_bytes: Some(100),
        };
        let want = Plan {
            segments: 2,
            start_index: 120,
            bytes: 100,
        };
        assert_eq!(plan(&all, 100, &policy), want);
    }
}
