//! Frees space inside the first segment of a log (`docs/adr/0016-full-disks.md`).
//!
//! Deleted records keep their space until their segment is deleted, or its other records are copied. The copy needs a sealed segment, so the
//! leader rolls the write segment for it. While space is short, retention deletes single batches too.
//!
//! A small rest is copied whatever that frees, so that the records of an emptied topic leave the disk.

use super::retention::RetentionTime;
use crate::space::DiskSpace;
use laminarmq::{EntryInfo, Log, LogEnv, ReadError, SegmentInfo, SegmentRewrite, poll_ready};
use laminarmq_replica::{FLAG_ROLL, LogIndex, TrimTo};
use laminarmq_types::limits::{FULL_ROLL_BYTES_MIN, SHORT_DELETED_BYTES_MIN};
use laminarmq_types::retention::Retention;
use std::ops::Range;

/// An upper bound of the size of an entry in an index file, in bytes.
const INDEX_ENTRY_BYTES: u64 = 64;

/// A trim that leaves at most this many bytes of the write segment seals it.
const SMALL_REST_BYTES: u64 = 1 << 20;
/// The rest of a sealed segment is copied up to this size. It includes the batches that were in flight during the trim.
const COPIED_REST_BYTES: u64 = 4 * SMALL_REST_BYTES;

/// How much the space of deleted records is worth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scarcity {
    Plenty,
    /// The disk of this node is nearly full, or that of another one is full.
    Short,
}

impl Scarcity {
    pub fn of(space: &dyn DiskSpace) -> Self {
        if space.is_nearly_full() || space.has_full_nodes() {
            Self::Short
        } else {
            Self::Plenty
        }
    }

    /// A segment from before `retention.bytes` was lowered is treated as on a full disk. It would keep its partition far above that limit.
    #[must_use]
    pub fn for_segment(self, segment: &SegmentInfo, rules: &Retention) -> Self {
        match rules.fitted_segment_bytes {
            Some(fitted) if segment.store_bytes / 2 > fitted => Self::Short,
            _ => self,
        }
    }

    /// Whether `deleted` bytes of a segment are worth a copy of the rest. The ratios bound the bytes that are written for each one that is freed.
    pub fn is_worth_a_copy(self, deleted: u64, segment: &SegmentInfo) -> bool {
        let kept = segment.store_bytes.saturating_sub(deleted);
        match self {
            Self::Plenty => deleted >= (1 << 20) && deleted / 3 >= kept,
            Self::Short => deleted >= SHORT_DELETED_BYTES_MIN && deleted >= kept / 8,
        }
    }

    /// The space in bytes for a copy of a segment from the entry `start` on. `None`: it would not free enough.
    pub fn room_for_copy<E: LogEnv>(
        self,
        segment: &SegmentRewrite<E>,
        start: u64,
    ) -> Result<Option<u64>, ReadError> {
        let info = segment.info();
        let deleted = segment.bytes_before(start)?;
        let kept = info.store_bytes - deleted;
        let index_bytes = (info.end_index.saturating_sub(start)).saturating_mul(INDEX_ENTRY_BYTES);
        // The placeholders of an earlier copy have no timestamps.
        let is_due = self.is_worth_a_copy(deleted, info)
            || (self == Self::Plenty
                && kept <= COPIED_REST_BYTES
                && segment.max_timestamp_before(start)? > Some(0));
        Ok(is_due.then_some(kept + index_bytes.min(kept)))
    }
}

/// An entry that cannot be read frees nothing, and the scrubbing reports it.
fn entry<E: LogEnv>(log: &Log<E>, index: u64) -> Option<EntryInfo> {
    poll_ready(log.entry(index)).ok()
}

/// The size of the entries before `index` in their segment.
pub(super) fn bytes_before<E: LogEnv>(log: &Log<E>, index: u64, segment: &SegmentInfo) -> u64 {
    if index < segment.end_index {
        entry(log, index).map_or(0, |entry| entry.position)
    } else {
        segment.store_bytes
    }
}

