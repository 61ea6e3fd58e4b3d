//! Divides compaction into steps for the budget of the disk. Its processor time counts as work, too.

use crate::NodeContext;
use laminarmq_broker_node::disk::budget::Urgency;
use laminarmq_broker_node::limits::{COMPACTION_STEP_BYTES, SPACE_RETRY_EVERY};
use std::sync::Arc;
use std::time::Duration;

/// Alternates work and pauses, for one round over the due partitions.
pub(super) struct Pace {
    context: Arc<NodeContext>,
    began: Duration,
    /// The duration of the round before.
    previous: Duration,
    /// Number of bytes since the last pause.
    bytes: usize,
    /// The end of the last pause.
    since: Duration,
}

/// If a round outlasts the interval of the checks, whatever is due next has to wait for it.
fn urgency_of(round: Duration, interval: Duration) -> Urgency {
    if round > interval {
        Urgency::Behind
    } else {
        Urgency::Normal
    }
}

impl Pace {
    pub(super) fn new(context: Arc<NodeContext>, previous: Duration) -> Self {
        let began = context.disk.budget.now();
        Self {
            context,
            began,
            previous,
            bytes: 0,
            since: began,
        }
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.context.disk.budget.now().saturating_sub(self.began)
    }

    /// Whether the broker neither stops nor has failed.
    pub(super) fn goes_on(&self) -> bool {
        let NodeContext {
            stopping, failure, ..
        } = &*self.context;
        // An error means that the broker was dropped without a shutdown.
        let is_stopping = *stopping.borrow() || stopping.has_changed().is_err();
        !is_stopping && !failure.is_set()
    }

    /// Reports that a record was processed, and pauses if it is time to. Returns whether to go on.
    pub(super) fn step(&mut self, bytes: usize) -> bool {
        // Small records take time, too.
        self.bytes += bytes + 64;
        if self.bytes < COMPACTION_STEP_BYTES {
            return true;
        }
        self.pause();
        self.goes_on()
    }

    /// Pays for the work since the last pause.
    fn pause(&mut self) {
        let budget = &self.context.disk.budget;
        budget.pause_after(self.since, self.urgency());
        (self.bytes, self.since) = (0, budget.now());
    }

    /// Waits for other background work, unless compaction is urgent.
    pub(super) fn wait_until(&mut self, is_ready: impl Fn() -> bool) {
        self.pause();
        while !is_ready() && self.urgency() == Urgency::Normal && self.goes_on() {
            std::thread::park_timeout(SPACE_RETRY_EVERY);
        }
        self.since = self.context.disk.budget.now();
    }

    fn urgency(&self) -> Urgency {
        if self.context.disk.space.is_filling() {
            return Urgency::Critical;
        }
        urgency_of(
            self.elapsed().max(self.previous),
            self.context.config.retention_check,
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_are_shorter_only_after_a_round_that_outlasted_the_interval() {
        let urgency = |ms| urgency_of(Duration::from_millis(ms), Duration::from_secs(30));
        assert_eq!(
            [30_000, 30_001].map(urgency),
            [Urgency::Normal, Urgency::Behind]
        );
    }
}
