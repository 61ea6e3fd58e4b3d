//! Keeps the records of a [tier](crate::tier) when the log continues without some of its own.
//!
//! The log then has a gap, or batches without records, where a restore point may have the records in its tier. So it first stores
//! [`Tier::loss_end`]. If it has lost its end, it also skips offsets, so that no new record gets one that such a tier has.

use laminarmq::{LogEnv, ReadError, poll_ready};

use crate::config::Flush;
use crate::import::ImportedBatch;
use crate::payload_queue::Waiting;
use crate::replica::Replica;
use crate::replica::log_facts::LogFacts;
use crate::{EntryKind, FinalEntry, Offset, Payload, ProposeError, Tier, Token, TrimError};

/// Returns the offset of the next record after a loss. It gets the end of the log, and the time in milliseconds since 1970.
pub type OffsetAfterLoss = fn(Offset, i64) -> Offset;

impl<E: LogEnv> Replica<E> {
    /// The [`Tier::loss_end`] of a tiered topic, even if it is not committed yet.
    #[inline]
    pub fn loss_end(&self) -> Offset {
        let tier = self.derived.tiers.latest();
        let tier = tier.filter(|_| self.config.is_tiered);
        tier.map_or(Offset(0), |tier| tier.loss_end)
    }

    /// The offset from which consumers read the local log. The tier has their earlier records.
    #[inline]
    pub fn first_local_read(&self) -> Offset {
        let replaced_end = self.tier().map(|tier| tier.end.min(tier.loss_end));
        replaced_end.unwrap_or_default().max(self.start.offset)
    }

    /// Proposes to store a loss before this offset, unless one is stored already. Returns whether that is committed.
    pub(super) fn store_loss(&mut self, end: Offset) -> Result<bool, ProposeError> {
        if self.loss_end() < end {
            self.may_propose(0)?;
            let loss_end = end.max(self.end_offset);
            self.propose_same_revision(self.latest_tier().with_loss(loss_end))?;
        }
        let committed = self.derived.tiers.committed();
        Ok(committed.is_some_and(|tier| tier.loss_end >= end))
    }

    /// Call it after each message, before any proposal. A leader that a majority in doubt has just elected then skips offsets.
    #[inline]
    pub fn continue_after_election(&mut self, next: OffsetAfterLoss) {
        if self.doubters.is_empty() || !self.is_leader() {
            return;
        }
        let doubters = std::mem::take(&mut self.doubters);
        let is_majority = (self.members.members).has_quorum(|id| doubters.contains(&id));
        // With `Flush::Os`, each power loss causes a doubt, but the entries up to a checkpoint with a tier are synced.
        let may_lack_tier =
            self.config.flush == Flush::Sync || self.derived.tiers.latest().is_none();
        if is_majority
            && may_lack_tier
            && self.config.is_tiered
            && let Err(error) = self.skip_offsets(next)
        {
            let group = self.config.group.get();
            tracing::warn!(group, %error, "cannot skip the offsets of lost records, so the tier will keep only its evicted records");
        }
    }

    fn skip_offsets(&mut self, next: OffsetAfterLoss) -> Result<(), ProposeError> {
        self.may_propose(0)?;
        let start = self.end_offset;
        // A mirror has the offsets of its source, from which it copies the lost records again.
        if self.is_mirror() {
            return self.store_loss(start).map(drop);
        }
        let end = next(start, self.log().env().now_ms());
        let last = ImportedBatch::gap(Offset(end.get() - 1)..end).expect("it has one offset");
        let filler = Waiting::Own(EntryKind::Filler, Payload::default());
        let entries = [
            (EntryKind::Filler, 0, filler),
            (
                EntryKind::Data,
                end.get() - start.get(),
                Waiting::Imported(Box::new(last)),
            ),
        ];
        for (kind, offsets, waiting) in entries {
            let index = self.consensus.propose(kind, self.queue.next_number())?;
            self.enqueue(index, offsets, None, waiting);
        }
        self.store_loss(end).map(drop)
    }

    /// Proposes to take the tier of a restore point, because the log has lost that revision.
    pub(super) fn recover_tier(&mut self, known: &Tier, token: Token) -> Result<(), TrimError> {
        let recovered = self.latest_tier().recovered(known, self.start.offset);
        // Local records stay until they are evicted, because the store may have lost their objects.
        let first_kept = match self.has_records_before(recovered.end)? {
            true => recovered.start,
            false => recovered.end,
        };
        self.propose_tier(recovered)?;
        self.trim_local_log(first_kept, token)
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
pub(super) fn checkpoint_of_loss(mut facts: LogFacts, end: Offset) -> Option<FinalEntry> {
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
