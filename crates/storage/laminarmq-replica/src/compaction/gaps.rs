//! Decides which entries of a segment may become fillers once they have no records.
//!
//! Fillers have no offsets, so the next batch must state where offsets continue, before any entry whose offset matters. The last
//! batch of a segment therefore stays, and so does the last one before a new term, a trim or a membership change. That also
//! moves consumers to the end of the segment.

use std::ops::Range;

use laminarmq::{LogEnv, ReadError, RecordRef, SegmentRewrite};

use crate::kind::Compaction;
use crate::{EntryKind, FLAG_MARKER, FLAG_PRODUCER, FLAG_ROLL, LogIndex};

/// The entries of one segment that may become fillers.
#[derive(Debug)]
pub(super) struct Removable {
    /// In order. Each ends at a batch.
    ranges: Vec<Range<u64>>,
    checkpoint: u64,
    /// The first entry. Later ones that rolled the log began segments that were merged into this one.
    base: u64,
}

impl Removable {
    pub(super) fn of<E: LogEnv>(
        segment: &SegmentRewrite<E>,
        checkpoint: LogIndex,
    ) -> Result<Self, ReadError> {
        let checkpoint = checkpoint.get();
        let mut ranges: Vec<Range<u64>> = Vec::new();
        let base = segment.info().base_index;
        let mut start = base;
        segment.visit_entries(|entry| match Compaction::of_stored(entry.kind) {
            Compaction::RemovesRecords => {
                ranges.pop_if(|range| range.start == start);
                ranges.push(start..entry.index);
            }
            Compaction::HasRemoved => {}
            Compaction::RemovesBeforeCheckpoint | Compaction::RemovesAllBeforeCheckpoint
                if entry.index < checkpoint => {}
            Compaction::RemovesBeforeCheckpoint
            | Compaction::RemovesAllBeforeCheckpoint
            | Compaction::Keeps => start = entry.index + 1,
        })?;
        Ok(Self {
            ranges,
            checkpoint,
            base,
        })
    }

    pub(super) fn contains(&self, record: &RecordRef<'_>) -> bool {
        let has_producer_state = record.flags & (FLAG_PRODUCER | FLAG_MARKER) != 0
            || !EntryKind::stored_has_offsets(record.kind);
        let is_needed = has_producer_state && record.index >= self.checkpoint;
        let at = self
            .ranges
            .partition_point(|range| range.end <= record.index);
        let precedes_batch = self
            .ranges
            .get(at)
            .is_some_and(|range| range.contains(&record.index));
        let rolls = record.flags & FLAG_ROLL != 0 && record.index == self.base;
        let needs_batch =
            Compaction::of_stored(record.kind) != Compaction::RemovesAllBeforeCheckpoint;
        (precedes_batch || !needs_batch) && !is_needed && !rolls
    }
}
