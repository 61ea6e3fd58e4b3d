//! Derives the ledgers from the entries of the log.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use super::job_ids::{Claim, FormerIds, IdHash, JobIds};
use super::ledger::{Amendment, Change, Ledger, Update};
use super::overhead::Overhead;
use super::{IdRejection, Move, Positions, positions};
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
    pub(crate) positions: Positions,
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
    /// The schedules whose moves are proposed, and not in the log yet.
    pub(crate) proposed_moves: BTreeSet<IdHash>,
    pub(crate) id_rejection: Option<IdRejection>,
    /// The offset after the last job whose id an entry has forgotten or changed. It is not undone.
    pub(crate) forgotten_end: Offset,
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
    Positions(Vec<Move>),
}

impl Table {
    pub(crate) fn is_used(&self) -> bool {
        !self.ledgers.is_empty()
            || !self.overhead.0.is_empty()
            || self.ids.count() > 0
            || self.mirror.is_some()
            || !self.positions.is_empty()
    }
}

impl Outcomes {
    /// Whether the entries so far have left a ledger, an id, a position, or a claim of such for the next batch.
    pub(crate) fn has_jobs(&self) -> bool {
        let has_claim = (self.open_claim.as_ref())
            .is_some_and(|open| !open.claim.ids.is_empty() || !open.claim.moves.is_empty());
        let table = &self.table;
        !table.ledgers.is_empty()
            || table.ids.count() > 0
            || !table.positions.is_empty()
            || has_claim
    }

    fn note_forgotten(&mut self, former: FormerIds) -> Before {
        let ends = former
            .iter()
            .filter_map(|(_, stored)| Some((*stored)?.offset.next()));
        self.forgotten_end = ends.fold(self.forgotten_end, Offset::max);
        Before::Ids(former, None)
    }

    /// `None`: the update has no effect, for example because one before it is missing.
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
            Change::Ids(list) => {
                let former = self.table.ids.apply(&list);
                return Some(self.note_forgotten(former));
            }
            Change::Positions(moves) => {
                let former = positions::apply(&mut self.table.positions, &moves, Offset(0));
                return Some(Before::Positions(former));
            }
            Change::Detail(_) => return None,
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
                return Some(self.note_forgotten(forgotten));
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
            Before::Positions(mut former) => {
                former.reverse();
                positions::apply(&mut self.table.positions, &former, Offset(0));
            }
            Before::Ids(former, open_claim) => {
                for (id, stored) in former.into_iter().rev() {
                    self.table.ids.replace(id, stored);
                }
                self.open_claim = open_claim;
            }
        }
    }

    /// Stores the ids and the moves of the open claim if this entry is its batch, and otherwise drops the claim.
    fn close_claim(&mut self, entry: &Entry<'_>) {
        let Some(open) = self.open_claim.take() else {
            return;
        };
        let base = (entry.header)
            .filter(|header| (entry.index, header.crc) == (open.batch_index, open.batch_crc))
            .map(|header| Offset(header.base_offset.unsigned_abs()));
        if let Some(base) = base.filter(|_| !open.claim.moves.is_empty()) {
            let former = positions::apply(&mut self.table.positions, &open.claim.moves, base);
            self.undo
                .push_back((entry.index, Before::Positions(former)));
        }
        let former = base.map_or_default(|base| self.table.ids.add(&open.claim, base));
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
        for proposed in [&mut self.proposed_ids, &mut self.proposed_moves] {
            if !proposed.is_empty() {
                proposed.clear();
            }
        }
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
