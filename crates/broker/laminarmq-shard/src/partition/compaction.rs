//! Segments for the compaction, and their replacement.

use super::Partition;
use crate::reclaim::{TrimmedSegment, trimmed_segments};
use crate::{CompactableSegments, ShardTypeConfig};
use laminarmq::{RewrittenSegment, SyncDone};
use laminarmq_replica::{Fatal, LogIndex, Offset, TrimTo};

impl<O: ShardTypeConfig> Partition<O> {
    /// The first entry of the oldest open transaction.
    pub(crate) fn first_unstable(&self) -> Option<LogIndex> {
        let replica = &self.replica;
        Some(replica.last_stable_offset())
            .filter(|offset| *offset < replica.high_watermark())
            .and_then(|offset| replica.visible_start_after(TrimTo::Offset(offset)).ok())
            .map(|(index, _)| index)
    }

    pub(crate) fn compactable(&mut self) -> CompactableSegments<O::Env> {
        CompactableSegments {
            compacted_by_all: self.replica.compacted_by_all(),
            checkpoint: self.replica.durable_checkpoint(),
            unsynced: self.replica.sync_sealed(),
            start: LogIndex(self.replica.log().start_index()),
            is_start_final: self.replica.log().start_index() == self.replica.start_index().get(),
            aborts: self.replica.abort_search(),
            segments: self.offer_segments(),
        }
    }

    /// A replica that does not know its high watermark yet reports no segments.
    pub(crate) fn preview_trim(&self, before: Offset) -> Vec<TrimmedSegment> {
        let to = TrimTo::Offset(before.min(self.replica.high_watermark()));
        let unstable = self.first_unstable();
        let segments = |(first, _)| trimmed_segments(self.replica.log(), first, unstable);
        self.replica
            .start_after(to)
            .map(segments)
            .unwrap_or_default()
    }

    pub(crate) fn report_compaction(&mut self) {
        self.replica.report_compaction();
    }

    pub(crate) fn sealed_synced(&mut self, done: SyncDone) -> Result<(), Fatal> {
        self.replica.on_sealed_synced(done)
    }

    pub(crate) fn install_compacted(&mut self, segment: RewrittenSegment) -> Result<bool, Fatal> {
        if self.is_compaction_paused() {
            return Ok(false);
        }
        let is_installed = self.replica.install_compacted(segment)?;
        if is_installed {
            self.hold.count_rewrite();
            // Measures the log again.
            self.size = Default::default();
        }
        Ok(is_installed)
    }
}
