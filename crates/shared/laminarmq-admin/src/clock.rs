//! The only place in administration, the client and the command line that reads the system clock.
//!
//! The parts that the simulator runs get the time from `Env` or from their caller. It runs none of these three.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The monotonic clock, for deadlines and measurements.
#[expect(
    clippy::disallowed_methods,
    reason = "only this module reads the system clock"
)]
pub fn now() -> Instant {
    Instant::now()
}

/// Milliseconds since the Unix epoch, as in Kafka's timestamps.
#[expect(
    clippy::disallowed_methods,
    reason = "only this module reads the system clock"
)]
pub fn wall_ms() -> i64 {
    let since_epoch = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or(Duration::ZERO);
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}

/// Sleeps for `duration`, for the pause between two attempts of a client.
#[expect(
    clippy::disallowed_methods,
    reason = "a retry waits for a time, not for an event"
)]
pub async fn pause(duration: Duration) {
    tokio::time::sleep(duration).await;
}
