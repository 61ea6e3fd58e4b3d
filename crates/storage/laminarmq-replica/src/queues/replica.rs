//! What the leader needs to serve share groups: their [ledgers](crate::queues), and reads for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use laminarmq::{LogEnv, ReadPlan, poll_ready};

use crate::payload_queue::Waiting;
use crate::queues::{Ledger, Update};
use crate::replica::Replica;
use crate::{EntryKind, FetchError, LogIndex, Offset, Payload, ProposeError, TrimTo};

impl<E: LogEnv> Replica<E> {
    /// The ledgers of the share groups, as of the last entry of the log.
    pub fn ledgers(&self) -> &BTreeMap<Arc<str>, Ledger> {
        &self.derived.outcomes.table.ledgers
    }

    /// The idempotent producers with a batch in the log, unless they are evicted.
    pub fn producer_ids(&self) -> impl Iterator<Item = i64> {
        self.derived.producers.ids()
    }

    /// The first offset of the newest batch of an idempotent producer, if that batch is committed.
    pub fn committed_offset_of(&self, producer: i64) -> Option<Offset> {
        let (index, offset) = self.derived.producers.newest_place_of(producer)?;
        self.is_visible(index).then_some(offset)
    }

    /// Whether the ledgers may lack entries that a repair can bring back.
    pub fn awaits_ledgers(&self) -> bool {
        self.awaits_producers()
    }

    /// Checks that outcomes can be written. They do not wait behind uncommitted batches: the requests that wait for them bound them.
    pub fn may_propose_outcomes(&self) -> Result<(), ProposeError> {
        if !self.consensus.is_steady() {
            return Err(ProposeError::HandingOver);
        }
        self.may_propose(0)
    }

    /// Returns the entry of the update, which is committed once it [is visible](Self::is_visible) in the same leadership.
    pub fn propose_outcomes(&mut self, update: &Update) -> Result<LogIndex, ProposeError> {
        self.may_propose_outcomes()?;
        let index = self.enqueue_outcomes(update)?;
        if self.derived.checkpoint.is_due(self.config.segment_bytes) {
            self.propose_checkpoint();
        }
        Ok(index)
    }

    pub(crate) fn enqueue_outcomes(&mut self, update: &Update) -> Result<LogIndex, ProposeError> {
        let index = self.consensus.propose(EntryKind::Outcomes)?;
        let payload = Payload::whole(update.encode().into());
        self.enqueue(index, 0, None, Waiting::Own(EntryKind::Outcomes, payload));
        Ok(index)
    }

    /// Plans the read of a committed update. `None`: it was discarded, compacted or trimmed.
    pub fn plan_outcomes(&self, index: LogIndex) -> Result<Option<ReadPlan<E>>, FetchError> {
        if index < self.start.index {
            return Ok(None);
        }
        let log = self.log();
        let index = index.get();
        if self.consensus.store().losses.run_at(index).is_some() {
            return Err(FetchError::NotAvailable);
        }
        if poll_ready(log.entry(index))?.kind != EntryKind::Outcomes.as_u8() {
            return Ok(None);
        }
        Ok(Some(poll_ready(log.plan(index..index + 1, u64::MAX))?))
    }

    /// The size in bytes of the outcomes from this entry on, or somewhat more.
    pub fn outcome_bytes_from(&self, first: LogIndex) -> u64 {
        self.derived.outcomes.table.overhead.bytes_from(first)
    }

    /// The size in bytes of the log from this committed offset on, without outcomes. It may be somewhat too low.
    pub fn record_bytes_from(&self, offset: Offset) -> u64 {
        let start = self.start_after(TrimTo::Offset(offset));
        let first = start.map_or(self.start_index(), |(first, _)| first);
        let segments = self
            .log()
            .segments()
            .filter(|it| it.end_index > first.get());
        let before = poll_ready(self.log().entry(first.get())).map_or(0, |entry| entry.position);
        let stored: u64 = segments.map(|it| it.store_bytes).sum();
        stored
            .saturating_sub(before)
            .saturating_sub(self.outcome_bytes_from(first))
    }

    /// The average size in bytes of the records of the batch that has this offset, if it is known.
    pub fn record_bytes_at(&self, offset: Offset) -> Option<u64> {
        let entry = poll_ready(self.log().last_with_key_at_most(offset.get())).ok()??;
        let end = self.offset_after(LogIndex(entry.index)).ok()?;
        entry.length.checked_div(end.get().checked_sub(entry.key)?)
    }

    /// The size in bytes of the proposals that are not in the log yet.
    pub fn proposed_bytes(&self) -> u64 {
        self.queue.bytes()
    }

    /// The largest timestamp up to the batch that has this offset, if it is known.
    pub fn timestamp_at(&self, offset: Offset) -> Option<i64> {
        let entry = poll_ready(self.log().last_with_key_at_most(offset.get())).ok()??;
        (entry.max_timestamp >= 0).then_some(entry.max_timestamp)
    }
}
