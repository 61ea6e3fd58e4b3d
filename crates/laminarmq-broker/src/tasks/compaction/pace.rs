//! Limits the load of compaction on the disk and the processor.

use crate::base::env::Env;
use crate::base::failure::FailStop;
use crate::limits::{
    COMPACTION_CATCH_UP_FACTOR, COMPACTION_PAUSE_MAX, COMPACTION_PAUSES_PER_WORK,
    COMPACTION_STEP_BYTES,
};
use crate::services::NodeContext;
use std::time::Duration;
use tokio::sync::watch;

/// Whether compaction keeps up with the writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Progress {
    KeepsUp,
    Behind,
}

impl Progress {
    /// After a round over the due partitions. If that has outlasted the interval of the checks, whatever is due now had to wait for it.
    pub(super) fn after(round: Duration, interval: Duration) -> Self {
        if round > interval {
            Self::Behind
        } else {
            Self::KeepsUp
        }
    }

    fn pause_after(self, work: Duration) -> Duration {
        let pause = work * COMPACTION_PAUSES_PER_WORK;
        let pause = match self {
            Self::KeepsUp => pause,
            Self::Behind => pause / COMPACTION_CATCH_UP_FACTOR,
        };
        // The end of the broker does not wait for longer than that.
        pause.min(COMPACTION_PAUSE_MAX)
    }
}

/// Alternates work and pauses, so that compaction uses at most a fixed share of the time of the disk: reads, writes and syncs
/// of the thread all count as work.
pub(super) struct Pace {
    env: Env,
    stopping: watch::Receiver<bool>,
    failure: FailStop,
    progress: Progress,
    /// Number of bytes since the clock was read.
    bytes: usize,
    /// The end of the last pause.
    since: Duration,
}

impl Pace {
    pub(super) fn new(context: &NodeContext, progress: Progress) -> Self {
        Self {
            env: context.env.clone(),
            stopping: context.stopping.clone(),
            failure: context.failure.clone(),
            progress,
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
        std::thread::park_timeout(self.progress.pause_after(worked));
        self.since = self.env.monotonic();
        self.goes_on()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_are_shorter_only_after_a_round_that_outlasted_the_interval() {
        let (ms, interval) = (Duration::from_millis, Duration::from_secs(30));
        let pause = |round, work| Progress::after(ms(round), interval).pause_after(ms(work));
        assert_eq!(pause(30_000, 6), ms(6));
        assert_eq!(pause(30_001, 6), ms(2));
        assert_eq!(pause(30_001, 60_000), COMPACTION_PAUSE_MAX);
    }
}
