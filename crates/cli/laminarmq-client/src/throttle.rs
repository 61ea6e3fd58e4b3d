//! The time for which a broker does not read a connection, because the client has exceeded a quota.

use std::time::{Duration, Instant};

use crate::clock;

/// A longer time is not believed.
const THROTTLE_MAX: Duration = Duration::from_secs(3600);

/// Timeouts start at its end.
#[derive(Debug, Clone, Copy, Default)]
pub struct Throttle {
    until: Option<Instant>,
}

impl Throttle {
    /// Takes the field `throttle_time_ms` of a response that has just arrived.
    pub fn extend(&mut self, milliseconds: i32) {
        if milliseconds > 0 {
            let time = Duration::from_millis(milliseconds.unsigned_abs().into());
            self.until = self.until.max(Some(clock::now() + time.min(THROTTLE_MAX)));
        }
    }

    pub fn remaining(&self) -> Duration {
        let remaining = |until: Instant| until.saturating_duration_since(clock::now());
        self.until.map_or(Duration::ZERO, remaining)
    }

    /// The end of a timeout that started at `start`.
    pub(crate) fn deadline(&self, start: Instant, patience: Duration) -> Instant {
        self.until.map_or(start, |until| until.max(start)) + patience
    }
}
