//! Queues the reports of damaged objects for the backup, which uploads the records again that are still local.

use super::limits::{FAILURE_TIME, REMEMBERED_MAX};
use super::position::Position;
use laminarmq_backup::BackupError;
use laminarmq_broker_node::base::env::pause;
use laminarmq_replica::Offset;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// The errors of reads, by their positions.
type Reports = BTreeMap<Position, BackupError>;

#[derive(Default)]
pub(super) struct DamageReports {
    /// The errors that the backup has not taken note of yet.
    pending: Mutex<Reports>,
    added: Notify,
}

impl DamageReports {
    pub(super) fn add(&self, position: Position, error: BackupError) {
        self.keep(position, error);
        self.added.notify_one();
    }

    /// Waits for a new report, or until the failed ones are due again, and returns all.
    pub(super) async fn take(&self) -> Reports {
        let has_failed = !self.pending().is_empty();
        tokio::select! {
            () = self.added.notified() => {}
            () = pause(FAILURE_TIME), if has_failed => {}
        }
        std::mem::take(&mut *self.pending())
    }

    /// Keeps a report that has failed for a later attempt. Beyond the limit, a partition still keeps its last one, because only that
    /// object can also have local records.
    pub(super) fn keep(&self, position: Position, error: BackupError) {
        let mut pending = self.pending();
        pending.insert(position, error);
        let mut of_partition =
            pending.range(position.at(Offset(0))..=position.at(Offset(u64::MAX)));
        if pending.len() > REMEMBERED_MAX
            && let (Some((&first, _)), Some(_)) = (of_partition.next(), of_partition.next())
        {
            pending.remove(&first);
        }
    }

    fn pending(&self) -> MutexGuard<'_, Reports> {
        self.pending.lock().expect("no holder panics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_replica::GroupId;

    #[test]
    fn full_queue_keeps_the_last_report_of_each_partition() {
        let at = |group, offset| Position {
            group: GroupId(group),
            offset: Offset(offset),
        };
        let reports = DamageReports::default();
        let many = (0..2 * REMEMBERED_MAX as u64).map(|offset| at(1, offset));
        for position in many.chain([at(2, 10), at(2, 30), at(2, 20)]) {
            reports.add(position, BackupError::Missing(String::new()));
        }
        let pending = reports.pending();
        assert_eq!(pending.len(), REMEMBERED_MAX + 1);
        let last = Vec::from_iter(pending.keys().rev().take(2).copied());
        assert_eq!(last, [at(2, 30), at(1, 2 * REMEMBERED_MAX as u64 - 1)]);
    }
}
