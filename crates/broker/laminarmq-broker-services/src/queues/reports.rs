//! The progress of the share groups in the partitions that this node leads, for metrics and health.

use super::signals::SharedPartition;
use laminarmq_shard::queues::Progress;
use laminarmq_types::queues::Kind;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

#[derive(Debug, Clone)]
pub struct QueueReport {
    pub topic: String,
    pub partition: i32,
    pub group: Arc<str>,
    pub kind: Kind,
    pub progress: Progress,
    /// Why its failed jobs cannot be moved.
    pub(crate) dead_letter_error: Option<String>,
}

impl QueueReport {
    /// The order of the reports.
    pub fn key(&self) -> (&str, i32, &str) {
        (&self.topic, self.partition, &self.group)
    }
}

#[derive(Debug, Default)]
pub struct QueueReports(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    latest: Arc<Vec<QueueReport>>,
    dead_letter_errors: BTreeMap<SharedPartition, String>,
}

impl QueueReports {
    /// They are about a second old.
    pub fn latest(&self) -> Arc<Vec<QueueReport>> {
        Arc::clone(&self.lock().latest)
    }

    /// Replaces all reports. An error lasts while its partition has failed jobs.
    pub(crate) fn publish(&self, reports: Vec<(SharedPartition, QueueReport)>) {
        let mut state = self.lock();
        let mut errors = std::mem::take(&mut state.dead_letter_errors);
        let mut latest = Vec::with_capacity(reports.len());
        for (source, mut report) in reports {
            if let Some(error) = errors
                .remove(&source)
                .filter(|_| report.progress.failed > 0)
            {
                report.dead_letter_error = Some(error.clone());
                state.dead_letter_errors.insert(source, error);
            }
            latest.push(report);
        }
        latest.sort_unstable_by(|one, other| one.key().cmp(&other.key()));
        state.latest = Arc::new(latest);
    }

    /// Records the result of an attempt to move dead letters. Returns the error of the attempt before it.
    pub(crate) fn set_dead_letter_error(
        &self,
        source: &SharedPartition,
        error: Option<String>,
    ) -> Option<String> {
        let errors = &mut self.lock().dead_letter_errors;
        match error {
            Some(error) => errors.insert(source.clone(), error),
            None => errors.remove(source),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder panics")
    }
}
