//! The timetables of a dispatcher, by their next due times.

use laminarmq_replica::LogIndex;
use laminarmq_replica::outcomes::Timetable;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Timetables {
    all: BTreeMap<LogIndex, Timetable>,
    by_due: BTreeSet<(i64, LogIndex)>,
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

    /// Adds one that the ledger has.
    pub(super) fn add(&mut self, index: LogIndex, timetable: Timetable) {
        self.by_due.insert((timetable.first_due_ms, index));
        self.all.insert(index, timetable);
    }

    /// Replaces one with what is left of it.
    pub(super) fn shorten(&mut self, index: LogIndex, rest: Option<Timetable>) {
        let before = self.all.remove(&index).expect("the caller has found it");
        self.by_due.remove(&(before.first_due_ms, index));
        self.changed.insert(index);
        if let Some(rest) = rest {
            self.add(index, rest);
        }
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

    pub(super) fn job_count(&self) -> u64 {
        self.all.values().map(|it| u64::from(it.remaining)).sum()
    }

    /// Estimates how many of the jobs are due, as if the due times of each timetable were spread evenly.
    pub(super) fn due_count(&self, now_ms: i64) -> u64 {
        let due = |timetable: &Timetable| {
            let after_first = |ms: i64| u128::from(ms.abs_diff(timetable.first_due_ms)) + 1;
            let (passed, whole) = (
                after_first(now_ms.min(timetable.last_due_ms)),
                after_first(timetable.last_due_ms),
            );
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
