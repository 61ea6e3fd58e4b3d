//! The trims that a leader applies early if full disks keep them from being committed.

use laminarmq_replica::{EarlyTrim, Offset, Term};
use laminarmq_types::limits::BLOCKED_TRIM_TICKS;

/// Who has asked for a trim.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TrimCause {
    Request,
    Retention,
}

/// The trims that a leader was recently asked for.
#[derive(Debug, Default)]
pub(super) struct WatchedTrims {
    pub(super) term: Term,
    pub(super) requested: Countdown,
    pub(super) expired: Countdown,
}

impl WatchedTrims {
    pub(super) fn is_idle(&self) -> bool {
        self.requested.is_idle() && self.expired.is_idle()
    }
}

/// The wait of a leader's batches for their commit.
#[derive(Debug, Default)]
pub(super) struct Stall {
    high_watermark: Offset,
    ticks: u32,
}

impl Stall {
    /// Returns the number of ticks since a batch was last committed.
    pub(super) fn tick(&mut self, high_watermark: Offset) -> u32 {
        if high_watermark != self.high_watermark {
            self.high_watermark = high_watermark;
            self.ticks = 0;
        }
        self.ticks = self.ticks.saturating_add(1);
        self.ticks
    }
}

/// Holds each trim back for at least [`BLOCKED_TRIM_TICKS`].
#[derive(Debug, Default)]
pub(super) struct Countdown {
    running: Option<EarlyTrim>,
    ticks: u32,
    /// The greatest of the later trims.
    pub(super) next: Option<EarlyTrim>,
}

impl Countdown {
    fn is_idle(&self) -> bool {
        self.running.is_none() && self.next.is_none()
    }

    /// Returns the trim that is due.
    pub(super) fn tick(&mut self) -> Option<EarlyTrim> {
        if self.running.is_none() {
            (self.running, self.ticks) = (self.next.take(), 0);
        }
        self.ticks += 1;
        self.running.take_if(|_| self.ticks == BLOCKED_TRIM_TICKS)
    }
}
