//! The transactions of a partition: which ones are open, and which ones were aborted.
//!
//! - Like the producer state, the open ones depend only on the log: a *begin* entry opens a transaction, a marker ends it, and a
//!   checkpoint of the producer state has all of them. Truncating the log undoes the changes of the truncated entries.
//! - The last stable offset depends on visible markers only. A transaction whose marker may still be truncated holds it back.
//! - Aborted transactions are found in the log (`aborted`). Only the newest ones are in memory.
//! - A batch whose begin entry is missing opens an *orphan*. That happens while a follower copies a trimmed or compacted log, until
//!   it reaches a checkpoint, and after an operator has discarded the entry.

mod aborted;
mod derive;
mod format;
pub(crate) mod lost_markers;
mod replica;

pub(crate) use aborted::RecentAborts;
pub use aborted::{AbortSearch, Aborted, AbortedTransaction};
pub(crate) use derive::{marker_note, orphan};
pub(crate) use format::{MarkerNote, OPEN_BYTES};

use crate::{LogIndex, Offset};
use laminarmq_kafka::batch::Outcome;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maximum number of open transactions of a partition.
pub const OPEN_TRANSACTIONS_MAX: usize = 4096;

/// A transaction, as its coordinator has registered it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// Id of its producer.
    pub producer_id: i64,
    /// The epoch of its batches.
    pub producer_epoch: i16,
    /// Counts the transactions of a transactional id, from 1. It is 0 for an orphan.
    pub number: u64,
    /// The partition of `__transaction_state` that coordinates it.
    pub coordinator: u32,
    /// When it began, in milliseconds since the Unix epoch.
    pub started_ms: i64,
}

/// A transaction that is open in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    /// The transaction.
    pub transaction: Transaction,
    /// None of its records has a lower offset.
    pub first_offset: Offset,
}

/// The decision of a coordinator, which a marker records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ending {
    /// Id of the producer.
    pub producer_id: i64,
    /// The epoch for the marker.
    pub producer_epoch: i16,
    /// See [`Transaction::number`].
    pub number: u64,
    /// Whether the transaction is committed.
    pub outcome: Outcome,
    /// The time of the decision, in milliseconds since the Unix epoch.
    pub decided_ms: i64,
}

impl Transaction {
    /// Whether its begin entry is missing, so that its number and its coordinator are unknown.
    #[must_use]
    pub fn is_orphan(&self) -> bool {
        self.number == 0
    }
}

/// What a checkpoint has about transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Table {
    open: BTreeMap<i64, OpenTransaction>,
    /// The first offset and the producer id of each.
    by_offset: BTreeSet<(Offset, i64)>,
    /// All markers with [`FLAG_ABORT`](crate::FLAG_ABORT) are before this offset.
    aborts_end: Offset,
    /// Whether the log has ever had a transaction. Until then, checkpoints have the format of earlier versions.
    is_used: bool,
}

impl Table {
    pub(crate) fn is_used(&self) -> bool {
        self.is_used
    }

    pub(crate) fn open(&self) -> impl Iterator<Item = &OpenTransaction> {
        self.open.values()
    }

    /// Sets the open transaction of a producer, and returns the previous one.
    fn set(&mut self, id: i64, open: Option<OpenTransaction>) -> Option<OpenTransaction> {
        let before = match open {
            Some(open) => self.open.insert(id, open),
            None => self.open.remove(&id),
        };
        if let Some(before) = before {
            self.by_offset.remove(&(before.first_offset, id));
        }
        self.by_offset.extend(open.map(|it| (it.first_offset, id)));
        self.is_used = true;
        before
    }
}

/// The state before an entry that is not visible yet.
#[derive(Debug)]
enum Before {
    Producer(i64, Option<OpenTransaction>),
    Table(Box<Table>),
}

impl Before {
    fn first_offset(&self) -> Option<Offset> {
        match self {
            Self::Producer(_, open) => open.map(|it| it.first_offset),
            Self::Table(table) => table.by_offset.first().map(|it| it.0),
        }
    }
}

/// See the module documentation.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    /// As of the end of the log.
    table: Table,
    /// In log order, with the index of the entry.
    undo: VecDeque<(LogIndex, Before)>,
    /// The entries up to this one were read from the log, and have no undo information. Set until they are visible.
    read_up_to: Option<LogIndex>,
    /// What the entries that were proposed since the last `Ready` make of the transactions of their producers.
    proposed: BTreeMap<i64, Option<Transaction>>,
    pub(crate) aborts: RecentAborts,
}

