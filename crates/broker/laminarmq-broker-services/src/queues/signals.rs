//! What shards ask of the tasks for queues. A shard never waits for those, and no signal is lost: repeated ones are merged.

use laminarmq::FileEnv;
use laminarmq_broker_engine::shards::QueueObserver;
use laminarmq_replica::GroupId;
use laminarmq_shard::queues::ReadJob;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::Notify;

/// A partition, and the name of one of its share groups.
pub(crate) type SharedPartition = (GroupId, Arc<str>);

#[derive(Default)]
pub struct QueueSignals {
    has_share_groups: AtomicBool,
    timers: Mutex<Timers>,
    /// There is a new first timer.
    pub(crate) timers_changed: Notify,
    failures: Mutex<BTreeSet<SharedPartition>>,
    pub(crate) failures_changed: Notify,
    /// A dispatcher plans its next read only after the result of the last one, which bounds these.
    tier_reads: Mutex<VecDeque<(GroupId, ReadJob<FileEnv>)>>,
    pub(crate) tier_reads_changed: Notify,
}

impl std::fmt::Debug for QueueSignals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("QueueSignals").finish_non_exhaustive()
    }
}

/// At most one for each partition, in steady time.
#[derive(Debug, Default)]
struct Timers {
    by_partition: BTreeMap<GroupId, Duration>,
    by_time: BTreeSet<(Duration, GroupId)>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder panics")
}

impl QueueSignals {
    /// Whether a partition of this process has ever had a share group.
    pub(crate) fn has_share_groups(&self) -> bool {
        self.has_share_groups.load(Ordering::Relaxed)
    }

    pub(crate) fn next_timer(&self) -> Option<Duration> {
        lock(&self.timers).by_time.first().map(|(at, _)| *at)
    }

    pub(crate) fn take_due_timer(&self, now: Duration) -> Option<GroupId> {
        let mut timers = lock(&self.timers);
        let (at, partition) = *timers.by_time.first().filter(|(at, _)| *at <= now)?;
        timers.by_time.remove(&(at, partition));
        timers.by_partition.remove(&partition);
        Some(partition)
    }

    pub(crate) fn take_tier_read(&self) -> Option<(GroupId, ReadJob<FileEnv>)> {
        lock(&self.tier_reads).pop_front()
    }

    /// Takes the next one after `last` that is not busy, so that each gets its turn.
    pub(crate) fn take_failures(
        &self,
        last: &SharedPartition,
        busy: &BTreeSet<SharedPartition>,
    ) -> Option<SharedPartition> {
        let mut failures = lock(&self.failures);
        let later = failures.range(last..).filter(|it| *it != last);
        let next = later
            .chain(&*failures)
            .find(|it| !busy.contains(it))?
            .clone();
        failures.take(&next)
    }
}

impl QueueObserver for QueueSignals {
    fn record_share_groups(&self) {
        if !self.has_share_groups() {
            self.has_share_groups.store(true, Ordering::Relaxed);
        }
    }

    fn set_timer(&self, partition: GroupId, at: Duration) {
        let mut timers = lock(&self.timers);
        if let Some(before) = timers.by_partition.insert(partition, at) {
            timers.by_time.remove(&(before, partition));
        }
        timers.by_time.insert((at, partition));
        if timers.by_time.first() == Some(&(at, partition)) {
            self.timers_changed.notify_one();
        }
    }

    fn report_failures(&self, partition: GroupId, group: Arc<str>) {
        lock(&self.failures).insert((partition, group));
        self.failures_changed.notify_one();
    }

    fn read_tier(&self, partition: GroupId, job: ReadJob<FileEnv>) {
        lock(&self.tier_reads).push_back((partition, job));
        self.tier_reads_changed.notify_one();
    }
}
