//! Status that a shard publishes about a partition, and notification of fetches that wait for new records.
//!
//! To miss no update, a waiter reads [`PartitionWatch::version`] *before* it queries the shard, and passes it to
//! [`Waiter::watch`] if the response was not sufficient. If the partition has changed since, the waiter wakes
//! immediately.

use laminarmq_core::shard::PartitionStatus;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Notify;

/// Status of one partition, and the fetches that wait for a change.
#[derive(Debug, Default)]
pub(crate) struct PartitionWatch {
    /// Incremented by every change. Written with the lock held, read without it.
    version: AtomicU64,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    status: PartitionStatus,
    waiting: Vec<Arc<Notify>>,
}

impl PartitionWatch {
    /// Returns the version of the latest change.
    pub(crate) fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    pub(crate) fn status(&self) -> PartitionStatus {
        self.lock().status
    }

    /// Publishes a new status and wakes all waiters.
    pub(crate) fn update(&self, status: PartitionStatus) {
        let mut inner = self.lock();
        inner.status = status;
        self.wake(inner);
    }

    /// Wakes all waiters, because the partition was removed.
    pub(crate) fn close(&self) {
        self.wake(self.lock());
    }

    fn wake(&self, mut inner: MutexGuard<'_, Inner>) {
        self.version.fetch_add(1, Ordering::Release);
        let waiting = std::mem::take(&mut inner.waiting);
        drop(inner);
        for notify in waiting {
            notify.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no holder panics")
    }
}

/// Waits for a change of any watched partition. Dropping it unregisters it from all of them.
#[derive(Debug)]
pub(crate) struct Waiter<R: AsRef<PartitionWatch>> {
    notify: Arc<Notify>,
    watched: Vec<R>,
}

impl<R: AsRef<PartitionWatch>> Waiter<R> {
    pub(crate) fn new() -> Self {
        Self {
            notify: Arc::new(Notify::new()),
            watched: Vec::new(),
        }
    }

    /// Adds a partition: the waiter wakes once its version differs from `version`.
    pub(crate) fn watch(&mut self, partition: R, version: u64) {
        let watch = partition.as_ref();
        let mut inner = watch.lock();
        if watch.version() == version {
            inner.waiting.push(Arc::clone(&self.notify));
            drop(inner);
            self.watched.push(partition);
        } else {
            self.notify.notify_one();
        }
    }

    /// Returns once one of the partitions has changed.
    pub(crate) async fn changed(&self) {
        self.notify.notified().await;
    }
}

impl<R: AsRef<PartitionWatch>> Drop for Waiter<R> {
    fn drop(&mut self) {
        for partition in &self.watched {
            let mut inner = partition.as_ref().lock();
            inner
                .waiting
                .retain(|notify| !Arc::ptr_eq(notify, &self.notify));
        }
    }
}

impl AsRef<PartitionWatch> for Arc<super::Route> {
    fn as_ref(&self) -> &PartitionWatch {
        &self.watch
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_replica::Offset;

    fn at(offset: u64) -> PartitionStatus {
        PartitionStatus {
            high_watermark: Some(Offset(offset)),
            ..PartitionStatus::default()
        }
    }

    /// The paused clock advances only when all tasks are idle, so this takes no real time.
    async fn in_time(waiter: &Waiter<Arc<PartitionWatch>>) {
        let second = std::time::Duration::from_secs(1);
        tokio::time::timeout(second, waiter.changed())
            .await
            .expect("the waiter wakes");
    }

    #[tokio::test(start_paused = true)]
    async fn change_before_wait_is_not_missed() {
        let watch = Arc::new(PartitionWatch::default());
        let version = watch.version();
        watch.update(at(5));
        let mut waiter = Waiter::new();
        waiter.watch(Arc::clone(&watch), version);
        in_time(&waiter).await;
        assert_eq!(watch.status(), at(5));
    }

    #[tokio::test(start_paused = true)]
    async fn waiter_is_woken_by_any_partition_and_removed_on_drop() {
        let watches: Vec<_> = (0..3)
            .map(|_| Arc::new(PartitionWatch::default()))
            .collect();
        let mut waiter = Waiter::new();
        for watch in &watches {
            waiter.watch(Arc::clone(watch), watch.version());
        }
        let second = Arc::clone(&watches[1]);
        tokio::spawn(async move { second.update(at(1)) });
        in_time(&waiter).await;
        let waiting = |n: usize| watches[n].lock().waiting.len();
        assert_eq!([waiting(0), waiting(1), waiting(2)], [1, 0, 1]);
        drop(waiter);
        assert_eq!([waiting(0), waiting(1), waiting(2)], [0, 0, 0]);
    }

    #[tokio::test(start_paused = true)]
    async fn removed_partition_wakes_its_waiters() {
        let watch = Arc::new(PartitionWatch::default());
        let mut waiter = Waiter::new();
        waiter.watch(Arc::clone(&watch), watch.version());
        watch.close();
        in_time(&waiter).await;
    }
}
