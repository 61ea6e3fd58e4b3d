//! Keeps the records of a [tier](crate::tiering) when the log continues without some of its own.
//!
//! The log then has a gap, or batches without records, where a restore point may have the records in its tier. So it first stores
//! [`Tier::loss_end`]. If it has lost its end, it also skips offsets, so that no new record gets one that such a tier has.
//! That needs the replicas to notice the loss. If they have not, the recovery of the tier skips them, or sets [`Tier::dropped_from`].

use laminarmq::{LogEnv, ReadError, poll_ready};

use crate::import::ImportedBatch;
use crate::payload_queue::Waiting;
use crate::replica::Replica;
use crate::replica::log_facts::LogFacts;
use crate::{
    Effects, EntryKind, FinalEntry, LogIndex, Offset, Payload, PointRef, ProposeError, Tier,
    TierRecovery, TierUse, Token, TrimError,
};

/// Returns the offset of the next record after a loss. It gets the end of the log, and the time in milliseconds since 1970.
pub type OffsetAfterLoss = fn(Offset, i64) -> Offset;

impl<E: LogEnv> Replica<E> {
    /// The [`Tier::loss_end`] of a tiered topic, even if it is not committed yet.
    #[inline]
    pub fn loss_end(&self) -> Offset {
        let tier = self.derived.tiers.latest();
        let tier = tier.filter(|_| self.is_tiered());
        tier.map_or(Offset(0), |tier| tier.loss_end)
    }

    /// The offset from which consumers read the local log. The tier has their earlier records.
    #[inline]
    pub fn first_local_read(&self) -> Offset {
        let replaced_end = self.tier().map(|tier| tier.end.min(tier.loss_end));
        replaced_end.unwrap_or_default().max(self.start.offset)
    }

    /// Whether its topic is tiered.
    pub fn is_tiered(&self) -> bool {
        self.config.tier_use != TierUse::Off
    }

    /// Whether it is a copy of a source that has added nothing since a loss. An empty log counts too, because it cannot store a loss.
    pub fn may_end_before_tier(&self) -> bool {
        self.config.tier_use == TierUse::SourceOffsets && self.end_offset <= self.loss_end()
    }

    pub(crate) fn has_committed_loss(&self, end: Offset) -> bool {
        let committed = self.derived.tiers.committed();
        committed.is_some_and(|tier| tier.loss_end >= end)
    }

    /// Proposes to store a loss before this offset, unless one is stored or proposed already.
    pub(crate) fn propose_loss(&mut self, end: Offset) -> Result<(), ProposeError> {
        if self.loss_end() >= end {
            return Ok(());
        }
        self.may_propose(0)?;
        let loss_end = end.max(self.end_offset);
        self.propose_same_revision(self.latest_tier().with_loss(loss_end))
    }

    /// The committed [`Tier::dropped_from`] of a tiered topic.
    #[inline]
    pub fn tier_dropped_from(&self) -> Option<PointRef> {
        let tier = self.derived.tiers.committed().filter(|_| self.is_tiered());
        tier?.dropped_from
    }

    /// Call it after each message, before any proposal. A leader that was just elected after a loss on a majority then stores that, and skips
    /// offsets unless it has those of a source.
    #[inline]
    pub fn continue_after_election(&mut self, next: OffsetAfterLoss) {
        if self.lossy_members.is_empty() || !self.is_leader() {
            return;
        }
        let lossy = std::mem::take(&mut self.lossy_members);
        let is_majority = self.members.members.has_quorum(|id| lossy.contains(&id));
        let end = self.proposed_end();
        let proposed = match self.config.tier_use {
            TierUse::OwnOffsets if is_majority => {
                self.skip_offsets(next(end, self.log().env().now_ms()))
            }
            TierUse::SourceOffsets if is_majority => self.propose_loss(end),
            TierUse::OwnOffsets | TierUse::SourceOffsets | TierUse::Off => Ok(()),
        };
        if let Err(error) = proposed {
            let group = self.config.group.get();
            tracing::warn!(group, %error, "cannot skip the offsets of lost records, so new ones may get those of records in the tier");
        }
    }

    /// Saves the end of the doubt once the leader has committed in its term, and has committed the loss if it has proposed one.
    #[inline]
    pub(crate) fn settle_skip(&mut self, effects: &mut Effects<E>) {
        if !self.awaits_skip || self.is_in_doubt() || !self.lossy_members.is_empty() {
            return;
        }
        let loss_end = self.loss_end();
        if self.point_at(self.visible).term == self.leader_epoch()
            && (loss_end == Offset(0) || self.has_committed_loss(loss_end))
        {
            self.awaits_skip = false;
            self.persisting.save_state_now();
            effects.more = true;
        }
    }

    /// The offset after the last batch that is in the log or proposed.
    pub(crate) fn proposed_end(&self) -> Offset {
        self.queue.last_offset().unwrap_or(self.end_offset)
    }

