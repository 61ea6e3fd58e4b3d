//! Throttles catch-up traffic to a node while clients write.
//!
//! - While this node replicates new records, to or from any node, the bulk lane to a node is limited to
//!   [`PEER_BULK_BYTES_PER_SECOND`], or to twice the rate of new records if that is higher. So a lagging follower
//!   always catches up, and producers do not wait for disks that are busy with old records.
//! - Without new records there is no limit.

use crate::limits::{PEER_BULK_BYTES_PER_SECOND, PEER_BUSY_FOR, PEER_PACE_EVERY};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Total bytes of new records since the start of the process.
#[derive(Debug, Default)]
pub(super) struct Meter(AtomicU64);

impl Meter {
    pub(super) fn add(&self, bytes: usize) {
        // Most messages, such as heartbeats, have no records: skip the atomic operation.
        if bytes > 0 {
            self.0.fetch_add(bytes as u64, Ordering::Relaxed);
        }
    }

    pub(super) fn read(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// See the module's documentation. All times are relative to the same fixed point.
#[derive(Debug)]
pub(super) struct CatchUpThrottle {
    looked: Duration,
    /// Value of the [`Meter`] at that time.
    passed: u64,
    busy_until: Duration,
    /// Limit in bytes per second while there are new records.
    rate: u64,
}

impl CatchUpThrottle {
    pub(super) fn new(now: Duration, passed: u64) -> Self {
        Self {
            looked: now,
            passed,
            busy_until: now,
            rate: PEER_BULK_BYTES_PER_SECOND,
        }
    }

    /// Returns how long to wait after sending `sent` bytes of old records.
    pub(super) fn pause(&mut self, sent: usize, now: Duration, passed: u64) -> Duration {
        let since = now.saturating_sub(self.looked);
        if since >= PEER_PACE_EVERY {
            let new = passed - self.passed;
            if new > 0 {
                self.busy_until = now + PEER_BUSY_FOR;
            }
            let live = u128::from(new) * 1_000_000 / since.as_micros();
            let live = u64::try_from(live).unwrap_or(u64::MAX);
            self.rate = live.saturating_mul(2).max(PEER_BULK_BYTES_PER_SECOND);
            (self.looked, self.passed) = (now, passed);
        }
        if now < self.busy_until {
            Duration::from_micros(sent as u64 * 1_000_000 / self.rate)
        } else {
            Duration::ZERO
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn catch_up_is_throttled_only_while_there_are_new_records() {
        let at = |looks: u32| PEER_PACE_EVERY * looks;
        let mut throttle = CatchUpThrottle::new(at(0), 7);
        assert_eq!(throttle.pause(MIB, at(1), 7), Duration::ZERO);
        // New records, to or from any node.
        let pause = throttle.pause(MIB, at(2), 8);
        let gentle = Duration::from_micros(MIB as u64 * 1_000_000 / PEER_BULK_BYTES_PER_SECOND);
        assert_eq!(pause, gentle);
        let later = at(2) + PEER_BUSY_FOR - PEER_PACE_EVERY / 2;
        assert_eq!(throttle.pause(MIB, later, 8), gentle);
        let later = at(2) + PEER_BUSY_FOR;
        assert_eq!(throttle.pause(MIB, later, 8), Duration::ZERO);
    }

    #[test]
    fn catch_up_rate_is_twice_that_of_new_records() {
        let at = |looks: u32| PEER_PACE_EVERY * looks;
        let mut throttle = CatchUpThrottle::new(at(0), 0);
        let looks_per_second = 1_000_000 / u64::try_from(PEER_PACE_EVERY.as_micros()).unwrap();
        let new = 10 * PEER_BULK_BYTES_PER_SECOND / looks_per_second;
        let pause = throttle.pause(MIB, at(1), new);
        let bytes_per_second = MIB as u128 * 1_000_000 / pause.as_micros();
        let want = u128::from(20 * PEER_BULK_BYTES_PER_SECOND);
        assert!(
            bytes_per_second.abs_diff(want) < want / 100,
            "{bytes_per_second}"
        );
    }
}
