//! Limits the load of compaction on the disk and the processor.

use crate::base::env::Env;
use crate::base::failure::FailStop;
use crate::limits::{COMPACTION_PAUSE_MAX, COMPACTION_PAUSES_PER_WORK, COMPACTION_STEP_BYTES};
use crate::services::NodeContext;
use std::time::Duration;
use tokio::sync::watch;

/// Alternates work and pauses, so that compaction uses at most a fixed share of the time of the disk: reads, writes and syncs
/// of the thread all count as work.
pub(super) struct Pace {
    env: Env,
    stopping: watch::Receiver<bool>,
    failure: FailStop,
    /// Number of bytes since the clock was read.
    bytes: usize,
    /// The end of the last pause.
    since: Duration,
}

impl Pace {
    pub(super) fn new(context: &NodeContext) -> Self {
        Self {
            env: context.env.clone(),
            stopping: context.stopping.clone(),
            failure: context.failure.clone(),
            bytes: 0,
            since: context.env.monotonic(),
        }
    }

    /// Whether the broker neither stops nor has failed.
    pub(super) fn goes_on(&self) -> bool {
        // An error means that the broker was dropped without a shutdown.
        let is_stopping = *self.stopping.borrow() || self.stopping.has_changed().is_err();
        !is_stopping && !self.failure.is_set()
    }

    /// Reports that a record was processed, and pauses if it is time to. Returns whether to go on.
    pub(super) fn step(&mut self, bytes: usize) -> bool {
        // Small records take time, too.
        self.bytes += bytes + 64;
        if self.bytes < COMPACTION_STEP_BYTES {
            return true;
        }
        self.bytes = 0;
        let worked = self.env.monotonic().saturating_sub(self.since);
        let pause = worked * COMPACTION_PAUSES_PER_WORK;
        // The end of the broker does not wait for longer than that.
        std::thread::park_timeout(pause.min(COMPACTION_PAUSE_MAX));
        self.since = self.env.monotonic();
        self.goes_on()
    }
}
