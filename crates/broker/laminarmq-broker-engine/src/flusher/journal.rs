//! The thread that writes the journal.

use super::jobs::{FlushJob, JournalJob, StateJob, Upkeep, UpkeepDone};
use super::shared::Shared;
use laminarmq::FileEnv;
use laminarmq_broker_node::base::disk_watch::Probe;
use laminarmq_broker_node::disk::data_dir::JournalDir;
use laminarmq_broker_node::limits::journal::{CHECKPOINT_INTERVAL, ERASURE_INTERVAL};
use laminarmq_replica::journal::Journal;
use laminarmq_replica::{PersistStep, StateWriteError};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

pub type NodeJournal = Journal<JournalDir, FileEnv>;

struct Writer<'a> {
    shared: &'a Shared,
    journal: NodeJournal,
    probe: Arc<Probe>,
    /// The other thread has a job.
    awaits_upkeep: bool,
    /// The count of deletions at the last erasure. `None`: a partition was deleted since.
    erased_deletions: Option<u64>,
}

pub(super) fn run(shared: &Shared, journal: NodeJournal) {
    let probe = shared.router.disk.probe("writing the journal", None);
    let metrics = &shared.metrics;
    let mut writer = Writer {
        shared,
        journal,
        probe,
        awaits_upkeep: false,
        erased_deletions: Some(0),
    };
    let mut since = metrics.now();
    let mut persists = Vec::new();
    let mut checked_for_erasure = since;
    loop {
        let mut wait = CHECKPOINT_INTERVAL.saturating_sub(metrics.since(since));
        if writer.journal.has_frames() {
            wait = wait.min(ERASURE_INTERVAL.saturating_sub(metrics.since(checked_for_erasure)));
        }
        let Some(jobs) = shared.journal.pop_all_within(wait) else {
            break;
        };
        if writer.journal.bytes() == 0 {
            since = metrics.now();
        }
        for job in jobs {
            match job {
                JournalJob::Persist(job) => persists.push(job),
                JournalJob::UpkeepDone(done) => writer.end_upkeep(done),
                JournalJob::Forget(forget) => {
                    writer.write(|journal| journal.revoke(&forget.groups));
                    writer.erased_deletions = None;
                    shared.states.push(StateJob::Forget(forget));
                }
            }
        }
        writer.commit(&mut persists);
        if metrics.since(since) >= CHECKPOINT_INTERVAL {
            since = metrics.now();
            writer.journal.begin_checkpoint();
        }
        if metrics.since(checked_for_erasure) >= ERASURE_INTERVAL {
            checked_for_erasure = metrics.now();
            writer.erase_deleted();
        }
        shared.pressure.store(writer.journal.pressure(), Relaxed);
        if let Some(upkeep) = writer.begin_upkeep() {
            if matches!(upkeep, Upkeep::Checkpoint(_)) {
                since = metrics.now();
            }
            shared.upkeep.push(upkeep);
        }
        metrics.flush.set_journal_bytes(writer.journal.bytes());
    }
    writer.close();
}

impl Writer<'_> {
    fn write<T: Default>(
        &mut self,
        work: impl FnOnce(&mut NodeJournal) -> Result<T, StateWriteError>,
    ) -> T {
        let written = self.probe.during(|| work(&mut self.journal));
        written
            .inspect_err(|error| self.shared.failure.set(error))
            .unwrap_or_default()
    }

    /// The journal does not know which logs have copies in its released parts, so any deletion erases all of them.
    fn erase_deleted(&mut self) {
        let deletions = Some(self.journal.fs().deletions());
        if std::mem::replace(&mut self.erased_deletions, deletions) != deletions {
            self.journal.erase();
        }
    }

    fn begin_upkeep(&mut self) -> Option<Upkeep> {
        if self.awaits_upkeep || self.shared.failure.is_set() {
            return None;
        }
        let checkpoint = self.journal.take_checkpoint().map(Upkeep::Checkpoint);
        let upkeep = checkpoint.or_else(|| {
            self.write(NodeJournal::take_extension)
                .map(Upkeep::Extension)
        });
        self.awaits_upkeep = upkeep.is_some();
        upkeep
    }

    fn end_upkeep(&mut self, done: UpkeepDone) {
        self.awaits_upkeep = false;
        self.write(|journal| match done {
            UpkeepDone::Checkpoint(synced) => journal.release(synced),
            UpkeepDone::Extension(extended) => journal.extended(extended),
        });
    }

    fn commit(&mut self, jobs: &mut Vec<FlushJob>) {
        let unsynced = |jobs: &[FlushJob]| -> u64 {
            jobs.iter()
                .filter(|queued| queued.job.next_step() == PersistStep::Log)
                .map(|queued| queued.entries)
                .sum()
        };
        let metrics = &self.shared.metrics;
        let began = metrics.now();
        let offered = unsynced(jobs);
        self.write(|journal| journal.commit(jobs));
        let refused = unsynced(jobs);
        metrics
            .flush
            .journaled(offered - refused, refused, metrics.since(began));
        let shared = self.shared;
        shared.complete(jobs.drain(..), || shared.journal.len() == 0);
        if self.journal.pieces().update(shared.budget.now()) {
            shared.earlier_pieces.push_if_empty(());
        }
    }

    /// Empties the journal, after the thread of its upkeep has ended. After a failure, the next start needs it.
    fn close(mut self) {
        while !self.shared.failure.is_set() {
            self.journal.begin_checkpoint();
            let checkpoint = || self.journal.take_checkpoint().map(Upkeep::Checkpoint);
            let Some(upkeep) = self.shared.upkeep.pop().or_else(checkpoint) else {
                return self.write(NodeJournal::clear_unused);
            };
            let done = upkeep.run(&self.probe, || 100);
            self.end_upkeep(done);
        }
    }
}
