//! Tells the backup about the damaged objects that reads have found, so that it saves the records that are still local.

use super::limits::{FAILURE_TIME, REMEMBERED_MAX};
use crate::{NodeContext, backup};
use laminarmq_backup::BackupError;
use laminarmq_broker_node::base::env::pause;
use laminarmq_replica::GroupId;
use std::convert::Infallible;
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

    pub(super) async fn run(&self, node: &NodeContext) -> Infallible {
        loop {
            let has_failed = !self.pending().is_empty();
            tokio::select! {
                () = self.added.notified() => {}
                () = pause(FAILURE_TIME), if has_failed => {}
            }
            let reports = std::mem::take(&mut *self.pending());
            for (group, error) in reports {
                let is_noted = match backup::agent(node) {
                    Ok(agent) => agent.report_tier_damage(group, &error).await,
                    Err(_) => false,
                };
                if !is_noted {
                    self.keep(group, error);
                }
            }
        }
    }

    fn keep(&self, group: GroupId, error: BackupError) {
        let mut pending = self.pending();
        if pending.len() < REMEMBERED_MAX {
            pending.push((group, error));
        }
    }

    fn pending(&self) -> MutexGuard<'_, Vec<(GroupId, BackupError)>> {
        self.pending.lock().expect("no holder panics")
    }
}
