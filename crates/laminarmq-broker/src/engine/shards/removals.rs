//! Deletes the segments of trimmed partitions, so that no shard waits for it.

use crate::base::failure::FailStop;
use laminarmq::PrefixRemoval;
use laminarmq_replica::GroupId;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::{Notify, watch};

/// The pending jobs: at most one per partition.
#[derive(Debug, Default)]
pub(crate) struct Removals {
    jobs: Mutex<BTreeMap<GroupId, PrefixRemoval>>,
    added: Notify,
}

impl Removals {
    pub(super) fn submit(&self, group: GroupId, job: PrefixRemoval) {
        self.jobs
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(group, job);
        self.added.notify_one();
    }

    /// Runs the jobs until the broker stops. Blocks, so it needs a thread of its own.
    pub(crate) async fn run(
        self: Arc<Self>,
        failure: FailStop,
        mut stopping: watch::Receiver<bool>,
    ) {
        loop {
            tokio::select! {
                () = self.added.notified() => {}
                _ = stopping.wait_for(|stop| *stop) => return,
            }
            let jobs =
                std::mem::take(&mut *self.jobs.lock().unwrap_or_else(PoisonError::into_inner));
            for (group, job) in jobs {
                if let Err(error) = job.run() {
                    return failure.set(&format!("partition group {group}: {error}"));
                }
            }
        }
    }
}
