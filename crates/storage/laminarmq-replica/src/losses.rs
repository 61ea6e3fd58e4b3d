//! The entries of a log that cannot be read.

use std::ops::Range;

use laminarmq::{Log, LogEnv, LostRecords, ReadError};

use crate::kind::Effect;
use crate::{EntryKind, LogIndex, LogPoint, Offset};

/// The offsets that are skipped after lost entries at the end of a log if nothing is known about them, so that none is used twice.
pub(crate) const UNKNOWN_OFFSETS: u64 = 1 << 30;

/// A place where a read has found corruption.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Corruption {
    /// Base index of the segment.
    pub(crate) segment: u64,
    /// The entry, if it is known.
    pub(crate) index: Option<u64>,
}

impl Corruption {
    /// Anywhere in the segment with this base index.
    #[must_use]
    pub fn in_segment(segment: u64) -> Self {
        Self {
            segment,
            index: None,
        }
    }

    /// The corruption that caused an error, if any.
    #[must_use]
    pub fn of(error: &ReadError) -> Option<Self> {
        let index = match error {
            ReadError::Damaged(damage) => Some(damage.index),
            _ => None,
        };
        error
            .damaged_segment()
            .map(|segment| Self { segment, index })
    }
}

/// Consecutive lost entries between intact ones.
#[derive(Clone, Debug)]
pub(crate) struct LostRange {
    pub(crate) entries: Range<u64>,
    /// The offsets of their records.
    pub(crate) offsets: Range<Offset>,
    /// See [`RepairRequest::anchor`](crate::RepairRequest::anchor).
    pub(crate) anchor: LogPoint,
}

/// The lost entries from the start of a log on, in order.
#[derive(Clone, Debug, Default)]
pub(crate) struct Losses {
    /// By kind, and by segment.
    runs: Vec<LostRecords>,
    /// Set once the replica has determined their offsets.
    pub(crate) ranges: Vec<LostRange>,
}

impl Losses {
    pub(crate) fn of<E: LogEnv>(log: &Log<E>) -> Self {
        let lost = log.damaged_segments().flat_map(|(_, lost)| lost);
        let mut losses = Self {
            runs: lost.cloned().collect(),
            ranges: Vec::new(),
        };
        losses.keep(log.start_index()..log.end_index());
        losses
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    pub(crate) fn runs(&self) -> &[LostRecords] {
        &self.runs
    }

    /// Forgets the entries that were deleted: all outside of `log`.
    pub(crate) fn keep(&mut self, log: Range<u64>) {
        let clip = |range: &mut Range<u64>| {
            *range = range.start.max(log.start)..range.end.min(log.end);
            !range.is_empty()
        };
        self.runs.retain_mut(|it| clip(&mut it.records));
        self.ranges.retain_mut(|it| clip(&mut it.entries));
    }

    /// The first run that ends after `index`.
    pub(crate) fn run_from(&self, index: u64) -> Option<&LostRecords> {
        let at = self.runs.partition_point(|it| it.records.end <= index);
        self.runs.get(at)
    }

    pub(crate) fn run_at(&self, index: u64) -> Option<&LostRecords> {
        self.run_from(index).filter(|it| it.records.start <= index)
    }

    /// The first range that ends after `index`.
    pub(crate) fn range_from(&self, index: u64) -> Option<&LostRange> {
        let at = self.ranges.partition_point(|it| it.entries.end <= index);
        self.ranges.get(at)
    }

    pub(crate) fn range_at(&self, index: u64) -> Option<&LostRange> {
        self.range_from(index)
            .filter(|it| it.entries.start <= index)
    }

    /// Whether even the term of this entry is lost.
    pub(crate) fn is_unknown(&self, index: LogIndex) -> bool {
        self.run_at(index.get()).is_some_and(|it| it.kind.is_none())
    }

    /// The indexes of the ranges.
    pub(crate) fn joined(&self) -> Vec<Range<u64>> {
        let mut joined: Vec<Range<u64>> = Vec::new();
        for LostRecords { records, .. } in &self.runs {
            match joined.last_mut() {
                Some(last) if last.end == records.start => last.end = records.end,
                _ => joined.push(records.clone()),
            }
        }
        joined
    }

    /// The indexes among `indexes` that are not lost.
    pub(crate) fn intact(
        &self,
        indexes: Range<u64>,
    ) -> impl DoubleEndedIterator<Item = u64> + use<> {
        let mut parts = Vec::new();
        let mut from = indexes.start;
        for run in &self.runs {
            parts.push(from..run.records.start.min(indexes.end));
            from = from.max(run.records.end);
        }
        parts.push(from..indexes.end);
        parts.into_iter().flatten()
    }

    /// The first lost entry from `from` on that has this effect, or may have it.
    pub(crate) fn first_with(&self, from: u64, effect: Effect) -> Option<LogIndex> {
        let matters = |kind: EntryKind| kind.treatment().effect == effect;
        let is_wanted = |run: &&LostRecords| {
            run.records.end > from && run.kind.and_then(EntryKind::from_u8).is_none_or(matters)
        };
        let run = self.runs.iter().find(is_wanted)?;
        Some(LogIndex(run.records.start.max(from)))
    }
}
