//! Queues the reports of damaged objects for the backup, which uploads the records again that are still local.

use super::limits::{FAILURE_TIME, REPORTS_MAX};
use futures_util::{StreamExt, stream};
use laminarmq_backup::{Agent, BackupError};
use laminarmq_broker_node::base::env::pause;
use laminarmq_replica::{GroupId, Offset};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard};
use tokio::sync::Notify;

pub(super) struct DamageReport {
    /// The offset up to which the object is known to be unreadable.
    pub(super) end: Offset,
    pub(super) error: BackupError,
}

/// A partition has only the report that ends last, because earlier objects have no local records.
type Reports = BTreeMap<GroupId, DamageReport>;

#[derive(Default)]
pub(crate) struct DamageReports {
    /// Those that the backup has not taken note of yet.
    pending: Mutex<Reports>,
    added: Notify,
}

impl DamageReports {
    pub(super) fn add(&self, group: GroupId, report: DamageReport) {
        self.keep(group, report);
        self.added.notify_one();
    }

    /// Passes the reports to the backup. It must not share a thread with the downloads, because the retries of many readers would delay
    /// it while evictions continue.
    pub(crate) async fn send(&self, agent: &Agent) -> Infallible {
        let send_one = |(group, report): (GroupId, DamageReport)| async move {
            if !agent.report_tier_damage(group, &report.error).await {
                self.keep(group, report);
            }
        };
        loop {
            let reports = stream::iter(self.take().await);
            reports.for_each_concurrent(REPORTS_MAX, send_one).await;
        }
    }

    /// Waits for a new report, or until the failed ones are due again, and returns all.
    async fn take(&self) -> Reports {
        let has_failed = !self.pending().is_empty();
        tokio::select! {
            () = self.added.notified() => {}
            () = pause(FAILURE_TIME), if has_failed => {}
        }
        std::mem::take(&mut *self.pending())
    }

    /// Keeps a report that has failed for a later attempt.
    fn keep(&self, group: GroupId, report: DamageReport) {
        let mut pending = self.pending();
        if pending
            .get(&group)
            .is_none_or(|known| known.end <= report.end)
        {
            pending.insert(group, report);
        }
    }

    fn pending(&self) -> MutexGuard<'_, Reports> {
        self.pending.lock().expect("no holder panics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_partition_keeps_the_report_that_ends_last() {
        let reports = DamageReports::default();
        for (group, end) in [(1, 50), (2, 10), (2, 30), (2, 20)] {
            let report = DamageReport {
                end: Offset(end),
                error: BackupError::Missing(String::new()),
            };
            reports.add(GroupId(group), report);
        }
        let ends = Vec::from_iter(reports.pending().values().map(|report| report.end.get()));
        assert_eq!(ends, [50, 30]);
    }
}
