//! Proposes the changes of the [tier](crate::tiering), and evicts the local records that it has.

use std::sync::Arc;

use laminarmq::{LogEnv, ReadError, poll_ready};

use crate::derived::newest_checkpoint;
use crate::kind::Effect;
use crate::replica::{Replica, TrimProposed};
use crate::{
    EntryKind, LogIndex, LogStart, Offset, ProposeError, Tier, TierChange, Token, TrimError, TrimTo,
};

/// The committed tier of a partition, and how its log continues it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedTier {
    /// It may be empty.
    pub tier: Arc<Tier>,
    /// The first entry that a copy of the partition needs beside the tier.
    pub rest: LogStart,
    /// A checkpoint from there on that has the tier.
    pub checkpoint: LogIndex,
}

impl<E: LogEnv> Replica<E> {
    /// The committed tier, if it has records.
    #[inline]
    pub fn tier(&self) -> Option<&Arc<Tier>> {
        let committed = self.derived.tiers.committed();
        committed.filter(|tier| tier.reaches(self.start.offset))
    }

    /// `None` unless the partition has ever had a tier.
    pub fn committed_tier(&self) -> Result<Option<CommittedTier>, ReadError> {
        let Some(tier) = self.derived.tiers.committed() else {
            return Ok(None);
        };
        let mut checkpoint = self.derived.tiers.committed_checkpoint();
        let rest = self.position_after_tier(tier.end)?;
        if checkpoint < rest.index {
            // A trim has deleted it after proposing another one.
            let later = rest.index.get()..self.visible.get() + 1;
            checkpoint = newest_checkpoint(self.log(), later)?.unwrap_or(self.visible);
        }
        Ok(Some(CommittedTier {
            tier: self.without_gap(tier),
            rest,
            checkpoint,
        }))
    }

    /// Whether a lost entry may be a checkpoint with a tier that has records before the local start.
    pub fn may_lack_tier(&self) -> bool {
        let losses = &self.consensus.store().losses;
        self.start.offset > Offset(0)
            && self.tier().is_none()
            && (losses.first_with(self.derived.first_needed().get(), Effect::OnAppend)).is_some()
    }

    /// The revision of the committed tier; 0 if the partition has never had one.
    pub fn tier_revision(&self) -> u64 {
        self.derived
            .tiers
            .committed()
            .map_or(0, |tier| tier.revision)
    }

    /// A tier that the log does not continue counts as empty.
    fn without_gap(&self, tier: &Arc<Tier>) -> Arc<Tier> {
        if tier.is_empty() || tier.reaches(self.start.offset) {
            return Arc::clone(tier);
        }
        Arc::new(tier.cleared())
    }

    pub(crate) fn latest_tier(&self) -> Arc<Tier> {
        let latest = self.derived.tiers.latest();
        latest.map_or_else(Arc::default, |tier| self.without_gap(tier))
    }

    /// The position after the last local batch that begins before `end`, or before lost entries that may have later records.
    fn position_after_tier(&self, end: Offset) -> Result<LogStart, ReadError> {
        if end <= self.start.offset {
            return Ok(self.start);
        }
        let Some(last) = poll_ready(self.log().last_with_key_at_most(end.get() - 1))? else {
            return Ok(self.start);
        };
        let store = self.consensus.store();
        // Entries of which nothing is left have the key of the entry before them, and no term.
        let unknown = store
            .losses
            .run_at(last.index)
            .filter(|run| run.kind.is_none());
        let lost = store.losses.range_at(last.index);
        let index = match unknown.filter(|_| lost.is_some_and(|lost| end < lost.offsets.end)) {
            Some(run) => LogIndex(run.records.start),
            // A recovered tier may end within a gap, which begins with this entry.
            None if last.kind == EntryKind::Filler.as_u8() => LogIndex(last.index),
            None => LogIndex(last.index + 1),
        };
        if index <= self.start.index {
            return Ok(self.start);
        }
        let prev_term = store.terms().get(LogIndex(index.get() - 1));
        Ok(LogStart {
            index,
            prev_term: prev_term.expect("the log has the entry"),
            offset: end,
        })
    }

