//! Discards lost records of which no replica has a copy, at the request of an operator.
//!
//! The leader replaces the lost entries with fillers and batches without records, as compaction would. Consumers then skip their
//! offsets. The other replicas, which have lost them too, copy these.

use std::ops::Range;

use bytes::Bytes;
use laminarmq::{LogEnv, poll_ready};
use laminarmq_kafka::batch::BatchHeader;

use crate::config::REPAIR_ENTRIES_MAX;
use crate::losses::LostRange;
use crate::replica::Replica;
use crate::{DiscardError, EntryKind, LogIndex, Offset, Payload, PeerEntry, StoredEntry};

impl<E: LogEnv> Replica<E> {
    /// As leader: starts to discard the lost records of one segment, if all of [`Damage::lost`](crate::Damage::lost) are among the
    /// `listed` offsets. Call [`Replica::advance`] next, and repeat this until the log is whole.
    pub fn discard_lost(&mut self, listed: &[Range<Offset>]) -> Result<(), DiscardError> {
        let Some(damage) = self.damage() else {
            return Ok(());
        };
        let losses = &self.consensus.store().losses;
        let is_change = |kind| kind == Some(EntryKind::Membership.as_u8());
        let has_changes = losses.runs().iter().any(|it| is_change(it.kind))
            || losses.run_at(self.members.index.get()).is_some();
        if self.config.state_machine || (has_changes && !self.is_only_member()) {
            return Err(DiscardError::NotRecords);
        }
        if !self.is_leader() {
            return Err(DiscardError::NotLeader);
        }
        let is_listed = |it: &Range<Offset>| {
            it.is_empty()
                || listed
                    .iter()
                    .any(|all| all.start <= it.start && it.end <= all.end)
        };
        if !damage.lost.iter().all(is_listed) {
            return Err(DiscardError::Changed);
        }
        let repair = self.damage.repair.as_mut().filter(|it| it.has_no_copy);
        repair.ok_or(DiscardError::MayHaveCopy)?.discard_lost();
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

    fn replacement(&self, lost: &LostRange, index: u64) -> Option<StoredEntry> {
        let stored = |index| poll_ready(self.log().entry(index)).ok();
        let key = |index| match index < lost.entries.end {
            true => Some(Offset(stored(index)?.key).max(lost.offsets.start)),
            false => Some(lost.offsets.end),
        };
        let (from, to) = (key(index)?.get(), key(index + 1)?.get());
        let term = self.consensus.store().terms().get(LogIndex(index))?;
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
