//! Status that a shard publishes about a partition, and notification of fetches that wait for new records.
//!
//! To miss no update, a waiter reads [`PartitionWatch::version`] *before* it queries the shard, and passes it to
//! [`Waiter::watch`] if the response was not sufficient. If the partition has changed since, the waiter wakes
//! immediately.

use laminarmq_replica::Offset;
use laminarmq_shard::PartitionStatus;
use std::collections::hash_map::{Entry, HashMap};
use std::ops::RangeBounds;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Notify;

/// Status of one partition, and the fetches that wait for a change.
#[derive(Debug, Default)]
pub struct PartitionWatch {
    /// Incremented by every change. Written with the lock held, read without it.
    version: AtomicU64,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    status: PartitionStatus,
    waiting: Vec<Waiting>,
}

#[derive(Debug)]
struct Waiting {
    signal: Arc<Signal>,
    key: usize,
    /// The offset whose download from the tier it also waits for.
    download: Option<Offset>,
}

impl PartitionWatch {
    /// Returns the version of the latest change.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    pub fn status(&self) -> PartitionStatus {
        self.lock().status
    }

    /// Publishes a new status and wakes all waiters.
    #[inline]
    pub fn update(&self, status: PartitionStatus) {
        let mut inner = self.lock();
        inner.status = status;
        self.wake(inner);
    }

    /// Wakes all waiters, because the partition was removed.
    pub fn close(&self) {
        self.wake(self.lock());
    }

    /// Wakes only those that wait for the download of one of these offsets. A partition may have hundreds of other readers.
    pub fn wake_for_download(&self, offsets: impl RangeBounds<Offset>) {
        let mut inner = self.lock();
        self.version.fetch_add(1, Ordering::Release);
        let is_affected = |waiting: &mut Waiting| {
            waiting
                .download
                .is_some_and(|offset| offsets.contains(&offset))
        };
        let affected: Vec<_> = inner.waiting.extract_if(.., is_affected).collect();
        drop(inner);
        for Waiting { signal, key, .. } in affected {
            signal.raise(key);
        }
    }

    fn wake(&self, mut inner: MutexGuard<'_, Inner>) {
        self.version.fetch_add(1, Ordering::Release);
        if inner.waiting.is_empty() {
            return;
        }
        let waiting = std::mem::take(&mut inner.waiting);
        drop(inner);
        for Waiting { signal, key, .. } in waiting {
            signal.raise(key);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no holder panics")
    }
}

/// The keys of the partitions that have changed, for one waiter.
#[derive(Debug, Default)]
struct Signal {
    changed: Mutex<Vec<usize>>,
    notify: Notify,
}

impl Signal {
    fn raise(&self, key: usize) {
        self.changed.lock().expect("no holder panics").push(key);
        self.notify.notify_one();
    }
}

/// Waits for a change of any watched partition, and tells which have changed. Each is reported once, and must then be watched again.
/// Dropping the waiter unregisters it from all of them.
#[derive(Debug)]
pub struct Waiter<R: AsRef<PartitionWatch>> {
    signal: Arc<Signal>,
    watched: HashMap<usize, R>,
}

impl<R: AsRef<PartitionWatch>> Default for Waiter<R> {
    fn default() -> Self {
        Self::new()
    }
}

impl<R: AsRef<PartitionWatch>> Waiter<R> {
    pub fn new() -> Self {
        Self {
            signal: Arc::default(),
            watched: HashMap::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.watched.is_empty()
    }

    /// Adds a partition unless its key is watched: the waiter wakes once its version differs from `version`.
    pub fn watch(&mut self, key: usize, partition: R, version: u64) {
        self.watch_download(key, partition, version, None);
    }

    /// As [`Self::watch`], and wakes also for the download of an offset from the partition's tier.
    pub fn watch_download(
        &mut self,
        key: usize,
        partition: R,
        version: u64,
        download: Option<Offset>,
    ) {
        let Entry::Vacant(entry) = self.watched.entry(key) else {
            return;
        };
        let watch = R::as_ref(entry.insert(partition));
        let mut inner = watch.lock();
        if watch.version() == version {
            inner.waiting.push(Waiting {
                signal: Arc::clone(&self.signal),
                key,
                download,
            });
        } else {
            self.signal.raise(key);
        }
    }

    pub fn unwatch(&mut self, key: usize) {
        if let Some(partition) = self.watched.remove(&key) {
            self.unregister(key, &partition);
        }
    }

    fn unregister(&self, key: usize, partition: &R) {
        let waiting = &mut partition.as_ref().lock().waiting;
        waiting.retain(|other| !(other.key == key && Arc::ptr_eq(&other.signal, &self.signal)));
    }

    /// Returns once one of the partitions has changed, and sometimes earlier.
    pub async fn changed(&self) {
        self.signal.notify.notified().await;
    }

    /// Returns the keys of the partitions that have changed, and stops watching them.
    pub fn take_changed(&mut self) -> Vec<usize> {
        let mut changed =
            std::mem::take(&mut *self.signal.changed.lock().expect("no holder panics"));
        // A key may have been raised before it was unwatched and used again, so its partition may still have the waiter.
        changed.retain(|key| {
            self.watched
                .remove(key)
                .inspect(|watched| self.unregister(*key, watched))
                .is_some()
        });
        changed
    }
}

impl<R: AsRef<PartitionWatch>> Drop for Waiter<R> {
    fn drop(&mut self) {
        for (key, partition) in &self.watched {
            self.unregister(*key, partition);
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
        waiter.watch(0, Arc::clone(&watch), version);
        in_time(&waiter).await;
        assert_eq!(watch.status(), at(5));
    }

    #[tokio::test(start_paused = true)]
    async fn waiter_is_woken_by_any_partition_and_removed_on_drop() {
        let watches: Vec<_> = (0..3)
            .map(|_| Arc::new(PartitionWatch::default()))
            .collect();
        let mut waiter = Waiter::new();
        for (key, watch) in watches.iter().enumerate() {
            waiter.watch(key, Arc::clone(watch), watch.version());
        }
        let second = Arc::clone(&watches[1]);
        tokio::spawn(async move { second.update(at(1)) });
        in_time(&waiter).await;
        let waiting = |n: usize| watches[n].lock().waiting.len();
        assert_eq!([waiting(0), waiting(1), waiting(2)], [1, 0, 1]);
        assert_eq!(waiter.take_changed(), [1]);
        drop(waiter);
        assert_eq!([waiting(0), waiting(1), waiting(2)], [0, 0, 0]);
    }

    #[test]
    fn download_wakes_only_its_readers() {
        let watch = Arc::new(PartitionWatch::default());
        let mut waiter = Waiter::new();
        for (key, offset) in [None, Some(5), Some(10)].into_iter().enumerate() {
            waiter.watch_download(key, Arc::clone(&watch), watch.version(), offset.map(Offset));
        }
        watch.wake_for_download(Offset(0)..Offset(10));
        assert_eq!(waiter.take_changed(), [1]);
        watch.update(at(20));
        assert_eq!(waiter.take_changed(), [0, 2]);
    }

    #[tokio::test(start_paused = true)]
    async fn removed_partition_wakes_its_waiters() {
        let watch = Arc::new(PartitionWatch::default());
        let mut waiter = Waiter::new();
        waiter.watch(0, Arc::clone(&watch), watch.version());
        watch.close();
        in_time(&waiter).await;
    }
}
