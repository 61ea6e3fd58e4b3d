//! Background threads that make the writes of replicas durable. A job passes the threads that its steps need:
//!
//! ```text
//! shard ─▶ journal (a copy) ──────────────────────▶ raft-state ─▶ shard
//!       └▶ pool (a sync) ─▶ journal (a revocation) ─┘
//! ```
//!
//! - The journal takes small appends while several logs are busy, and short ones always. What it cannot take goes to the pool.
//! - Those appends wait in memory. Further threads write them to their segments.
//! - A thread without a backlog runs the shard with its results, and writes the responses.
//! - A shard has at most one job per partition in flight. So the queues are bounded by the number of partitions, and
//!   submitting a job never blocks.
//! - A failed sync or save is fatal and never retried: the replica is closed, and the broker stops.

mod busy;
mod cache_use;
mod jobs;
mod journal;
mod pieces;
mod shared;
mod states;
mod upkeep;

use super::queue::Queue;
pub(crate) use jobs::FlushJob;
use jobs::{Forget, JournalJob, StateJob};
pub use journal::NodeJournal;
use laminarmq::{OpenFiles, WriteBehind};
use laminarmq_broker_node::base::failure::FailStop;
use laminarmq_broker_node::base::routing::Router;
use laminarmq_broker_node::base::supervisor::spawn_blocking_thread;
use laminarmq_broker_node::config::DirectWrites;
use laminarmq_broker_node::disk::budget::DiskBudget;
use laminarmq_broker_node::disk::space::Space;
use laminarmq_broker_node::limits::PARTITIONS_MAX;
use laminarmq_broker_node::limits::journal::{DISK_WORK_LEN, DISK_WORK_THREADS};
use laminarmq_broker_node::metrics::Metrics;
use laminarmq_replica::{GroupId, GroupState, RaftStateFile, StateFs, StateWriteError};
use shared::Shared;
use std::fmt;
use std::io;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use tokio::sync::oneshot;

/// One job per partition, plus the controller's requests to remove groups.
const QUEUE_LEN: usize = PARTITIONS_MAX + 16;

/// Accepts jobs. Cheap to clone.
#[derive(Clone)]
pub struct Flusher(Arc<Shared>);

/// Handles of the flusher's threads.
#[derive(Debug)]
pub struct FlushThreads {
    flusher: Flusher,
    pool: Vec<JoinHandle<()>>,
    upkeep: JoinHandle<()>,
    pieces: JoinHandle<()>,
    disk_work: Vec<JoinHandle<()>>,
    journal: JoinHandle<()>,
    states: JoinHandle<()>,
}

impl fmt::Debug for Flusher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Flusher").finish_non_exhaustive()
    }
}

impl Flusher {
    pub fn new(
        router: Arc<Router>,
        space: Arc<Space>,
        budget: Arc<DiskBudget>,
        (write_behind, files, direct_writes): (WriteBehind, OpenFiles, DirectWrites),
        metrics: Arc<Metrics>,
        failure: FailStop,
    ) -> Self {
        write_behind.set_direct(direct_writes == DirectWrites::Always);
        if direct_writes == DirectWrites::Always && !write_behind.is_direct() {
            tracing::warn!(
                "--direct-writes always has no effect, because its buffers need a --memory of about 600 MiB"
            );
        }
        Self(Arc::new(Shared {
            syncs: Queue::new(QUEUE_LEN),
            journal: Queue::new(QUEUE_LEN),
            upkeep: Queue::new(1),
            earlier_pieces: Queue::new(1),
            disk_work: Queue::new(DISK_WORK_LEN),
            states: Queue::new(QUEUE_LEN),
            busy_logs: Mutex::default(),
            direct_writes,
            cache_use: Mutex::default(),
            write_behind,
            files,
            pressure: AtomicU64::new(0),
            budget,
            router,
            space,
            metrics,
            failure,
        }))
    }

    /// Returns the number of jobs that wait for a thread.
    pub fn waiting(&self) -> usize {
        self.0.syncs.len() + self.0.journal.len() + self.0.states.len()
    }