    /// As leader: proposes a change, unless the tier is not in the state that it expects. Returns whether it did. `token` is returned in
    /// the effects if the change also deletes local records.
    pub fn change_tier(&mut self, change: &TierChange, token: Token) -> Result<bool, TrimError> {
        self.may_propose(0)?;
        if !self.leads_in_full() {
            return Err(TrimError::NotAvailable);
        }
        let tier = self.latest_tier();
        // These changes depend on the local start, which a trim is about to move.
        let is_trimming = self.proposed_trim > self.applied && self.has_unapplied_entries();
        match change {
            TierChange::Extend(_) if is_trimming && tier.is_empty() => return Ok(false),
            TierChange::Truncate { .. } | TierChange::Recover(_) if is_trimming => {
                return Ok(false);
            }
            TierChange::Extend(extension) => {
                let extended = tier.extended(extension, self.start.offset);
                let Some(extended) = extended.filter(|next| next.end <= self.high_watermark) else {
                    return Ok(false);
                };
                self.propose_tier(extended)?;
            }
            &TierChange::Expire {
                generation,
                start,
                first_block,
            } if generation == tier.generation && (tier.start..=tier.end).contains(&start) => {
                let mut trimmed = tier.trimmed(start);
                trimmed.first_block = first_block.filter(|_| !trimmed.is_empty());
                self.propose_tier(trimmed)?;
                self.trim_local_log(start, token)?;
            }
            TierChange::Clear { revision } if *revision == tier.revision => {
                self.propose_tier(tier.cleared())?;
            }
            TierChange::Truncate { generation, pages } if *generation == tier.generation => {
                let Some(truncated) = tier.truncated(pages, self.start.offset) else {
                    return Ok(false);
                };
                self.propose_tier(truncated)?;
            }
            TierChange::Recover(recovery)
                if recovery.tier.revision > tier.revision && recovery.tier.is_valid() =>
            {
                self.recover_tier(recovery, token)?;
            }
            TierChange::AcceptDrop(point) if tier.dropped_from == Some(*point) => {
                self.propose_tier(Tier {
                    dropped_from: None,
                    ..Tier::clone(&tier)
                })?;
            }
            TierChange::Expire { .. }
            | TierChange::Clear { .. }
            | TierChange::Truncate { .. }
            | TierChange::Recover(_)
            | TierChange::AcceptDrop(_) => {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Also proposals that are not in the log yet.
    fn has_unapplied_entries(&self) -> bool {
        self.applied < self.last_index() || !self.queue.is_empty()
    }

    /// Proposes to use the tier of another topic, whose offsets this log continues.
    pub(crate) fn borrow_tier(&mut self, other: &Tier) -> Result<(), ProposeError> {
        let is_continued = other.reaches(self.start.offset) && other.end <= self.high_watermark;
        if !other.is_valid() || !is_continued {
            return Err(ProposeError::Unsettled);
        }
        self.propose_tier(self.latest_tier().replaced_by(&other.borrowed()))
    }

    /// Proposes to delete the records of the tier before this offset. Returns whether that is not committed yet.
    pub(crate) fn trim_tier(&mut self, start: Offset) -> Result<bool, ProposeError> {
        if self.derived.tiers.latest().is_none() {
            return Ok(false);
        }
        let tier = self.latest_tier();
        if !tier.is_empty() && start > tier.start {
            self.propose_tier(tier.trimmed(start))?;
            return Ok(true);
        }
        Ok(self.tier().is_some_and(|committed| start > committed.start))
    }

    pub(crate) fn propose_tier(&mut self, mut tier: Tier) -> Result<(), ProposeError> {
        tier.revision += 1;
        tier.term = self.leader_epoch();
        self.propose_same_revision(tier)
    }

    pub(crate) fn propose_same_revision(&mut self, tier: Tier) -> Result<(), ProposeError> {
        assert!(tier.is_valid(), "a change keeps the invariants: {tier:?}");
        if !self.propose_checkpoint() {
            return Err(ProposeError::HandingOver);
        }
        self.derived.tiers.propose(tier);
        Ok(())
    }

    pub(crate) fn trim_local_log(&mut self, offset: Offset, token: Token) -> Result<(), TrimError> {
        if offset > self.start.offset {
            self.propose_trim_entry(self.resolve_visible(TrimTo::Offset(offset))?, token)?;
        }
        Ok(())
    }

    /// The offset before which records may be evicted. A restore point has had the tier up to `secured_end`. `None`: the partition has
    /// no tier, or that is being cleared.
    fn evictable_end(&self, secured_end: Offset) -> Option<Offset> {
        let is_current = |tier: &&Arc<Tier>| self.latest_tier().generation == tier.generation;
        let tier = self.tier().filter(is_current)?;
        Some(tier.secured_end.max(secured_end).min(tier.end))
    }

    /// The first entry that must stay in the local log, if a restore point has had the tier up to `secured_end`. `None`: all must.
    pub fn eviction_limit(&self, secured_end: Offset) -> Result<Option<LogIndex>, TrimError> {
        let Some(end) = self.evictable_end(secured_end) else {
            return Ok(None);
        };
        let first = self.resolve_visible(TrimTo::Offset(end))?.first;
        let first = self
            .end_of_spent_segment()?
            .map_or(first, |end| end.max(first));
        // A tier has only batches, and share groups read their timetables from the log.
        let ledgers = self.ledgers().values();
        let oldest =
            ledgers.filter_map(|ledger| ledger.timetables.range(self.start.index..).next());
        Ok(Some(
            oldest.map(|(index, _)| *index).fold(first, LogIndex::min),
        ))
    }

    /// The end of the first segment, if that is sealed, and its remaining entries are committed and have no records. A later
    /// segment must have a checkpoint already, or each eviction could fill the segment for the next one.
    fn end_of_spent_segment(&self) -> Result<Option<LogIndex>, TrimError> {
        let sealed = self.log().segments().next().filter(|first| !first.is_write);
        let end = sealed.map(|first| LogIndex(first.end_index));
        let limit = self.visible.min(self.derived.first_needed());
        let Some(end) = end.filter(|end| self.start.index < *end && *end <= limit) else {
            return Ok(None);
        };
        let trim = self.resolve_visible(TrimTo::Index(end))?;
        Ok((trim.offset == self.start.offset).then_some(end))
    }

    /// As leader: proposes to delete the local entries before `first`, as far as [`Self::eviction_limit`] allows. Their records stay
    /// readable. `token` is returned in the effects once that is committed.
    pub fn propose_eviction(
        &mut self,
        first: LogIndex,
        secured_end: Offset,
        token: Token,
    ) -> Result<TrimProposed, TrimError> {
        let end = self.evictable_end(secured_end);
        let Some((limit, end)) = self.eviction_limit(secured_end)?.zip(end) else {
            return Ok(TrimProposed::Already);
        };
        let mut trim = self.resolve_visible(TrimTo::Index(first.min(limit)))?;
        // If the tier ends within a gap, the entry of that gap stays, and only the offset moves on.
        if trim.offset < end && self.resolve_visible(TrimTo::Offset(end))?.first == trim.first {
            trim.offset = end;
        }
        // Each eviction adds entries, which alone must not cause the next one, unless that deletes their segment.
        if trim.offset <= self.start.offset && self.end_of_spent_segment()? != Some(trim.first) {
            return Ok(TrimProposed::Already);
        }
        self.may_propose(0)?;
        assert!(
            self.latest_tier().reaches(trim.offset),
            "only records of the tier are evicted"
        );
        self.propose_trim_entry(trim, token)?;
        Ok(TrimProposed::Queued)
    }
}
