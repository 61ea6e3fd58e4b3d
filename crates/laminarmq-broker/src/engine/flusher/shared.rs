//! The queues between the threads of the flusher, and the way of a job through them.

use super::jobs::{FlushJob, JournalJob, StateJob};
use crate::base::failure::FailStop;
use crate::base::routing::{Handover, Router};
use crate::disk::space::Space;
use crate::engine::queue::Queue;
use crate::limits::journal::{BUSY_LOGS_MIN, LINGER_HANDOVERS, SYNC_BATCH_LEN};
use crate::metrics::Metrics;
use laminarmq::FileEnv;
use laminarmq_core::shard::Input;
use laminarmq_core::space::{DiskSpace, Level};
use laminarmq_replica::PersistStep;
use laminarmq_replica::journal::Checkpoint;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

pub(super) struct Shared {
    pub(super) syncs: Queue<FlushJob>,
    pub(super) journal: Queue<JournalJob>,
    pub(super) checkpoints: Queue<Checkpoint<FileEnv>>,
    pub(super) states: Queue<StateJob>,
    /// Whether the feature level of the journal is finalized.
    pub(super) has_journal: AtomicBool,
    pub(super) in_flight: AtomicUsize,
    /// The number of hand-overs for which the journal stays in use.
    pub(super) linger: AtomicUsize,
    pub(super) router: Arc<Router>,
    pub(super) space: Arc<Space>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) failure: FailStop,
}

impl Shared {
    pub(super) fn uses_journal(&self, in_flight: usize) -> bool {
        if in_flight >= BUSY_LOGS_MIN {
            self.linger.store(LINGER_HANDOVERS, Relaxed);
        }
        self.linger
            .fetch_update(Relaxed, Relaxed, |left| left.checked_sub(1))
            .is_ok()
            && self.has_journal.load(Relaxed)
            && self.space.level() == Level::Open
    }

    /// Hands jobs to the threads of their next steps, once per thread.
    pub(super) fn pass_on(&self, jobs: impl IntoIterator<Item = FlushJob>) {
        let (mut syncs, mut revocations, mut states) = (Vec::new(), Vec::new(), Vec::new());
        let mut results = Handover::default();
        for it in jobs {
            match it.job.next_step() {
                PersistStep::Log => syncs.push(it),
                PersistStep::Revoke => revocations.push(JournalJob::Persist(it)),
                PersistStep::State => states.push(StateJob::Save(it)),
                PersistStep::Done => {
                    self.in_flight.fetch_sub(1, Relaxed);
                    self.metrics.flush.job();
                    results.add(
                        it.shard,
                        Input::Persisted {
                            group: it.job.group,
                            done: it.job.finish(),
                        },
                    );
                }
            }
        }
        for (shard, input) in results.drain() {
            self.router.send_result(shard, input);
        }
        self.syncs.push_all(syncs);
        self.journal.push_all(revocations);
        self.states.push_all(states);
    }

    pub(super) fn sync_logs(&self, threads: usize) {
        let probe = self.router.disk.probe("syncing a log", None);
        loop {
            let jobs = self.syncs.pop_share(threads, SYNC_BATCH_LEN);
            let Some((_, later)) = jobs.split_first() else {
                return;
            };
            for ticket in later.iter().filter_map(|it| it.job.ticket.as_ref()) {
                probe.during(|| ticket.start_write_back());
            }
            for mut it in jobs {
                let began = self.metrics.now();
                probe.during(|| it.job.sync_log());
                self.metrics
                    .flush
                    .synced(it.entries, self.metrics.since(began));
                self.pass_on([it]);
            }
        }
    }
}