/// How many of the first `deleted` bytes of a tiered log return to a full disk. The rest of their last segment must be worth a copy,
/// or so small that it follows them into the tier. `unstable` is the first entry of the oldest open transaction, which prevents both.
pub(super) fn freed_bytes<E: LogEnv>(
    log: &Log<E>,
    deleted: u64,
    unstable: Option<LogIndex>,
) -> u64 {
    let mut rest = deleted;
    for segment in log.segments() {
        if segment.is_write || rest < segment.store_bytes {
            let is_stable = unstable.is_none_or(|index| index.get() >= segment.end_index);
            let has_small_rest = segment.store_bytes > FULL_ROLL_BYTES_MIN
                && segment.store_bytes < rest + SHORT_DELETED_BYTES_MIN;
            let is_freed =
                is_stable && (has_small_rest || Scarcity::Short.is_worth_a_copy(rest, &segment));
            return if is_freed { deleted } else { deleted - rest };
        }
        rest -= segment.store_bytes;
    }
    deleted
}

/// A segment of which a trim would delete entries.
#[derive(Debug, Clone, Copy)]
pub struct TrimmedSegment {
    pub info: SegmentInfo,
    /// All of the store if no entry is left.
    pub deleted_bytes: u64,
    /// Whether it ends after the first record of an open transaction. Its rest is not copied until that has ended.
    pub is_unstable: bool,
}

/// Receives the segments of which a trim would delete entries.
pub type TrimPreviewReply =
    Box<dyn FnOnce(Result<Vec<TrimmedSegment>, laminarmq_types::ShardError>) + Send>;

/// The segments with entries before `first`. `unstable` is the first entry of the oldest open transaction.
pub(super) fn trimmed_segments<E: LogEnv>(
    log: &Log<E>,
    first: LogIndex,
    unstable: Option<LogIndex>,
) -> Vec<TrimmedSegment> {
    let affected = log
        .segments()
        .take_while(|segment| segment.base_index < first.get());
    let describe = |info: SegmentInfo| TrimmedSegment {
        is_unstable: unstable.is_some_and(|index| index.get() < info.end_index),
        deleted_bytes: bytes_before(log, first.get(), &info),
        info,
    };
    affected.map(describe).collect()
}

/// Whether a log that starts at `first` keeps only a small rest of its write segment.
pub(super) fn leaves_small_rest<E: LogEnv>(log: &Log<E>, first: LogIndex) -> bool {
    log.segments().last().is_some_and(|write| {
        first.get() > write.base_index
            && write.store_bytes - bytes_before(log, first.get(), &write) <= SMALL_REST_BYTES
    })
}

/// Whether the log starts far enough inside its write segment.
pub(super) fn needs_roll<E: LogEnv>(log: &Log<E>, scarcity: Scarcity) -> bool {
    let start = log.start_index();
    log.segments().next().is_some_and(|first| {
        first.is_write
            && start > first.base_index
            && scarcity.is_worth_a_copy(bytes_before(log, start, &first), &first)
    })
}

/// Whether the log is one segment that a snapshot has begun. The other replicas have not rolled there, so their write segments may have
/// deleted records that this one never had.
pub(super) fn begins_without_roll<E: LogEnv>(log: &Log<E>) -> bool {
    log.segments().next().is_some_and(|first| {
        first.is_write
            && first.base_index > 1
            && entry(log, first.base_index).is_some_and(|entry| entry.flags & FLAG_ROLL == 0)
    })
}

/// While space is short: the trim inside the first segment that the limits of retention allow. `end` follows the last committed entry.
pub(super) fn trim_inside<E: LogEnv>(
    log: &Log<E>,
    end: LogIndex,
    time: &RetentionTime,
    rules: &Retention,
) -> Option<TrimTo> {
    let first = log.segments().next()?;
    let total: u64 = log.segments().map(|segment| segment.store_bytes).sum();
    let excess = rules.bytes.map_or(0, |max| total.saturating_sub(max));
    let oldest_ms = (rules.age_ms).map_or(0, |age| time.now_ms.saturating_sub_unsigned(age));
    let entries = log.start_index()..first.end_index.min(end.get());
    if excess == 0 && !(0..oldest_ms).contains(&entry(log, entries.start)?.max_timestamp.max(0)) {
        return None;
    }
    // Both values of an entry only rise within a segment. Entries before the first timestamp expire with the one that has it.
    let too_old = end_of(log, entries.clone(), |entry| {
        entry.max_timestamp < oldest_ms
    });
    let is_dated = too_old > entries.start && entry(log, too_old - 1)?.max_timestamp >= 0;
    let fitting = end_of(log, entries.clone(), |entry| entry.position <= excess);
    let kept = (fitting.saturating_sub(1)).max(if is_dated { too_old } else { 0 });
    let gain = bytes_before(log, kept.max(entries.start), &first).saturating_sub(bytes_before(
        log,
        entries.start,
        &first,
    ));
    let is_due = Scarcity::Short.is_worth_a_copy(gain, &first);
    is_due.then_some(TrimTo::Index(LogIndex(kept)))
}

