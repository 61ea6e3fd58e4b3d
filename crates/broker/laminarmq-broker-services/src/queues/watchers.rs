//! What the workers that wait on this node share, for each queue.
//!
//! They take turns as the watcher of their queue, so the calls to other nodes do not grow with their number. A call cannot be
//! cancelled at its receiver, so one that is pending passes to the next watcher.

use crate::queues::limits::{REMOTE_WATCHES_MAX, WATCH_WAIT};
use futures_util::future::BoxFuture;
use laminarmq_kafka::Uuid;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Mutex as FairMutex, Semaphore};

/// The pending calls by their node. Each returns the partitions that may have a job.
pub(super) type Watches = BTreeMap<i32, BoxFuture<'static, Vec<i32>>>;

pub(super) struct JobWatchers {
    queues: Mutex<WatchedQueues>,
    pub(super) remote_watches: Arc<Semaphore>,
}

#[derive(Default)]
struct WatchedQueues {
    by_topic: BTreeMap<Uuid, Arc<FairMutex<Watches>>>,
    next_cleanup: Duration,
}

impl JobWatchers {
    pub(super) fn new() -> Self {
        Self {
            queues: Mutex::default(),
            remote_watches: Arc::new(Semaphore::new(REMOTE_WATCHES_MAX)),
        }
    }

    /// The worker that holds the lock is the watcher.
    pub(super) fn of(&self, topic: Uuid, now: Duration) -> Arc<FairMutex<Watches>> {
        let mut queues = self.queues.lock().expect("no holder panics");
        let watches = Arc::clone(queues.by_topic.entry(topic).or_default());
        if now >= queues.next_cleanup {
            queues.next_cleanup = now + 2 * WATCH_WAIT;
            queues
                .by_topic
                .retain(|_, watches| Arc::strong_count(watches) > 1);
        }
        watches
    }
}

impl std::fmt::Debug for JobWatchers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("JobWatchers")
    }
}
