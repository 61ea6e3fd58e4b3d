//! Selects the committed batches of a log that can only be read in order.
//!
//! The outcome of a transaction follows its batches. So a pass copies up to the first undecided batch, and searches the rest for aborts.
//! The next pass continues at that batch. A log without transactions takes one pass.

use std::collections::BTreeMap;
use std::sync::Arc;

use laminarmq::Record;
use laminarmq_kafka::batch::{self, BatchHeader};

use super::aborts::{Aborts, Search};
use super::batch::ImportedBatch;
use crate::derived_state::{DerivedState, Entry};
use crate::producers::Checkpoint;
use crate::queues::{JobIds, Ledger, Outcomes, Positions};
use crate::transactions::{AbortedTransaction, MarkerNote, Transaction, Transactions};
use crate::{EntryKind, FLAG_ABORT, LogIndex, Offset, Payload};

/// The entry with this index cannot be a part of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("entry {0} of a partition is invalid")]
pub struct InvalidSource(pub LogIndex);

/// What follows a pass over the log.
#[derive(Debug)]
pub enum Pass {
    /// Read it again, from the bookmark on.
    Again,
    /// All batches are copied. These are the ledgers of its share groups, the ids of its jobs, and the positions of its schedules.
    Last(BTreeMap<Arc<str>, Ledger>, JobIds, Positions),
}

/// Takes the entries of a log from its bookmark on, and returns the batches to import.
#[derive(Debug, Default)]
pub struct SourceLog {
    /// The batches before this offset are copied.
    copied: Offset,
    bookmark: LogIndex,
    transactions: Transactions,
    outcomes: Outcomes,
    aborts: Aborts,
    search: Option<Search>,
}

impl SourceLog {
    /// Continues an import that has reached this offset and this bookmark.
    #[must_use]
    pub fn new(copied: Offset, bookmark: LogIndex) -> Self {
        Self {
            copied,
            bookmark,
            ..Self::default()
        }
    }

    /// The entries before this one are not needed again, neither for their records nor for the state that is derived from them.
    #[must_use]
    pub fn bookmark(&self) -> LogIndex {
        self.bookmark
    }

    /// Whether a transaction lacks its marker so far.
    #[must_use]
    pub fn has_open_transactions(&self) -> bool {
        self.transactions.open().next().is_some()
    }

    /// Takes the next entry.
    pub fn read(&mut self, record: &Record) -> Result<Option<ImportedBatch>, InvalidSource> {
        let index = LogIndex(record.index);
        let invalid = InvalidSource(index);
        let kind = EntryKind::from_u8(record.kind).ok_or(invalid)?;
        let header = kind
            .has_offsets()
            .then(|| checked_header(record).ok_or(invalid))
            .transpose()?;
        let has_state = self.has_open_transactions() || self.outcomes.has_jobs();
        if self.search.is_none() && (kind == EntryKind::Producers || !has_state) {
            self.bookmark = index;
        }
        let entry = Entry {
            index,
            kind,
            flags: record.flags,
            payload: &Payload::whole(record.value.clone()),
            header: header.as_ref(),
        };
        self.derive(&entry).ok_or(invalid)?;
        let Some(search) = &mut self.search else {
            return Ok(header.and_then(|header| self.copy(header, record)));
        };
        if kind.has_offsets() && record.flags & FLAG_ABORT != 0 {
            search.add(MarkerNote::of(&record.value).ok_or(invalid)?.aborted());
        }
        Ok(None)
    }

    /// Call it after the last entry. `is_committed` decides the open transactions.
    pub fn end_pass(
        &mut self,
        is_committed: impl Fn(&Transaction) -> bool,
    ) -> Result<Pass, InvalidSource> {
        let transactions = std::mem::take(&mut self.transactions);
        let outcomes = std::mem::take(&mut self.outcomes);
        let Some(mut search) = self.search.take() else {
            let table = outcomes.table;
            return Ok(Pass::Last(table.ledgers, table.ids, table.positions));
        };
        for open in transactions
            .open()
            .filter(|it| !is_committed(&it.transaction))
        {
            search.add(AbortedTransaction {
                producer_id: open.transaction.producer_id,
                first_offset: open.first_offset,
                marker_offset: Offset(u64::MAX),
            });
        }
        self.copied = search.from;
        self.aborts = search.finish();
        if self.aborts.end <= self.copied {
            return Err(InvalidSource(self.bookmark));
        }
        Ok(Pass::Again)
    }

    fn derive(&mut self, entry: &Entry<'_>) -> Option<()> {
        if entry.kind == EntryKind::Producers {
            let checkpoint = Checkpoint::decode(&entry.payload.body, entry.index).ok()?;
            self.transactions
                .load_checkpoint(entry.index, checkpoint.transactions);
            self.outcomes
                .load_checkpoint(entry.index, checkpoint.outcomes);
        }
        let states: [&mut dyn DerivedState; 2] = [&mut self.transactions, &mut self.outcomes];
        for state in states {
            if state.depends_on(entry.kind, entry.flags) {
                state.apply(entry).ok()?;
            }
            state.settle(entry.index);
        }
        Some(())
    }

    fn copy(&mut self, header: BatchHeader, record: &Record) -> Option<ImportedBatch> {
        let offset = Offset(header.base_offset.unsigned_abs());
        if offset < self.copied || header.record_count <= 0 || header.attributes.is_control() {
            return None;
        }
        if header.attributes.is_transactional() {
            if offset >= self.aborts.end {
                self.aborts = Aborts::default();
                self.search = Some(Search::new(offset));
                return None;
            }
            if self.aborts.contains(header.producer_id, offset) {
                return None;
            }
        }
        let batch = ImportedBatch::without_producer(header, &record.value);
        self.copied = batch.offsets().end;
        Some(batch)
    }
}

/// `None`: it is no valid batch.
fn checked_header(record: &Record) -> Option<BatchHeader> {
    let header = batch::verify(&record.value).ok()?;
    let has_offsets =
        header.base_offset >= 0 && header.last_offset_delta >= 0 && header.next_offset() < i64::MAX;
    has_offsets.then_some(header)
}
