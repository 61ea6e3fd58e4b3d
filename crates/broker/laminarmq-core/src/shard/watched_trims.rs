//! The trims that a leader applies early if full disks keep them from being committed.

use crate::limits::BLOCKED_TRIM_TICKS;
use laminarmq_replica::{EarlyTrim, Term};

/// Who has asked for a trim.
#[derive(Debug, Clone, Copy)]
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

/// Holds each trim back for at least [`BLOCKED_TRIM_TICKS`].
#[derive(Debug, Default)]
pub(super) struct Countdown {
    running: Option<EarlyTrim>,
    ticks: u32,
    /// The greatest of the later trims.
    pub(super) next: Option<EarlyTrim>,
}

impl Countdown {
    pub(super) fn is_idle(&self) -> bool {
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
