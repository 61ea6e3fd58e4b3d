//! The time that is passed to code without a clock, and conversions.

use std::time::Duration;

/// A duration in milliseconds.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The current time, by a monotonic clock and by the wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time since an arbitrary moment of this run. Deadlines use it.
    pub mono: Duration,
    /// Milliseconds since 1970: the timestamp of new records.
    pub wall_ms: i64,
    /// Milliseconds since 1970: offsets expire by this time. It differs from `wall_ms` while the wall clock
    /// may be wrong.
    pub expiry_ms: i64,
}
