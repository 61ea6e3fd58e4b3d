//! Derives the ledgers from the entries of the log.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::job_ids::{Claim, FormerIds, IdHash, JobIds};
use super::ledger::{Amendment, Change, Ledger, Update};
use super::overhead::Overhead;
use crate::config::RECORD_OVERHEAD_BYTES;
use crate::derived_state::{DerivedState, Entry, InvalidEntry};
use crate::import::MirrorMark;
use crate::{EntryKind, LogIndex, Offset};

/// The part of a checkpoint.
#[derive(Clone, Debug, Default)]
pub(crate) struct Table {
    pub(crate) ledgers: BTreeMap<Arc<str>, Ledger>,
    /// An estimate, which is not undone, and may differ between replicas.
    pub(crate) overhead: Overhead,
    pub(crate) ids: JobIds,
    pub(crate) mirror: Option<Box<MirrorMark>>,
}

#[derive(Debug, Default)]
pub(crate) struct Outcomes {
    pub(crate) table: Table,
    /// For the entries after `settled`, oldest first.
    undo: VecDeque<(LogIndex, Before)>,
    settled: LogIndex,
    /// The claim in the last entry. No checkpoint comes between a claim and its batch.
    open_claim: Option<OpenClaim>,
    /// The ids of the claims that are proposed, and not in the log yet.
    pub(crate) proposed_ids: BTreeSet<IdHash>,
    /// See [`Replica::ids_rejected_ms`](crate::Replica::ids_rejected_ms).
    pub(crate) ids_rejected_ms: Option<i64>,
}

#[derive(Debug)]
struct OpenClaim {
    claim: Claim,
    batch_index: LogIndex,
    batch_crc: u32,
}

#[derive(Debug)]
enum Before {
    Values(Arc<str>, Amendment),
    Ledger(Arc<str>, Option<Ledger>),
    Table(Table),
    Mirror(Option<Box<MirrorMark>>),
    Ids(FormerIds, Option<OpenClaim>),
}

impl Table {
    pub(crate) fn is_used(&self) -> bool {
        !self.ledgers.is_empty()
            || !self.overhead.0.is_empty()
            || self.ids.count() > 0
            || self.mirror.is_some()
    }
}

impl Outcomes {
    /// Whether the entries so far have left a ledger, an id, or a claim of ids for the next batch.
    pub(crate) fn has_jobs(&self) -> bool {
        let claims_ids = (self.open_claim.as_ref()).is_some_and(|open| !open.claim.ids.is_empty());
        !self.table.ledgers.is_empty() || self.table.ids.count() > 0 || claims_ids
    }

    /// `None`: the update has no effect, because one before it is missing.
    fn apply_update(
        &mut self,
        index: LogIndex,
        Update { group, change }: Update,
    ) -> Option<Before> {
        let before = match change {
            Change::Amend(amendment) => {
                let ledger = self.table.ledgers.get_mut(&group);
                let ledger = ledger.filter(|it| it.updated == amendment.previous)?;
                return Some(Before::Values(group, ledger.amend(index, amendment)));
            }
            Change::Start(cursor) => self
                .table
                .ledgers
                .insert(Arc::clone(&group), Ledger::starting_at(cursor, index)),
            Change::Delete => self.table.ledgers.remove(&group),
            Change::Mirror(mark) => {
                return Some(Before::Mirror(self.table.mirror.replace(Box::new(mark))));
            }
            Change::Ids(list) => return Some(Before::Ids(self.table.ids.apply(&list), None)),
            Change::Removals(removed) => {
                return Some(Before::Ids(self.table.ids.apply_removals(&removed), None));
            }
            Change::Claim(claim, batch_crc) => {
                let forgotten = self.table.ids.forget_before(claim.horizon_ms);

                self.open_claim = Some(OpenClaim {
                    claim,
                    batch_index: LogIndex(index.get() + 1),
                    batch_crc,
                });
                return Some(Before::Ids(forgotten, None));
            }
        };
        Some(Before::Ledger(group, before))
    }

    fn restore(&mut self, before: Before) {
        match before {
            Before::Values(group, values) => {
                let ledger = self
                    .table
                    .ledgers
                    .get_mut(&group)
                    .expect("later entries are undone");
                ledger.amend(values.previous, values);
            }
            Before::Ledger(group, Some(ledger)) => drop(self.table.ledgers.insert(group, ledger)),
            Before::Ledger(group, None) => drop(self.table.ledgers.remove(&group)),
            Before::Table(table) => self.table = table,
            Before::Mirror(mark) => self.table.mirror = mark,
            Before::Ids(former, open_claim) => {
                for (id, stored) in former.into_iter().rev() {
                    self.table.ids.replace(id, stored);
                }
                self.open_claim = open_claim;
            }
        }
    }

    /// Stores the ids of the open claim if this entry is its batch, and otherwise drops the claim.
    fn close_claim(&mut self, entry: &Entry<'_>) {
        let Some(open) = self.open_claim.take() else {
            return;
        };
        let former = match entry.header {
            Some(header) if (entry.index, header.crc) == (open.batch_index, open.batch_crc) => self
                .table
                .ids
                .add(&open.claim, Offset(header.base_offset.unsigned_abs())),
            _ => Vec::new(),
        };
        self.undo
            .push_back((entry.index, Before::Ids(former, Some(open))));
    }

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
        kind == EntryKind::Outcomes || self.open_claim.is_some()
    }

    fn apply(&mut self, entry: &Entry<'_>) -> Result<(), InvalidEntry> {
        self.close_claim(entry);
        if entry.kind != EntryKind::Outcomes {
            return Ok(());
        }
        let index = entry.index;
        let what = "not the outcomes of a share group";
        let update =
            Update::decode(&entry.payload.body, index).ok_or(InvalidEntry { index, what })?;
        let before = self.apply_update(index, update);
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
            self.restore(before);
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

    fn end_ready(&mut self) {
        self.proposed_ids.clear();
    }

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
