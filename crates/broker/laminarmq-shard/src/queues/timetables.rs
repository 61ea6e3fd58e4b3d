//! The timetables of a dispatcher, by what their first jobs wait for: a due time, or a key.

use super::job_table::JobTable;
use laminarmq_replica::queues::Timetable;
use laminarmq_replica::{LogIndex, Offset};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Timetables {
    all: BTreeMap<LogIndex, Timetable>,
    by_due: BTreeSet<(i64, LogIndex)>,
    /// The lists of parked jobs, by their first jobs.
    parked: BTreeMap<Offset, LogIndex>,
    changed: BTreeSet<LogIndex>,
}

impl Timetables {
    pub(super) fn all(&self) -> &BTreeMap<LogIndex, Timetable> {
        &self.all
    }

    /// The earliest due time, and its timetable.
    pub(super) fn first(&self) -> Option<(i64, LogIndex)> {
        self.by_due.first().copied()
    }

    pub(super) fn parked(&self) -> &BTreeMap<Offset, LogIndex> {
        &self.parked
    }

    /// Adds a timetable that the ledger has. A list of parked jobs also takes its place in the order of its key.
    pub(super) fn add(&mut self, index: LogIndex, timetable: Timetable, jobs: &mut JobTable) {
        if let Some(key) = timetable.key() {
            jobs.join_key(key, timetable.offsets.start);
            self.parked.insert(timetable.offsets.start, index);
        } else {
            self.by_due.insert((timetable.first_due_ms, index));
        }
        self.all.insert(index, timetable);
    }

    /// Removes a timetable. The next update stores that, or what is added in its place.
    pub(super) fn remove(&mut self, index: LogIndex, jobs: &mut JobTable) -> Timetable {
        let timetable = self.all.remove(&index).expect("the caller has found it");
        if let Some(key) = timetable.key() {
            jobs.leave_key(key, timetable.offsets.start);
            self.parked.remove(&timetable.offsets.start);
        } else {
            self.by_due.remove(&(timetable.first_due_ms, index));
        }
        self.changed.insert(index);
        timetable
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    pub(super) fn take_changes(&mut self) -> Vec<(LogIndex, Option<Timetable>)> {
        let changed = std::mem::take(&mut self.changed).into_iter();
        changed
            .map(|index| (index, self.all.get(&index).cloned()))
            .collect()
    }

    /// Whether [`Self::due_count`] is exact, and no timetable counts trimmed jobs.
    pub(super) fn are_counts_exact(&self, now_ms: i64, log_start: Offset) -> bool {
        self.all.values().all(|timetable| {
            !(timetable.first_due_ms..timetable.last_due_ms).contains(&now_ms)
                && timetable.offsets.start >= log_start
        })
    }

    pub(super) fn job_count(&self) -> u64 {
        self.all.values().map(|it| u64::from(it.remaining)).sum()
    }

    /// Estimates how many of the jobs are due, as if the due times of each timetable were spread evenly. Parked jobs are due.
    pub(super) fn due_count(&self, now_ms: i64) -> u64 {
        let due = |timetable: &Timetable| {
            let after_first = |ms: i64| u128::from(ms.abs_diff(timetable.first_due_ms)) + 1;
            let passed = after_first(now_ms.min(timetable.last_due_ms));
            let whole = after_first(timetable.last_due_ms);
            u64::try_from(u128::from(timetable.remaining) * passed / whole)
                .expect("a part of a u32")
        };
        self.all
            .values()
            .filter(|it| it.first_due_ms <= now_ms)
            .map(due)
            .sum()
    }
}
