//! Queues the reports of damaged objects for the backup, which uploads the records again that are still local.

use super::limits::{FAILURE_TIME, REMEMBERED_MAX};
use laminarmq_backup::BackupError;
use laminarmq_broker_node::base::env::pause;
use laminarmq_replica::GroupId;
use std::sync::{Mutex, MutexGuard};
use tokio::sync::Notify;

#[derive(Default)]
pub(super) struct DamageReports {
    /// The errors that the backup has not taken note of yet.
    pending: Mutex<Vec<(GroupId, BackupError)>>,
    added: Notify,
}

impl DamageReports {
    pub(super) fn add(&self, group: GroupId, error: BackupError) {
        self.keep(group, error);
        self.added.notify_one();
    }

    /// Waits for a new report, or until the failed ones are due again, and returns all.
    pub(super) async fn take(&self) -> Vec<(GroupId, BackupError)> {
        let has_failed = !self.pending().is_empty();
        tokio::select! {
            () = self.added.notified() => {}
            () = pause(FAILURE_TIME), if has_failed => {}
        }
        std::mem::take(&mut *self.pending())
    }

    /// Keeps a report that has failed for a later attempt.
    pub(super) fn keep(&self, group: GroupId, error: BackupError) {
        let mut pending = self.pending();
        if pending.len() < REMEMBERED_MAX {
            pending.push((group, error));
        }
    }

    fn pending(&self) -> MutexGuard<'_, Vec<(GroupId, BackupError)>> {
        self.pending.lock().expect("no holder panics")
    }
}
