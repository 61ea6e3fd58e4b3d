//! Derives the ledgers from the entries of the log.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::ledger::{Amendment, Change, Ledger, Update};
use super::overhead::Overhead;
use crate::config::RECORD_OVERHEAD_BYTES;
use crate::derived_state::{DerivedState, Entry, InvalidEntry};
use crate::{EntryKind, LogIndex, Offset};

/// The part of a checkpoint.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    pub(crate) ledgers: BTreeMap<Arc<str>, Ledger>,
    /// An estimate, which is not undone, and may differ between replicas.
    pub(crate) overhead: Overhead,
}

#[derive(Debug, Default)]
pub(crate) struct Outcomes {
    pub(crate) table: Table,
    /// For the entries after `settled`, oldest first.
    undo: VecDeque<(LogIndex, Before)>,
    settled: LogIndex,
}

#[derive(Debug)]
enum Before {
    Values(Arc<str>, Amendment),
    Ledger(Arc<str>, Option<Ledger>),
    Table(Table),
}

impl Table {
    pub(crate) fn is_used(&self) -> bool {
        !self.ledgers.is_empty() || !self.overhead.0.is_empty()
    }

    /// `None`: the update has no effect, because one before it is missing.
    fn apply(&mut self, index: LogIndex, Update { group, change }: Update) -> Option<Before> {
        let before = match change {
            Change::Amend(amendment) => {
                let ledger = self.ledgers.get_mut(&group);
                let ledger = ledger.filter(|it| it.updated == amendment.previous)?;
                return Some(Before::Values(group, ledger.amend(index, amendment)));
            }
            Change::Start(cursor) => self
                .ledgers
                .insert(Arc::clone(&group), Ledger::starting_at(cursor, index)),
            Change::Delete => self.ledgers.remove(&group),
        };
        Some(Before::Ledger(group, before))
    }

    fn restore(&mut self, before: Before) {
        match before {
            Before::Values(group, values) => {
                let ledger = self
                    .ledgers
                    .get_mut(&group)
                    .expect("later entries are undone");
                ledger.amend(values.previous, values);
            }
            Before::Ledger(group, Some(ledger)) => drop(self.ledgers.insert(group, ledger)),
            Before::Ledger(group, None) => drop(self.ledgers.remove(&group)),
            Before::Table(table) => *self = table,
        }
    }
}

impl Outcomes {
    /// The start of a ledger without the entries after `commit`. `None`: one of those resets it, or cannot be undone.
    pub(crate) fn start_at(&self, group: &str, commit: LogIndex) -> Option<Offset> {
        let mut ledger = self.table.ledgers.get(group)?.clone();
        for (index, before) in self.undo.iter().rev() {
            if let Before::Values(_, values) = before
                && *index == ledger.updated
            {
                ledger.amend(values.previous, values.clone());
            }
        }
        (ledger.updated <= commit).then(|| ledger.start_offset())
    }
}

impl DerivedState for Outcomes {
    type Checkpoint = Table;

    fn depends_on(&self, kind: EntryKind, _flags: u8) -> bool {
        kind == EntryKind::Outcomes
    }

    fn apply(&mut self, entry: &Entry<'_>) -> Result<(), InvalidEntry> {
        let (index, what) = (entry.index, "not the outcomes of a share group");
        let update =
            Update::decode(&entry.payload.body, index).ok_or(InvalidEntry { index, what })?;
        let before = self.table.apply(index, update);
        self.undo.extend(before.map(|before| (index, before)));
        self.table
            .overhead
            .count(index, entry.payload.len() as u64 + RECORD_OVERHEAD_BYTES);
        Ok(())
    }

    fn undo(&mut self, from: LogIndex) -> bool {
        if from <= self.settled {
            return false;
        }
        while let Some((_, before)) = self.undo.pop_back_if(|(index, _)| *index >= from) {
            self.table.restore(before);
        }
        true
    }

    fn settle(&mut self, last: LogIndex) {
        self.settled = self.settled.max(last);
        while self
            .undo
            .pop_front_if(|(index, _)| *index <= last)
            .is_some()
        {}
    }

    fn rebuilt(&mut self, last: LogIndex) {
        self.settle(last);
    }

    fn end_ready(&mut self) {}

    fn write_checkpoint(&self, out: &mut Vec<u8>) {
        self.table.encode(out);
    }

    fn load_checkpoint(&mut self, index: LogIndex, table: Table) {
        if self.table.is_used() || table.is_used() {
            let before = std::mem::replace(&mut self.table, table);
            self.undo.push_back((index, Before::Table(before)));
        }
    }
}
