//! The queues between the threads of the flusher, and the way of a job through them.

use super::busy::BusyLogs;
use super::cache_use::CacheUse;
use super::jobs::{FlushJob, JournalJob, StateJob, Upkeep};
use crate::queue::Queue;
use laminarmq::{OpenFiles, WriteBehind};
use laminarmq_broker_node::base::failure::FailStop;
use laminarmq_broker_node::base::movable::lend_thread;
use laminarmq_broker_node::base::routing::{Handover, Router};
use laminarmq_broker_node::config::DirectWrites;
use laminarmq_broker_node::disk::budget::DiskBudget;
use laminarmq_broker_node::disk::space::Space;
use laminarmq_broker_node::limits::journal::SYNC_BATCH_LEN;
use laminarmq_broker_node::metrics::Metrics;
use laminarmq_replica::PersistStep;
use laminarmq_replica::journal::DiskWork;
use laminarmq_shard::Input;
use laminarmq_shard::space::{DiskSpace, Level};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

pub(super) struct Shared {
    pub(super) syncs: Queue<FlushJob>,
    pub(super) journal: Queue<JournalJob>,
    pub(super) upkeep: Queue<Upkeep>,
    /// Wakes the thread that writes the pieces.
    pub(super) earlier_pieces: Queue<()>,
    pub(super) disk_work: Queue<DiskWork>,
    pub(super) states: Queue<StateJob>,
    pub(super) busy_logs: Mutex<BusyLogs>,
    pub(super) direct_writes: DirectWrites,
    pub(super) cache_use: Mutex<CacheUse>,
    pub(super) write_behind: WriteBehind,
    pub(super) files: OpenFiles,
    /// See [`Journal::pressure`](laminarmq_replica::journal::Journal::pressure).
    pub(super) pressure: AtomicU64,
    pub(super) budget: Arc<DiskBudget>,
    pub(super) router: Arc<Router>,
    pub(super) space: Arc<Space>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) failure: FailStop,
}

impl Shared {
    pub(super) fn uses_journal(&self, jobs: &[FlushJob]) -> bool {
        let small = jobs
            .iter()
            .filter_map(|it| Some((it.job.group, it.small_copy()?)));
        let mut logs = self.busy_logs.lock().expect("no holder panics");
        logs.need_journal(small) && self.space.level() == Level::Open
    }

    /// Turns direct writes on or off according to these and earlier bytes.
    pub(super) fn count_writes(&self, segment_bytes: u64, journal_bytes: u64) {
        if self.direct_writes != DirectWrites::Auto {
            return;
        }
        let mut cache = self.cache_use.lock().expect("no holder panics");
        cache.count(segment_bytes, journal_bytes);
        let decided = cache.decide(self.budget.now(), self.files.read_bytes());
        if let Some(is_direct) = decided.filter(|wanted| *wanted != self.write_behind.is_direct()) {
            self.write_behind.set_direct(is_direct);
            self.earlier_pieces.push_if_empty(());
        }
    }

    /// Hands jobs to the threads of their next steps, once per thread.
    pub(super) fn pass_on(&self, jobs: impl IntoIterator<Item = FlushJob>) {
        for (shard, input) in self.sort(jobs).drain() {
            self.router.send_result(shard, input);
        }
    }

    /// As [`Self::pass_on`]. While `is_idle`, this thread also runs the shards with the results, and writes the responses.
    pub(super) fn complete(
        &self,
        jobs: impl IntoIterator<Item = FlushJob>,
        is_idle: impl Fn() -> bool,
    ) {
        let mut results = self.sort(jobs);
        let apply = || {
            for (shard, mut input) in results.drain() {
                if is_idle() {
                    let Some(rest) = self.router.step_here(shard, input) else {
                        continue;
                    };
                    input = rest;
                }
                self.router.send_result(shard, input);
            }
        };
        lend_thread(apply, &is_idle);
    }

    /// Hands over the jobs that have further steps, and returns the results of the others.
    fn sort(&self, jobs: impl IntoIterator<Item = FlushJob>) -> Handover {
        let mut syncs = Vec::new();
        let mut revocations = Vec::new();
        let mut states = Vec::new();
        let mut results = Handover::default();
        for it in jobs {
            match it.job.next_step() {
                PersistStep::Log => syncs.push(it),
                PersistStep::Revoke => revocations.push(JournalJob::Persist(it)),
                PersistStep::State => states.push(StateJob::Save(it)),
                PersistStep::Done => {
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
        self.syncs.push_all(syncs);
        self.journal.push_all(revocations);
        self.states.push_all(states);
        results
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
            let last = later.len();
            for (number, mut it) in jobs.into_iter().enumerate() {
                let began = self.metrics.now();
                probe.during(|| it.job.sync_log());
                self.metrics
                    .flush
                    .synced(it.entries, self.metrics.since(began));
                self.complete([it], || number == last && self.syncs.len() == 0);
            }
        }
    }
}
