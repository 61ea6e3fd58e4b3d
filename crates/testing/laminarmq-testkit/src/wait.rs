//! Waits for conditions, with a deadline.
//!
//! Only this module of the test kit reads the clock or sleeps. A pause separates two probes or two actions of
//! a test; no result depends on its length.

use std::fmt;
use std::time::{Duration, Instant};

/// Bounds of the pause between two probes of a condition.
const PROBE_PAUSE_MIN: Duration = Duration::from_millis(2);
const PROBE_PAUSE_MAX: Duration = Duration::from_millis(200);
/// A pause is this many times as long as the probe before it, so that probes that start a process do not keep a core busy.
const PAUSE_PER_PROBE_TIME: u32 = 4;

#[expect(
    clippy::disallowed_methods,
    reason = "tests of real processes use real time"
)]
fn now() -> Instant {
    Instant::now()
}

/// Sleeps: between two probes of a condition that has a deadline, or between two actions on a process. No
/// result may depend on the length of the pause; to wait for a condition use [`eventually`].
#[expect(
    clippy::disallowed_methods,
    reason = "separates probes, and actions on processes"
)]
pub fn pause(duration: Duration) {
    std::thread::sleep(duration);
}

/// The end of a wait.
#[derive(Debug, Clone, Copy)]
pub struct Deadline {
    at: Instant,
    limit: Duration,
}

/// A condition did not become true before its deadline.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimedOut {
    what: String,
    limit: Duration,
}

impl fmt::Display for TimedOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "timed out after {:?} waiting for: {}",
            self.limit, self.what
        )
    }
}

impl std::error::Error for TimedOut {}

impl Deadline {
    /// A deadline `limit` from now.
    #[must_use]
    pub fn after(limit: Duration) -> Self {
        Self {
            at: now() + limit,
            limit,
        }
    }

    /// A deadline `seconds` from now.
    #[must_use]
    pub fn seconds(seconds: u64) -> Self {
        Self::after(Duration::from_secs(seconds))
    }

    /// The remaining time; zero after the deadline.
    #[must_use]
    pub fn remaining(&self) -> Duration {
        self.at.saturating_duration_since(now())
    }

    /// Whether the deadline has passed.
    #[must_use]
    pub fn is_past(&self) -> bool {
        self.remaining().is_zero()
    }

    /// Probes until the probe returns a value. The probe always runs at least once.
    pub fn wait_for<T>(
        &self,
        what: &str,
        mut probe: impl FnMut() -> Option<T>,
    ) -> Result<T, TimedOut> {
        loop {
            let stopwatch = Stopwatch::start();
            if let Some(found) = probe() {
                return Ok(found);
            }
            let remaining = self.remaining();
            if remaining.is_zero() {
                return Err(TimedOut {
                    what: what.to_owned(),
                    limit: self.limit,
                });
            }
            let wanted = stopwatch.elapsed() * PAUSE_PER_PROBE_TIME;
            pause(
                wanted
                    .clamp(PROBE_PAUSE_MIN, PROBE_PAUSE_MAX)
                    .min(remaining),
            );
        }
    }
}

/// Waits until the probe returns a value.
///
/// # Panics
/// If the deadline passes first, with `what` in the message.
#[track_caller]
pub fn eventually<T>(what: &str, deadline: Deadline, probe: impl FnMut() -> Option<T>) -> T {
    match deadline.wait_for(what, probe) {
        Ok(found) => found,
        Err(timed_out) => panic!("{timed_out}"),
    }
}

/// Measures a duration; a test must not assert on it.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch(Instant);

impl Stopwatch {
    /// Starts now.
    #[must_use]
    pub fn start() -> Self {
        Self(now())
    }

    /// The time since the start.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        now().saturating_duration_since(self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returns_the_result_of_the_first_successful_probe() {
        let mut probes = 0;
        let found = eventually("third probe", Deadline::seconds(10), || {
            probes += 1;
            (probes == 3).then_some(probes)
        });
        assert_eq!(found, 3);
    }

    #[test]
    fn an_unmet_condition_times_out_after_at_least_one_probe() {
        let mut probes = 0;
        let result = Deadline::after(Duration::ZERO).wait_for("the impossible", || {
            probes += 1;
            None::<()>
        });
        let timed_out = result.expect_err("nothing was found");
        assert!(
            timed_out.to_string().contains("the impossible"),
            "{timed_out}"
        );
        assert_eq!(probes, 1);
    }
}
