//! The thread that writes the journal, and the one that runs its checkpoints.

use super::jobs::{FlushJob, JournalJob, StateJob};
use super::shared::Shared;
use crate::base::disk_watch::Probe;
use crate::disk::data_dir::JournalDir;
use crate::limits::journal::CHECKPOINT_INTERVAL;
use laminarmq::FileEnv;
use laminarmq_replica::journal::{Checkpoint, Journal};
use laminarmq_replica::{PersistStep, StateWriteError};
use std::io;
use std::sync::Arc;

pub(crate) type NodeJournal = Journal<JournalDir, FileEnv>;

struct Writer<'a> {
    shared: &'a Shared,
    journal: NodeJournal,
    probe: Arc<Probe>,
}

pub(super) fn run(shared: &Shared, journal: NodeJournal) {
    let (probe, metrics) = (
        shared.router.disk.probe("writing the journal", None),
        &shared.metrics,
    );
    let mut writer = Writer {
        shared,
        journal,
        probe,
    };
    let (mut since, mut persists) = (metrics.now(), Vec::new());
    while let Some(jobs) = shared
        .journal
        .pop_all_within(CHECKPOINT_INTERVAL.saturating_sub(metrics.since(since)))
    {
        if writer.journal.bytes() == 0 {
            since = metrics.now();
        }

        for job in jobs {
            match job {
                JournalJob::Persist(job) => persists.push(job),
                JournalJob::Release(synced) => writer.write(|journal| journal.release(synced)),
                JournalJob::Forget(forget) => {
                    writer.write(|journal| journal.revoke(&forget.groups));
                    shared.states.push(StateJob::Forget(forget));
                }
            }
        }
        writer.commit(&mut persists);
        if metrics.since(since) >= CHECKPOINT_INTERVAL {
            since = metrics.now();
            writer.journal.begin_checkpoint();
        }
        if let Some(checkpoint) = writer.journal.take_checkpoint() {
            since = metrics.now();
            shared.checkpoints.push(checkpoint);
        }
        metrics.flush.set_journal_bytes(writer.journal.bytes());
    }
    writer.close();
}

pub(super) fn run_checkpoints(shared: &Shared) {
    let probe = shared
        .router
        .disk
        .probe("syncing the logs of the journal", None);
    while let Some(checkpoint) = shared.checkpoints.pop() {
        shared
            .journal
            .push(JournalJob::Release(sync_all(checkpoint, &probe)));
    }
}

fn sync_all(mut checkpoint: Checkpoint<FileEnv>, probe: &Probe) -> io::Result<()> {
    while probe.during(|| checkpoint.step())? {}
    Ok(())
}

impl Writer<'_> {
    fn write(&mut self, work: impl FnOnce(&mut NodeJournal) -> Result<(), StateWriteError>) {
        if let Err(error) = self.probe.during(|| work(&mut self.journal)) {
            self.shared.failure.set(&error.to_string());
        }
    }

    fn commit(&mut self, jobs: &mut Vec<FlushJob>) {
        let unsynced = |jobs: &[FlushJob]| -> u64 {
            jobs.iter()
                .filter(|it| it.job.next_step() == PersistStep::Log)
                .map(|it| it.entries)
                .sum()
        };
        let metrics = &self.shared.metrics;
        let (began, offered) = (metrics.now(), unsynced(jobs));
        self.write(|journal| journal.commit(jobs));
        let refused = unsynced(jobs);
        metrics
            .flush
            .journaled(offered - refused, refused, metrics.since(began));
        self.shared.pass_on(jobs.drain(..));
    }

    /// Empties the journal, after the thread of the checkpoints has ended. After a failure, the next start needs it.
    fn close(mut self) {
        while !self.shared.failure.is_set() {
            self.journal.begin_checkpoint();
            let Some(checkpoint) = self
                .shared
                .checkpoints
                .pop()
                .or_else(|| self.journal.take_checkpoint())
            else {
                return self.write(NodeJournal::remove_unused);
            };
            let synced = sync_all(checkpoint, &self.probe);
            self.write(|journal| journal.release(synced));
        }
    }
}