impl Transactions {
    pub(crate) fn table(&self) -> &Table {
        &self.table
    }

    /// The open transactions as of the end of the log, the oldest first.
    pub(crate) fn open(&self) -> impl Iterator<Item = &OpenTransaction> {
        let ids = self.table.by_offset.iter();
        ids.map(|(_, id)| &self.table.open[id])
    }

    /// The open transaction of a producer as of the end of the log.
    pub(crate) fn open_of(&self, producer_id: i64) -> Option<&OpenTransaction> {
        self.table.open.get(&producer_id)
    }

    /// The open transaction of a producer after all proposals.
    pub(crate) fn of(&self, producer_id: i64) -> Option<Transaction> {
        match self.proposed.get(&producer_id) {
            Some(proposed) => *proposed,
            None => self.open_of(producer_id).map(|it| it.transaction),
        }
    }

    /// `last` is the last entry of the log. Only the ends of the collections are checked, which each element passes.
    pub(crate) fn assert_invariants(&self, visible: LogIndex, last: LogIndex) {
        let Table {
            open, by_offset, ..
        } = &self.table;
        assert_eq!(open.len(), by_offset.len());
        assert!(
            self.table.is_used || open.is_empty(),
            "checkpoints have the open transactions"
        );
        for (first_offset, id) in by_offset.first().into_iter().chain(by_offset.last()) {
            assert_eq!(
                (open[id].first_offset, open[id].transaction.producer_id),
                (*first_offset, *id)
            );
        }
        for (index, _) in self.undo.front().into_iter().chain(self.undo.back()) {
            assert!(
                visible < *index && *index <= last,
                "only entries that may be truncated can be undone"
            );
        }
        assert!(
            self.read_up_to.is_none_or(|read| visible < read),
            "visible entries do not hold back the last stable offset"
        );
        if let Some((index, aborted)) = self.aborts.last() {
            assert!(
                index <= last && aborted.first_offset <= aborted.marker_offset,
                "the marker of {aborted:?} is in the log"
            );
        }
    }

    /// Whether the producer of `open` has a transaction that began no later, and has no visible marker.
    pub(crate) fn is_unstable(&self, open: &OpenTransaction) -> bool {
        let id = open.transaction.producer_id;
        let ending = self.undo.iter().filter_map(|(_, before)| match before {
            Before::Producer(producer, ended) if *producer == id => ended.as_ref(),
            _ => None,
        });
        ending
            .chain(self.open_of(id))
            .any(|it| it.first_offset <= open.first_offset)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.table.open.len() + self.proposed.len() >= OPEN_TRANSACTIONS_MAX
    }

    pub(crate) fn propose(&mut self, producer_id: i64, open: Option<Transaction>) {
        self.proposed.insert(producer_id, open);
    }

    /// The offset below which every transaction has a visible marker; `None` if all of them have one.
    pub(crate) fn stable_end(&self) -> Option<Offset> {
        if !self.table.is_used {
            return None;
        }
        if self.read_up_to.is_some() {
            // It is unknown which transactions the entries that are not visible have ended.
            return Some(Offset(0));
        }
        let open = self.table.by_offset.first().map(|it| it.0);
        let ending = self.undo.iter().filter_map(|(_, it)| it.first_offset());
        ending.chain(open).min()
    }

    pub(crate) fn begin(&mut self, index: LogIndex, open: OpenTransaction) {
        self.change(index, open.transaction.producer_id, Some(open));
    }

    /// Records a batch of a transaction. `orphan` describes the transaction if none is open.
    pub(crate) fn append(&mut self, index: LogIndex, orphan: OpenTransaction) {
        let id = orphan.transaction.producer_id;
        if self.open_of(id).is_none() && self.table.open.len() < OPEN_TRANSACTIONS_MAX {
            self.begin(index, orphan);
        }
    }

    /// Records a marker. `aborted` is set if it has [`FLAG_ABORT`](crate::FLAG_ABORT).
    pub(crate) fn end(&mut self, index: LogIndex, id: i64, aborted: Option<AbortedTransaction>) {
        self.change(index, id, None);
        if let Some(aborted) = aborted {
            self.table.aborts_end = Offset(aborted.marker_offset.get() + 1);
            self.aborts.push(index, aborted);
        }
    }

    fn change(&mut self, index: LogIndex, id: i64, open: Option<OpenTransaction>) {
        let before = self.table.set(id, open);
        self.undo.push_back((index, Before::Producer(id, before)));
    }
}
