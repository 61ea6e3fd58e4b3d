//! Discards lost records of which no replica has a copy, at the request of an operator.
//!
//! The leader replaces the lost entries with fillers and batches without records, as compaction would. Consumers then skip their
//! offsets. [Lost markers](crate::transactions::lost_markers) are replaced with markers. The other replicas, which have lost them too, copy these.

use std::ops::Range;

use bytes::Bytes;
use laminarmq::{LogEnv, poll_ready};
use laminarmq_kafka::batch::{BatchHeader, HEAD_BYTES, Outcome, set_base_offset_and_epoch};

use crate::config::REPAIR_ENTRIES_MAX;
use crate::kind::Discard;
use crate::losses::LostRange;
use crate::payload_queue::Waiting;
use crate::replica::Replica;
use crate::transactions::lost_markers::{LostMarker, unnumbered_ending};
use crate::{
    DiscardError, EntryKind, FLAG_ABORT, FLAG_MARKER, LogIndex, Offset, OpenTransaction, Payload,
    PeerEntry, StoredEntry, Term,
};

impl<E: LogEnv> Replica<E> {
    /// As leader: starts to discard the lost records of one segment, if all of [`Damage::lost`](crate::Damage::lost) are among the
    /// `listed` offsets. Call [`Replica::advance`] next, and repeat this until the log is whole.
    pub fn discard_lost(&mut self, listed: &[Range<Offset>]) -> Result<(), DiscardError> {
        let Some(damage) = self.damage() else {
            return Ok(());
        };
        let losses = &self.consensus.store().losses;
        let mut kinds = losses
            .runs()
            .iter()
            .filter_map(|it| EntryKind::from_u8(it.kind?));
        let has_changes = kinds.any(|kind| kind.treatment().discard == Discard::IfOnlyMember)
            || losses.run_at(self.members.index.get()).is_some();
        if self.config.state_machine || (has_changes && !self.is_only_member()) {
            return Err(DiscardError::NotRecords);
        }
        if !self.is_leader() {
            return Err(DiscardError::NotLeader);
        }
        let is_listed = |range: &Range<Offset>| {
            range.is_empty()
                || listed
                    .iter()
                    .any(|all| all.start <= range.start && range.end <= all.end)
        };
        if !damage.lost.iter().all(is_listed) {
            return Err(DiscardError::Changed);
        }
        if !damage.has_no_copy {
            return Err(DiscardError::MayHaveCopy);
        }
        let ambiguous: Vec<_> = self.ambiguous_transactions().copied().collect();
        if !ambiguous.is_empty() {
            // Only the lost entries show that they are ambiguous, so these stay until the aborts are committed.
            return ambiguous.iter().try_for_each(|it| self.abort_ambiguous(it));
        }
        if let Some(abort) = self.lost_aborts().find(|it| !it.has_replacement) {
            return Err(DiscardError::CannotAbort(abort.offsets.end));
        }
        let lost_end = damage.lost.iter().map(|lost| lost.end).max();
        if let Some(end) = lost_end.filter(|_| self.is_tiered())
            && !self.has_committed_loss(end)
        {
            return self.propose_loss(end).map_err(DiscardError::CannotStore);
        }
        if let Some(repair) = &mut self.damage.repair {
            repair.discard_lost();
        }
        Ok(())
    }

    fn abort_ambiguous(&mut self, open: &OpenTransaction) -> Result<(), DiscardError> {
        let ending = unnumbered_ending(open, Outcome::Abort);
        if self.transaction_of(ending.producer_id).is_some() {
            let proposed = self.consensus.propose(EntryKind::Data);
            let index = proposed.map_err(|_| DiscardError::NotLeader)?;
            self.enqueue(index, 1, None, Waiting::Marker(Box::new(ending)));
            self.derived.transactions.propose(ending.producer_id, None);
        }
        Ok(())
    }

    /// The replacements for the first of these lost entries. `None` if the log cannot be read.
    pub(super) fn replacements(
        &self,
        lost: &LostRange,
        entries: Range<u64>,
    ) -> Option<Vec<StoredEntry>> {
        entries
            .take(REPAIR_ENTRIES_MAX)
            .map(|index| self.replacement(lost, index))
            .collect()
    }

    /// The first offset of the replacement of an entry. Of the entries whose offsets are unknown, the last one gets all that the
    /// markers leave.
    fn replaced_offset(&self, lost: &LostRange, index: u64) -> Option<u64> {
        if index == lost.entries.end {
            return Some(lost.offsets.end.get());
        }
        let stored = poll_ready(self.log().entry(index)).ok()?.key;
        let marker = self.damage.markers.up_to(index);
        let least = marker.map_or(0, |it| it.offset.get() + u64::from(it.index < index));
        Some(stored.max(least).max(lost.offsets.start.get()))
    }

    fn replacement(&self, lost: &LostRange, index: u64) -> Option<StoredEntry> {
        let term = self.consensus.store().terms().get(LogIndex(index))?;
        if let Some(marker) = self
            .damage
            .markers
            .up_to(index)
            .filter(|it| it.index == index)
        {
            return replaced_marker(marker, term);
        }
        let from = self.replaced_offset(lost, index)?;
        let to = self.replaced_offset(lost, index + 1)?;
        // A batch has at most 2^31 offsets. More than that were in several entries, which are fillers now.
        let base = from.max(to.saturating_sub(1 << 31));
        let (kind, payload) = if base < to {
            let delta = i32::try_from(to - base - 1).ok()?;
            let batch =
                BatchHeader::empty_batch(i64::try_from(base).ok()?, delta, term.leader_epoch());
            (EntryKind::Data, Bytes::copy_from_slice(&batch))
        } else {
            (EntryKind::Filler, Bytes::new())
        };
        Some(StoredEntry {
            base_offset: Offset(base),
            entry: PeerEntry {
                index: LogIndex(index),
                term,
                kind,
                flags: 0,
                payload: Payload::whole(payload),
            },
        })
    }
}

fn replaced_marker(marker: &LostMarker, term: Term) -> Option<StoredEntry> {
    // It says nothing about other transactions, so no search for aborts stops at it.
    let mut batch = marker
        .ending
        .marker(marker.first_offset, Offset(0))
        .to_vec();
    let offset = i64::try_from(marker.offset.get()).ok()?;
    set_base_offset_and_epoch(
        batch.first_chunk_mut::<HEAD_BYTES>()?,
        offset,
        term.leader_epoch(),
    );
    let flags = match marker.ending.outcome {
        Outcome::Abort => FLAG_MARKER | FLAG_ABORT,
        Outcome::Commit => FLAG_MARKER,
    };
    Some(StoredEntry {
        base_offset: marker.offset,
        entry: PeerEntry {
            index: LogIndex(marker.index),
            term,
            kind: EntryKind::Data,
            flags,
            payload: Payload::whole(batch.into()),
        },
    })
}