    /// Starts a pool of `threads`, and the other threads.
    pub fn start<F: StateFs + Send + 'static>(
        &self,
        threads: usize,
        states: RaftStateFile<F>,
        journal: NodeJournal,
    ) -> io::Result<FlushThreads> {
        let pool = (0..threads).map(|number| {
            self.spawn(&format!("flush-{number}"), move |shared| {
                shared.sync_logs(threads);
            })
        });
        let disk_work = (0..DISK_WORK_THREADS)
            .map(|number| self.spawn(&format!("write-back-{number}"), pieces::wait_for_disk));
        let schedule = journal.pieces().clone();
        Ok(FlushThreads {
            flusher: self.clone(),
            pool: pool.collect::<io::Result<_>>()?,
            upkeep: self.spawn("checkpoint", upkeep::run)?,
            pieces: self.spawn("write-behind", move |shared| {
                pieces::write(shared, &schedule);
            })?,
            disk_work: disk_work.collect::<io::Result<_>>()?,
            journal: self.spawn("journal", |it| journal::run(it, journal))?,
            states: self.spawn("raft-state", |it| states::run(it, states))?,
        })
    }

    fn spawn(
        &self,
        name: &str,
        work: impl FnOnce(&Shared) + Send + 'static,
    ) -> io::Result<JoinHandle<()>> {
        let shared = Arc::clone(&self.0);
        spawn_blocking_thread(name.to_owned(), &self.0.failure, move || work(&shared))
    }

    /// Takes the jobs of one step of a shard. Their results are sent to its mailbox.
    pub(crate) fn submit(&self, jobs: &mut Vec<FlushJob>) {
        if jobs.is_empty() {
            return;
        }
        let bytes = |jobs: &[FlushJob]| -> u64 {
            let copies = jobs.iter().filter_map(|queued| queued.job.copy_bytes());
            copies.sum::<usize>() as u64
        };
        let segment_bytes = bytes(jobs);
        if self.0.uses_journal(jobs) {
            self.0.journal.push_all(
                jobs.extract_if(.., |it| it.small_copy().is_some())
                    .map(JournalJob::Persist)
                    .collect(),
            );
        }
        self.0
            .count_writes(segment_bytes, segment_bytes - bytes(jobs));
        self.0.pass_on(jobs.drain(..));
    }

    /// Saves the state of a closed partition. There is no result.
    pub(crate) fn save_last(&self, state: GroupState) {
        drop(self.save_closed(vec![state]));
    }

    /// Saves the states of partitions that are not open. There is no result if the list is empty, or the broker is stopping.
    pub(crate) fn save_closed(
        &self,
        states: Vec<GroupState>,
    ) -> oneshot::Receiver<Result<(), StateWriteError>> {
        let (done, result) = oneshot::channel();
        self.0.states.push(StateJob::SaveClosed(states, done));
        result
    }

    /// Removes closed groups from the journal and from the raft-state file.
    pub async fn forget(&self, groups: Vec<GroupId>) {
        let (done, forgotten) = oneshot::channel();
        self.0
            .journal
            .push(JournalJob::Forget(Forget { groups, done }));
        // An error means that a thread has ended, and that the broker is stopping.
        let _ = forgotten.await;
    }
}

impl FlushThreads {
    /// Completes the queued jobs, empties the journal, and stops the threads.
    pub fn finish(self) {
        let shared = &self.flusher.0;
        // Each thread ends before those to which it passes its jobs. The guard of a thread has reported its panic.
        shared.syncs.close();
        shared.upkeep.close();
        for thread in self.pool.into_iter().chain([self.upkeep]) {
            let _ = thread.join();
        }
        shared.journal.close();
        let _ = self.journal.join();
        shared.earlier_pieces.close();
        let _ = self.pieces.join();
        shared.disk_work.close();
        shared.states.close();
        for thread in self.disk_work.into_iter().chain([self.states]) {
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests;
