//! Background threads that sync log writes and save Raft state.
//!
//! - Log files are synced by a thread pool: syncing a few files concurrently is much faster than one after the other.
//! - One thread writes the raft-state journal. It saves all pending states with one write and one sync.
//! - If a job has both, its log is synced before its state is saved. It is complete after both.
//! - A shard has at most one job per partition in flight. So the queues are bounded by the number of partitions, and
//!   submitting a job never blocks.
//! - A failed sync or save is fatal and never retried: the replica is closed, and the broker stops.

use super::queue::Queue;
use crate::base::failure::FailStop;
use crate::base::routing::{BrokerTypeConfig, Router};
use crate::base::supervisor::spawn_blocking_thread;
use crate::limits::PARTITIONS_MAX;
use crate::metrics::Metrics;
use laminarmq::{SyncDone, SyncTicket};
use laminarmq_core::shard::{Input, ShardTypeConfig};
use laminarmq_replica::{
    GroupId, GroupState, PersistDone, PersistId, PersistJob, RaftStateFile, StateFs,
};
use std::fmt;
use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use tokio::sync::oneshot;

type Job = PersistJob<<BrokerTypeConfig as ShardTypeConfig>::Env>;

/// One job per partition, plus the controller's requests to remove groups.
const QUEUE_LEN: usize = PARTITIONS_MAX + 16;

/// A job, and the shard that receives its result.
pub(crate) struct FlushJob {
    pub(crate) group: GroupId,
    pub(crate) job: Job,
    /// Number of log entries that it syncs.
    pub(crate) entries: u64,
    pub(crate) shard: usize,
}

/// A job for the journal thread.
enum StateJob {
    Save {
        group: GroupId,
        shard: usize,
        id: PersistId,
        log: Option<SyncDone>,
        state: GroupState,
    },
    SaveLast {
        state: GroupState,
    },
    Forget {
        groups: Vec<GroupId>,
        done: oneshot::Sender<()>,
    },
}

/// Accepts jobs. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Flusher {
    syncs: Arc<Queue<FlushJob>>,
    states: Arc<Queue<StateJob>>,
    metrics: Arc<Metrics>,
}

/// Handles of the flusher's threads.
#[derive(Debug)]
pub(crate) struct FlushThreads {
    flusher: Flusher,
    pool: Vec<JoinHandle<()>>,
    writer: JoinHandle<()>,
}

impl fmt::Debug for Flusher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Flusher").finish_non_exhaustive()
    }
}

impl Flusher {
    pub(crate) fn new(metrics: Arc<Metrics>) -> Self {
        Self {
            syncs: Arc::new(Queue::new(QUEUE_LEN)),
            states: Arc::new(Queue::new(QUEUE_LEN)),
            metrics,
        }
    }

    /// Returns the number of jobs that wait for a thread.
    pub(crate) fn waiting(&self) -> usize {
        self.syncs.len() + self.states.len()
    }

    /// Starts `threads` sync threads and the journal thread.
    pub(crate) fn start<F: StateFs + Send + 'static>(
        &self,
        threads: usize,
        journal: RaftStateFile<F>,
        router: &Arc<Router>,
        failure: &FailStop,
    ) -> io::Result<FlushThreads> {
        let mut pool = Vec::with_capacity(threads);
        for number in 0..threads {
            let (flusher, router) = (self.clone(), Arc::clone(router));
            let work = move || flusher.sync_loop(&router);
            pool.push(spawn_blocking_thread(
                format!("flush-{number}"),
                failure,
                work,
            )?);
        }
        let (flusher, router) = (self.clone(), Arc::clone(router));
        let work = move || flusher.state_loop(journal, &router);
        let writer = spawn_blocking_thread("raft-state".to_owned(), failure, work)?;
        Ok(FlushThreads {
            flusher: self.clone(),
            pool,
            writer,
        })
    }

    /// Submits a job. Its result is sent to the mailbox of its shard.
    pub(crate) fn submit(&self, job: FlushJob) {
        self.syncs.push(job);
    }

    /// Saves the state of a closed partition. There is no result.
    pub(crate) fn save_last(&self, state: GroupState) {
        self.states.push(StateJob::SaveLast { state });
    }

    /// Removes groups from the journal. A group whose state is being saved concurrently may remain; the next start
    /// removes it.
    pub(crate) async fn forget(&self, groups: Vec<GroupId>) {
        let (done, forgotten) = oneshot::channel();
        self.states.push(StateJob::Forget { groups, done });
        // An error means that the journal thread has ended, and that the broker is stopping.
        let _ = forgotten.await;
    }

    fn sync_loop(&self, router: &Router) {
        let probe = router.disk.probe("syncing a log", None);
        while let Some(FlushJob {
            group,
            job,
            entries,
            shard,
        }) = self.syncs.pop()
        {
            let id = job.id();
            let began = self.metrics.now();
            let log = probe.during(|| job.ticket.map(SyncTicket::run));
            self.metrics.flush.job();
            if log.is_some() {
                let took = self.metrics.since(began);
                self.metrics.flush.synced(entries, took);
            }
            match job.state {
                None => report(router, shard, group, PersistDone::new(id, log, Ok(()))),
                Some(state) => self.states.push(StateJob::Save {
                    group,
                    shard,
                    id,
                    log,
                    state,
                }),
            }
        }
    }

    fn state_loop<F: StateFs>(&self, mut journal: RaftStateFile<F>, router: &Router) {
        let probe = router.disk.probe("saving raft-state", None);
        loop {
            let jobs = self.states.pop_all();
            if jobs.is_empty() {
                return;
            }
            let mut saved = Vec::new();
            let mut states = Vec::new();
            let mut forgets = Vec::new();
            for job in jobs {
                match job {
                    StateJob::Save {
                        group,
                        shard,
                        id,
                        log,
                        state,
                    } => {
                        states.push(state);
                        saved.push((group, shard, id, log));
                    }
                    StateJob::SaveLast { state } => states.push(state),
                    StateJob::Forget { groups, done } => forgets.push((groups, done)),
                }
            }
            let result = if states.is_empty() {
                Ok(())
            } else {
                let (began, groups) = (self.metrics.now(), states.len());
                let result = probe.during(|| journal.save(states));
                let took = self.metrics.since(began);
                self.metrics.flush.saved(groups, took);
                result
            };
            for (group, shard, id, log) in saved {
                report(
                    router,
                    shard,
                    group,
                    PersistDone::new(id, log, result.clone()),
                );
            }
            for (groups, done) in forgets {
                if let Err(error) = probe.during(|| journal.remove(groups)) {
                    // If the journal is poisoned, the next save fails. A group that was not removed is harmless.
                    tracing::error!(%error, "cannot remove deleted partitions from raft-state");
                }
                let _ = done.send(());
            }
        }
    }
}

fn report(router: &Router, shard: usize, group: GroupId, done: PersistDone) {
    router.send_result(shard, Input::Persisted { group, done });
}

impl FlushThreads {
    /// Completes the queued jobs, then stops the threads.
    pub(crate) fn finish(self) {
        self.flusher.syncs.close();
        for thread in self.pool {
            // The thread's guard has reported a panic.
            let _ = thread.join();
        }
        // The pool submits jobs to the journal thread, so it must end first.
        self.flusher.states.close();
        let _ = self.writer.join();
    }
}

#[cfg(test)]
mod tests;
