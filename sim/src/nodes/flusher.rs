//! The jobs that persist replicas, the journal that they share, and its replay.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use laminarmq::WriteBehind;
use laminarmq_replica::journal::{
    Checkpoint, Journal, JournalContents, JournalLimits, PieceLimits, Replayed,
};
use laminarmq_replica::{GroupId, PersistStep, RaftStateFile, StateWriteError};
use laminarmq_shard::Input;
use laminarmq_types::ids::NodeId;

use super::world::{Event, Local, World};
use crate::checkers::Broken;
use crate::disk::Disk;

const PIECE_DELAY: Duration = Duration::from_millis(750);

impl World {
    /// Replays the journal of the last process, and returns a new one. Its parts are so small that they often fill up.
    pub(super) fn open_journal(
        &mut self,
        id: NodeId,
        states: &mut RaftStateFile<Disk>,
    ) -> io::Result<Journal<Disk, Disk>> {
        let directory = &self.nodes[&id].directory;
        let mut root = directory.root.clone();
        let (contents, mut incomplete) = (JournalContents::read(&root)?, BTreeSet::new());
        if let Some(reason) = contents.corruption() {
            return Err(io::Error::other(reason));
        }
        for log in contents.logs() {
            let partition = directory.partitions.get(&log.group);
            let store = partition.and_then(|it| it.log.open_store(log.segment));
            match store
                .map(|mut store| contents.replay(log, &mut store))
                .transpose()?
            {
                Some(Replayed::Whole) => self.counts.replayed_logs += 1,
                _ => drop(incomplete.insert(log.group)),
            }
        }
        contents.finish(&mut root, states, |group| incomplete.contains(&group))?;
        let limits = JournalLimits {
            part_bytes: self.random.pick(&[6 << 10, 12 << 10, 24 << 10]),
            copy_bytes: self.random.pick(&[350, 350, 4_000]),
            pieces: PieceLimits {
                bytes: 2_000,
                delay: PIECE_DELAY,
                total_bytes: 3_000,
            },
        };
        Ok(Journal::new(root, limits, Box::new(self.random.fork())))
    }

    /// The memory for the appends that wait for their write. In some processes it suffices for only two logs.
    pub(super) fn write_behind(&mut self) -> WriteBehind {
        WriteBehind::new(self.random.pick(&[8 << 10, 1 << 20, 1 << 20]), |_| true)
    }

    /// Writes the acknowledged entries that only the journal has, as the pause before the copy of a running node lets it do.
    pub(super) fn write_pieces(&mut self, id: NodeId) {
        let now = Duration::from_micros(self.clock.now().0);
        let journal = &mut self.running(id).journal;
        journal.pieces().update(now);
        write_due_pieces(journal, now + PIECE_DELAY);
    }

    /// Runs the job of a group to its end. In most cases the journal first takes what it can of all jobs. Errors are in the results.
    pub(super) fn finish_job(&mut self, id: NodeId, group: GroupId) {
        let uses_journal = self.random.per_mille(850);
        let engine = self.running(id);
        if uses_journal {
            let _ = engine
                .journal
                .commit(&mut Vec::from_iter(engine.jobs.values_mut()));
        }
        if let Some(mut job) = engine.jobs.remove(&group) {
            if job.next_step() == PersistStep::Log {
                job.sync_log();
            }
            let revokes = job.next_step() == PersistStep::Revoke;
            let _ = engine.journal.commit(&mut [&mut job]);
            let done = job.run(&mut engine.states);
            engine.inputs.push(Input::Persisted { group, done });
            self.counts.revocations += u64::from(revokes);
            self.promise_kept(id, group);
        }
        if self.random.per_mille(200) {
            // The next commit has the same error.
            let now = Duration::from_micros(self.clock.now().0);
            let _ = tend(&mut self.running(id).journal, now);
        }
        self.start_checkpoint(id);
    }

    pub(super) fn start_checkpoint(&mut self, id: NodeId) {
        if let Some(checkpoint) = self.running(id).journal.take_checkpoint() {
            let millis = self.random.pick(&[20, 200, 2_000]);
            self.within(
                millis,
                Event::Local(id, self.nodes[&id].lifetime, Local::Checkpoint(checkpoint)),
            );
        }
    }

    pub(super) fn run_checkpoint(
        &mut self,
        id: NodeId,
        mut checkpoint: Checkpoint<Disk>,
    ) -> Result<(), Broken> {
        let stepped = checkpoint.step(self.random.pick(&[1, 8]));
        if matches!(stepped, Ok(true)) {
            self.within(
                20,
                Event::Local(id, self.nodes[&id].lifetime, Local::Checkpoint(checkpoint)),
            );
            return Ok(());
        }
        self.counts.journal_releases += 1;
        let released = self.running(id).journal.release(stepped.map(drop));
        if released.is_ok() {
            // An erasure goes on with the other part.
            self.start_checkpoint(id);
        }
        released.or_else(|error| self.failed(id, &error.to_string()))
    }
}

/// The background work of a journal besides its checkpoints.
fn tend(journal: &mut Journal<Disk, Disk>, now: Duration) -> Result<(), StateWriteError> {
    journal.pieces().update(now);
    write_due_pieces(journal, now);
    match journal.take_extension()? {
        Some(extension) => journal.extended(extension.run()),
        None => Ok(()),
    }
}

fn write_due_pieces(journal: &mut Journal<Disk, Disk>, now: Duration) {
    if let Some(pieces) = journal.pieces().take_due(now) {
        // No fault of the simulator lets a write to allocated blocks fail, not even a full disk.
        pieces.run().expect("the disk has space for the pieces");
    }
}
