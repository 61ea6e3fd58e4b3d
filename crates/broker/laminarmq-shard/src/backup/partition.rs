//! Reads entries for a backup, and keeps those that no restore point has yet.

use crate::ShardTypeConfig;
use crate::partition::{Partition, Waiting, next};
use crate::space::Level;
use laminarmq::{ReadPlan, SegmentInfo, SegmentRewrite};
use laminarmq_replica::{LogIndex, Tier, Token, TrimProposed, TrimTo};
use laminarmq_types::ShardError;
use laminarmq_types::backup::{Bounds, Export, Exported};
use laminarmq_types::limits::{EXPORT_BYTES_MAX, EXPORT_ENTRIES_MAX, HELD_TRIMS_MAX};
use std::sync::Arc;

impl<O: ShardTypeConfig> Partition<O> {
    pub(crate) fn bounds(&self) -> Option<(Bounds, Option<Arc<Tier>>)> {
        let range = self.replica.committed_range()?;
        let tier = self.replica.committed_tier().ok()?;
        let compacted = self.replica.log().segments().filter(|it| it.is_compacted);
        let mut bounds = Bounds {
            start: range.start,
            end: range.end,
            compacted_end: LogIndex(compacted.last().map_or(0, |it| it.end_index)),
            bytes: self.bytes(),
            tier_checkpoint: LogIndex(0),
        };
        if let Some(tier) = &tier {
            bounds.start = tier.rest;
            bounds.bytes = bounds
                .bytes
                .saturating_sub(self.bytes_before(tier.rest.index));
            bounds.tier_checkpoint = tier.checkpoint;
        }
        Some((bounds, tier.map(|committed| committed.tier)))
    }

    pub(crate) fn export(
        &mut self,
        export: &Export,
    ) -> Result<Exported<ReadPlan<O::Env>>, ShardError> {
        let first = export.entries.start;
        let end = export
            .entries
            .end
            .min(LogIndex(first.get().saturating_add(EXPORT_ENTRIES_MAX)));
        let planned = self.replica.plan_export(first..end, EXPORT_BYTES_MAX)?;
        let (prev_term, entries) = planned.ok_or_else(|| {
            ShardError::Unsuitable("its records were deleted meanwhile".to_owned())
        })?;
        self.hold.is_copying_base =
            export.is_for_base && entries.range().end < export.entries.end.get();
        Ok(Exported {
            entries,
            prev_term,
            rewrites: self.hold.rewrites,
        })
    }

    /// Returns whether it has proposed a trim that was held.
    pub(crate) fn set_hold(&mut self, first: Option<LogIndex>, token: &mut Token) -> bool {
        self.hold.first = first;
        self.hold.is_copying_base = false;
        let allowed = self
            .hold
            .trims
            .extract_if(.., |trim| first.is_none_or(|first| *trim <= first));
        let Some(trim) = allowed.last() else {
            return false;
        };
        let this = next(token);
        // After an error, the trim of the next checkpoint takes its place.
        if let Ok(TrimProposed::Queued) = self.replica.propose_trim(TrimTo::Index(trim), this) {
            self.waiting.insert(this, Waiting::Answered);
        }
        true
    }

    /// A backup never keeps a disk full.
    pub(crate) fn first_held(&self) -> Option<LogIndex> {
        self.hold
            .first
            .filter(|_| self.space.level() == Level::Open && !self.space.has_full_nodes())
    }

    /// Returns whether this is the trim of a state machine, and happens after a later restore point.
    pub(crate) fn holds_trim(&mut self, to: TrimTo) -> bool {
        let (TrimTo::Index(first), Some(held)) = (to, self.first_held()) else {
            return false;
        };
        let waits = self.replica.has_state_machine() && first > held;
        if waits {
            self.hold.trims.truncate(HELD_TRIMS_MAX - 1);
            self.hold.trims.push(first);
        }
        waits
    }

    pub(crate) fn limit_retention(&self, to: TrimTo, segments: &[SegmentInfo]) -> Option<TrimTo> {
        let Some(held) = self.first_held() else {
            return Some(to);
        };
        let (first, _) = self.replica.start_after(to).ok()?;
        if first < held {
            return Some(to);
        }
        if first == held {
            // An offset may be inside the held batch.
            return Some(TrimTo::Index(held));
        }
        let kept = segments.iter().rfind(|it| it.base_index <= held.get())?;
        Some(TrimTo::Index(LogIndex(kept.base_index)))
    }

    pub(crate) fn is_compaction_paused(&self) -> bool {
        self.hold.is_copying_base && self.first_held().is_some()
    }

    /// The segments that may be compacted.
    pub(crate) fn offer_segments(&mut self) -> Vec<SegmentRewrite<O::Env>> {
        if self.is_compaction_paused() {
            return Vec::new();
        }
        let end = |segment: &SegmentRewrite<O::Env>| LogIndex(segment.info().end_index);
        let mut segments = self.replica.compactable();
        if let Some(held) = self.first_held() {
            segments.retain(|it| end(it) <= held);
        }
        self.hold.offered_end = segments
            .iter()
            .map(end)
            .fold(self.hold.offered_end, Ord::max);
        segments
    }
}
