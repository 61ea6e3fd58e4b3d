//! Proposes the entries that open and end transactions, and derives the last stable offset from them.
//!
//! The caller decides which transaction may begin and which one a marker ends. The replica only makes sure that every batch of a
//! transaction is between a begin entry and a marker of its producer.

use crate::payload_queue::Waiting;
use crate::replica::Replica;
use crate::{
    AbortSearch, Aborted, Ending, EntryKind, FLAG_ABORT, FLAG_MARKER, Offset, OpenTransaction,
    Payload, ProposeError, Token, Transaction,
};
use laminarmq::LogEnv;
use laminarmq_kafka::batch::{
    BatchHeader, CheckedBatch, HEAD_BYTES, Outcome, set_base_offset_and_epoch,
};
use std::ops::Range;

impl<E: LogEnv> Replica<E> {
    /// The open transaction of a producer, including the effects of all proposals.
    pub fn transaction_of(&self, producer_id: i64) -> Option<Transaction> {
        self.derived.transactions.of(producer_id)
    }

    /// The transactions that are open at the end of the log, the oldest first.
    pub fn open_transactions(&self) -> impl Iterator<Item = &OpenTransaction> {
        self.derived.transactions.open()
    }

    /// Proposes to open a transaction of a producer that has none.
    pub fn propose_begin(&mut self, transaction: Transaction) -> Result<(), ProposeError> {
        let id = transaction.producer_id;
        assert!(
            self.transaction_of(id).is_none(),
            "producer {id} has an open transaction"
        );
        // Its size does not count: batches that wait for room must not keep it waiting.
        self.may_propose(0)?;
        if self.derived.transactions.is_full() {
            return Err(ProposeError::TooManyTransactions);
        }
        let first_offset = self.queue.last_offset().unwrap_or(self.end_offset);
        let payload = OpenTransaction {
            transaction,
            first_offset,
        }
        .encode_begin();
        let index = self.consensus.propose(EntryKind::Begin)?;
        let waiting = Waiting::Own(EntryKind::Begin, Payload::whole(payload));
        self.enqueue(index, 0, None, waiting);
        self.derived.transactions.propose(id, Some(transaction));
        Ok(())
    }

    /// Proposes a marker, which ends the open transaction of its producer if there is one. `token` is returned in the effects.
    pub fn propose_marker(&mut self, ending: Ending, token: Token) -> Result<(), ProposeError> {
        self.may_propose(0)?;
        self.propose(EntryKind::Data, 1, token, Waiting::Marker(Box::new(ending)))?;
        self.derived.transactions.propose(ending.producer_id, None);
        Ok(())
    }

    /// Checks that a batch of a transaction belongs to an open one.
    pub(crate) fn check_transaction(&self, batch: &CheckedBatch) -> Result<(), ProposeError> {
        let header = batch.header();
        if !header.attributes.is_transactional() {
            return Ok(());
        }
        match self.transaction_of(header.producer_id) {
            Some(open) if open.producer_epoch == header.producer_epoch => Ok(()),
            _ => Err(ProposeError::NoTransaction),
        }
    }

    /// Returns the flags, the bytes and the header of the marker for the next entry in the log, whose offset is `offset`.
    pub(crate) fn marker_entry(
        &self,
        ending: &Ending,
        offset: i64,
        leader_epoch: i32,
    ) -> (u8, Payload, BatchHeader) {
        let transactions = &self.derived.transactions;
        let aborts =
            ending.outcome == Outcome::Abort && transactions.open_of(ending.producer_id).is_some();
        let mut marker = transactions
            .table()
            .marker(ending, self.end_offset)
            .to_vec();
        let head = marker
            .first_chunk_mut::<HEAD_BYTES>()
            .expect("a whole batch");
        set_base_offset_and_epoch(head, offset, leader_epoch);
        let header = BatchHeader::parse(head).expect("it was just built");
        let flags = FLAG_MARKER | if aborts { FLAG_ABORT } else { 0 };
        (flags, Payload::whole(marker.into()), header)
    }

    /// The end offset for consumers that read only committed data: the first offset of the oldest transaction without a visible
    /// marker, or else the high watermark.
    pub fn last_stable_offset(&self) -> Offset {
        let stable = self.derived.transactions.stable_end();
        stable.map_or(self.high_watermark, |stable| {
            stable.max(self.start.offset).min(self.high_watermark)
        })
    }

    /// The aborted transactions for a fetch of these entries, from offset `from`.
    pub(crate) fn aborted(&self, from: Offset, entries: Range<u64>) -> Aborted<E> {
        let transactions = &self.derived.transactions;
        if !transactions.table().is_used() {
            return Aborted::Known(Vec::new());
        }
        if self.is_damaged() {
            // The fetch has ended before the transactions that lost markers abort.
            let search = AbortSearch {
                searches: Default::default(),
                skipped: self.consensus.store().losses.joined(),
                ..self.abort_search()
            };
            return Aborted::Search(search, entries);
        }
        let known = transactions
            .aborts
            .overlapping(&(from..self.last_stable_offset()));
        match known {
            Some(known) => Aborted::Known(known),
            None => Aborted::Search(self.abort_search(), entries),
        }
    }

    /// A search in the entries that are visible now.
    pub fn abort_search(&self) -> AbortSearch<E> {
        AbortSearch {
            log: self.log().reader(),
            end: self.visible.get() + 1,
            searches: self.derived.transactions.aborts.searches(),
            skipped: Vec::new(),
        }
    }
}
