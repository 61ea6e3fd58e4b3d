//! The state that the services, the tasks and the shards of a node share for queues.

use super::read_positions::KnownPositions;
use super::reports::QueueReports;
use super::schedules::reports::ScheduleReports;
use super::seen_keys::SeenKeys;
use super::signals::QueueSignals;
use super::watchers::JobWatchers;
use super::windows::Windows;
use laminarmq_shard::queues::QueueBudget;
use std::sync::Arc;

#[derive(Debug)]
pub struct Queues {
    pub budget: Arc<QueueBudget>,
    pub signals: Arc<QueueSignals>,
    pub reports: QueueReports,
    pub(super) schedules: ScheduleReports,
    pub(crate) read_positions: KnownPositions,
    pub(crate) seen_keys: SeenKeys,
    pub(super) watchers: JobWatchers,
    pub(super) windows: Arc<Windows>,
}

impl Queues {
    pub fn new(budget: Arc<QueueBudget>) -> Self {
        Self {
            budget,
            signals: Arc::default(),
            reports: QueueReports::default(),
            schedules: ScheduleReports::default(),
            read_positions: KnownPositions::default(),
            seen_keys: SeenKeys::default(),
            watchers: JobWatchers::new(),
            windows: Arc::default(),
        }
    }
}
