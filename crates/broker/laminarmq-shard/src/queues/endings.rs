//! How the jobs of a dispatcher have ended, within the limit of the ledger.
//!
//! An accepted job is stored only if a later job has a run. So forgetting a run, which makes all earlier jobs without one unknown, never
//! concerns a job that has ended after it.

use laminarmq_replica::Offset;
use laminarmq_replica::queues::{ENDINGS_MAX, EndedRun, EndingChanges, Endings, Fate};
use std::collections::BTreeSet;
use std::ops::Range;

/// This many runs stay beyond the id window, so a queue with few failures can explain old jobs too.
const OLD_RUNS_MAX: usize = 256;

#[derive(Debug)]
pub(super) struct EndingTable {
    all: Endings,
    /// The runs by their time and their first job.
    by_age: BTreeSet<(i64, Offset)>,
    /// No run ends after this offset, and `known_from` is not after it.
    end: Offset,
    changed: BTreeSet<Offset>,
    stored_known_from: Offset,
}

impl EndingTable {
    pub(super) fn new(stored: &Endings) -> Self {
        let runs = stored.runs.iter();
        let ends = runs.clone().map(|(_, run)| run.end);
        Self {
            all: stored.clone(),
            by_age: runs.map(|(first, run)| (run.at_ms, *first)).collect(),
            end: ends.fold(stored.known_from, Offset::max),
            changed: BTreeSet::new(),
            stored_known_from: stored.known_from,
        }
    }

    pub(super) fn all(&self) -> &Endings {
        &self.all
    }

    /// Begins to keep endings, unless it does. No job from `first` on has ended so far.
    pub(super) fn begin(&mut self, first: Offset) {
        if !self.all.are_kept() {
            self.all.known_from = first;
            self.end = first;
        }
    }

    /// `now_ms` is in milliseconds since the Unix epoch. Only cancelled jobs may have been recorded before.
    #[inline]
    pub(super) fn record(&mut self, jobs: Range<Offset>, fate: Fate, now_ms: i64) {
        let is_implied = fate == Fate::Accepted && jobs.start >= self.end;
        if !is_implied && !jobs.is_empty() && self.all.are_kept() {
            self.add(jobs, fate, now_ms);
        }
    }

    fn add(&mut self, jobs: Range<Offset>, fate: Fate, at_ms: i64) {
        let mut first = jobs.start;
        let mut new = EndedRun {
            fate,
            end: jobs.end,
            at_ms,
        };
        if let Some((&start, &run)) = self.all.runs.range(..first).next_back()
            && run.end >= first
            && run.fate.later_by(first.get() - start.get()) == fate
        {
            self.remove(start);
            first = start;
            new.fate = run.fate;
            new.end = new.end.max(run.end);
        }
        while let Some((&start, &run)) = self.all.runs.range(first..=new.end).next()
            && (start < new.end || new.fate.later_by(start.get() - first.get()) == run.fate)
        {
            self.remove(start);
            new.end = new.end.max(run.end);
        }
        self.all.runs.insert(first, new);
        self.by_age.insert((at_ms, first));
        self.changed.insert(first);
        self.end = self.end.max(new.end);
        self.forget(ENDINGS_MAX, i64::MAX);
    }

    /// Some jobs before this offset have ended in a way that is not recorded.
    pub(super) fn lose_track_before(&mut self, end: Offset) {
        self.all.known_from = self.all.known_from.max(end);
        self.end = self.end.max(end);
    }

    /// Forgets most runs from before this time, in milliseconds since the Unix epoch.
    pub(super) fn expire(&mut self, horizon_ms: i64) {
        self.forget(OLD_RUNS_MAX, horizon_ms);
    }

    fn forget(&mut self, kept: usize, horizon_ms: i64) {
        while self.by_age.len() > kept
            && let Some(&(at_ms, first)) = self.by_age.first()
            && at_ms < horizon_ms
        {
            let run = self.remove(first);
            if run.fate != Fate::Accepted {
                self.lose_track_before(run.end);
            }
        }
    }

    fn remove(&mut self, first: Offset) -> EndedRun {
        let run = self.all.runs.remove(&first).expect("the caller found it");
        self.by_age.remove(&(run.at_ms, first));
        self.changed.insert(first);
        run
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changed.is_empty() || self.stored_known_from != self.all.known_from
    }

    pub(super) fn take_changes(&mut self) -> Option<EndingChanges> {
        self.has_changes().then(|| {
            self.stored_known_from = self.all.known_from;
            let changed = std::mem::take(&mut self.changed).into_iter();
            let run_at = |first| (first, self.all.runs.get(&first).copied());
            EndingChanges {
                known_from: self.all.known_from,
                runs: changed.map(run_at).collect(),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> EndingTable {
        let mut table = EndingTable::new(&Endings::NONE);
        table.begin(Offset(0));
        table
    }

    fn dead(letter: u64) -> Fate {
        Fate::Dead {
            partition: 0,
            letter: Offset(letter),
        }
    }

    fn record(table: &mut EndingTable, job: u64, fate: Fate, now_ms: i64) {
        table.record(Offset(job)..Offset(job + 1), fate, now_ms);
    }

    #[test]
    fn consecutive_jobs_that_end_alike_share_a_run() {
        let mut table = table();
        let ends = [
            (0, Fate::Accepted),
            (1, dead(7)),
            (3, dead(9)),
            (2, dead(8)),
            (4, dead(20)),
            (7, Fate::Cancelled),
            (12, Fate::Cancelled),
        ];
        for (job, fate) in ends {
            record(&mut table, job, fate, 0);
        }
        table.record(Offset(5)..Offset(10), Fate::Cancelled, 0);
        assert_eq!(table.all().runs.len(), 4);
        for (job, fate) in ends.into_iter().chain([(9, Fate::Cancelled)]) {
            assert_eq!(table.all().fate_of(Offset(job)), Some(fate), "{job}");
        }
    }

    #[test]
    fn a_forgotten_job_is_never_taken_for_accepted_and_a_recent_one_stays_known() {
        let mut table = table();
        let count = ENDINGS_MAX as u64 + 1;
        for number in 1..=count {
            record(&mut table, 2 * number, Fate::Cancelled, 0);
        }
        assert_eq!(table.all().runs.len(), ENDINGS_MAX);
        assert_eq!(table.all().fate_of(Offset(2)), None);
        record(&mut table, 5, Fate::Accepted, 10);
        table.expire(10);
        assert_eq!(table.all().runs.len(), OLD_RUNS_MAX);
        let fates = [5, 6, 2 * count].map(|job| table.all().fate_of(Offset(job)));
        assert_eq!(fates, [Some(Fate::Accepted), None, Some(Fate::Cancelled)]);
    }
}