/// The first of these entries for which `holds` is false. It must be true only up to some entry.
fn end_of<E: LogEnv>(
    log: &Log<E>,
    mut entries: Range<u64>,
    holds: impl Fn(&EntryInfo) -> bool,
) -> u64 {
    while !entries.is_empty() {
        let middle = entries.start.midpoint(entries.end);
        if entry(log, middle).is_some_and(|entry| holds(&entry)) {
            entries.start = middle + 1;
        } else {
            entries.end = middle;
        }
    }
    entries.start
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq::{Append, LogOptions, MemEnv};
    use std::time::Duration;

    const ENTRY_BYTES: u64 = 100_000;

    fn log(timestamps: &[i64]) -> Log<MemEnv> {
        let mut log = poll_ready(Log::open_with(MemEnv::new(), LogOptions::default())).unwrap();
        for &timestamp in timestamps {
            let value = vec![0; usize::try_from(ENTRY_BYTES).unwrap()];
            let record = Append {
                timestamp,
                value: &[&value],
                ..Append::default()
            };
            poll_ready(log.append(record)).unwrap();
        }
        log
    }

    fn first_kept(timestamps: &[i64], age_ms: Option<u64>, bytes: Option<u64>) -> Option<u64> {
        let time = RetentionTime {
            now_ms: 1000,
            latest_ms: 1000,
            steady: Duration::ZERO,
        };
        let rules = Retention {
            age_ms,
            bytes,
            ..Retention::default()
        };
        // The last entry is not committed.
        let end = LogIndex(timestamps.len() as u64 - 1);
        trim_inside(&log(timestamps), end, &time, &rules).map(|trim| match trim {
            TrimTo::Index(first) => first.get(),
            other => panic!("{other:?}"),
        })
    }

    #[test]
    fn only_expired_entries_are_trimmed_inside_a_segment() {
        assert_eq!(first_kept(&[1, 2, 900, 3, 4], Some(500), None), Some(2));
        assert_eq!(first_kept(&[-1, 2, 3, 4], Some(500), None), Some(3));
        assert_eq!(first_kept(&[-1, -1, 900, 900], Some(500), None), None);
        assert_eq!(first_kept(&[1, 2, 3, 4], None, None), None);
    }

    #[test]
    fn at_least_the_retained_size_is_left() {
        let kept = |bytes| first_kept(&[0; 6], None, Some(bytes));
        assert_eq!(kept(3 * ENTRY_BYTES), Some(3));
        assert_eq!(kept(3 * ENTRY_BYTES + 1000), Some(2));
        assert_eq!(kept(6 * ENTRY_BYTES), None);
    }

    #[test]
    fn deleted_bytes_that_are_not_worth_a_copy_free_nothing() {
        let mut log = log(&[0; 2]);
        let sealed = log.write_segment_bytes();
        assert_eq!(freed_bytes(&log, 1000, None), 0);
        assert_eq!(freed_bytes(&log, ENTRY_BYTES, None), ENTRY_BYTES);
        assert_eq!(freed_bytes(&log, ENTRY_BYTES, Some(LogIndex(1))), 0);
        poll_ready(log.roll()).unwrap();
        poll_ready(log.append(Append::default())).unwrap();
        let all = sealed + log.write_segment_bytes();
        assert_eq!(freed_bytes(&log, all, None), sealed);
    }

    #[test]
    fn only_a_segment_of_a_snapshot_begins_without_a_roll() {
        let mut log = log(&[0; 4]);
        for (base, flags, is_own) in [(10, 0, true), (20, FLAG_ROLL, false)] {
            poll_ready(log.reset(base)).unwrap();
            let record = Append {
                flags,
                ..Append::default()
            };
            poll_ready(log.append(record)).unwrap();
            assert_eq!(begins_without_roll(&log), is_own);
        }
    }

    #[test]
    fn write_segment_is_rolled_sooner_while_space_is_short() {
        let mut log = log(&[0; 16]);
        let mut rolls = |start| {
            poll_ready(log.truncate_prefix(start)).unwrap();
            [Scarcity::Short, Scarcity::Plenty].map(|scarcity| needs_roll(&log, scarcity))
        };
        assert_eq!(rolls(1), [false, false]);
        assert_eq!(rolls(2), [true, false]);
        assert_eq!(rolls(13), [true, true]);
    }
}