    fn skip_offsets(&mut self, end: Offset) -> Result<(), ProposeError> {
        self.propose_gap(end)?;
        self.propose_loss(end)
    }

    /// Proposes the entries of [`FinalEntry::gap`].
    fn propose_gap(&mut self, end: Offset) -> Result<(), ProposeError> {
        self.may_propose(0)?;
        let start = self.proposed_end();
        let last = ImportedBatch::gap(Offset(end.get() - 1)..end).expect("it has one offset");
        let filler = Waiting::Own(EntryKind::Filler, Payload::default());
        let batch = Waiting::Imported(Box::new(last));
        let skipped = end.get() - start.get();
        for (kind, offsets, waiting) in [
            (EntryKind::Filler, 0, filler),
            (EntryKind::Data, skipped, batch),
        ] {
            let index = self.consensus.propose(kind)?;
            self.enqueue(index, offsets, None, waiting);
        }
        Ok(())
    }

    /// Whether this entry may begin a gap whose batch is not committed. Another leader can then continue before that gap.
    pub(crate) fn begins_uncommitted_gap(&self, index: LogIndex) -> bool {
        self.is_tiered()
            && index >= self.visible.max(self.start.index)
            && self.kind_in_log(index) == Some(EntryKind::Filler)
    }

    /// Proposes to take the tier of a restore point, because the log has lost that revision. A log that ends before it and has no new
    /// records first skips offsets, and takes it at the next call.
    pub(crate) fn recover_tier(
        &mut self,
        recovery: &TierRecovery,
        token: Token,
    ) -> Result<(), TrimError> {
        let known = &recovery.tier;
        let first_new = self.first_offset_after(known)?;
        let next_offset = recovery.next_offset.max(known.end);
        if (self.proposed_end()..known.end).contains(&first_new) {
            return Ok(self.skip_offsets(match self.config.tier_use {
                TierUse::SourceOffsets => known.end,
                TierUse::OwnOffsets | TierUse::Off => next_offset,
            })?);
        }
        if first_new < known.end {
            tracing::error!(
                group = self.config.group.get(),
                offsets = ?(first_new..known.end),
                point = recovery.point.number,
                "new records have taken offsets of the tier after a loss, so it drops its own from there on; \
                 `laminarmq cluster health` names the partition"
            );
        }
        let recovered = self
            .latest_tier()
            .recovered(recovery, self.start.offset, first_new);
        // Local records stay until they are evicted, because the store may have lost their objects.
        let first_kept = if self.has_records_before(recovered.end)? {
            recovered.start
        } else {
            recovered.end
        };
        if self.proposed_end() < known.end {
            // Consumers that have read the dropped records would skip further new ones. A stored loss would prefer the dropped ones.
            self.propose_gap(next_offset)?;
        }
        self.propose_tier(recovered)?;
        self.trim_local_log(first_kept, token)
    }

    /// The offset from which the log may have other records than this lost tier. Without any, that is its end.
    fn first_offset_after(&self, lost: &Tier) -> Result<Offset, ReadError> {
        // A copy gets the same records at the same offsets again, also if it was promoted since.
        if self.config.tier_use == TierUse::SourceOffsets {
            return Ok(self.proposed_end());
        }
        let mirrored_end = self
            .mirror_mark()
            .map(|mark| mark.until.min(self.proposed_end()));
        let tier = self.latest_tier();
        let known_end = mirrored_end
            .unwrap_or_default()
            .max(tier.loss_end)
            .max(self.start.offset);
        match self.consensus.store().terms().up_to(lost.term) {
            // A log that has never had a tier may have begun again, with the same terms.
            (Some(_), Some(next_term)) if tier.revision > 0 => Ok(self
                .offset_after(LogIndex(next_term.get() - 1))?
                .max(known_end)),
            _ => Ok(known_end),
        }
    }

    fn has_records_before(&self, end: Offset) -> Result<bool, ReadError> {
        if end <= self.start.offset {
            return Ok(false);
        }
        let last = poll_ready(self.log().last_with_key_at_most(end.get() - 1))?;
        Ok(last.is_some_and(|last| {
            EntryKind::stored_has_offsets(last.kind) || last.key > self.start.offset.get()
        }))
    }
}

/// The checkpoint that stores the loss of a log that no replica has open. It follows a gap that ends at this offset.
/// `None`: it would hide that corrupt entries may have ended open transactions. Their discard then stores the loss.
pub(crate) fn checkpoint_of_loss(mut facts: LogFacts, end: Offset) -> Option<FinalEntry> {
    if !facts.markers.ambiguous.is_empty() {
        return None;
    }
    let tiers = &mut facts.derived.tiers;
    tiers.propose(tiers.latest().cloned().unwrap_or_default().with_loss(end));
    Some(FinalEntry {
        kind: EntryKind::Producers,
        offset: end,
        value: facts.derived.encode_checkpoint(),
    })
}
