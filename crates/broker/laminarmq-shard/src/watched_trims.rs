//! The trims that a leader applies early if full disks keep them from being committed.

use laminarmq_replica::{EarlyTrim, Offset, Term};
use laminarmq_types::limits::{BLOCKED_TRIM_TICKS, STALLED_TRIM_TICKS};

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
    pub(super) stall: Option<Stall>,
}

impl WatchedTrims {
    pub(super) fn is_idle(&self) -> bool {
        self.requested.is_idle() && self.expired.is_idle() && self.stall.is_none()
    }
}

/// Measures how long a trim has waited behind batches of which none was committed.
#[derive(Debug)]
pub(super) struct Stall {
    /// A request takes precedence.
    pub(super) cause: TrimCause,
    /// The end of the batches before the trim.
    end: Offset,
    high_watermark: Offset,
    ticks: u32,
}

impl Stall {
    pub(super) fn new(cause: TrimCause, end: Offset) -> Self {
        Self {
            cause,
            end,
            high_watermark: Offset(0),
            ticks: 0,
        }
    }

    /// Returns whether the wait is over: the batches are committed, or none was for [`STALLED_TRIM_TICKS`].
    pub(super) fn tick(&mut self, high_watermark: Offset) -> bool {
        if high_watermark > self.high_watermark {
            (self.high_watermark, self.ticks) = (high_watermark, 0);
        }
        self.ticks += 1;
        !self.is_blocked() || self.ticks >= STALLED_TRIM_TICKS
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.high_watermark < self.end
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
