//! Counts failed logins per address and minute.

use super::LogLimit;
use laminarmq_broker_node::limits::security::logins::{
    FAILING_ADDRESSES_MAX, FAILURE_DELAY, REPEATED_FAILURE_DELAY,
};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Failures {
    per_minute: u32,
    minute: Mutex<Minute>,
    pub(super) log: LogLimit,
}

#[derive(Debug, Default)]
struct Minute {
    /// By the monotonic clock.
    end: Duration,
    counts: HashMap<IpAddr, u32>,
}

impl Failures {
    pub(super) fn new(per_minute: u32) -> Self {
        Self {
            per_minute,
            minute: Mutex::default(),
            log: LogLimit::default(),
        }
    }

    pub(super) fn is_beyond_limit(&self, address: IpAddr, now: Duration) -> bool {
        let minute = self.minute(now);
        match minute.counts.get(&address.to_canonical()) {
            Some(count) => *count >= self.per_minute,
            None => minute.counts.len() >= FAILING_ADDRESSES_MAX,
        }
    }

    /// Returns the delay of this failure.
    pub(super) fn count(&self, address: IpAddr, now: Duration) -> Duration {
        let delay = if self.is_beyond_limit(address, now) {
            REPEATED_FAILURE_DELAY
        } else {
            FAILURE_DELAY
        };
        let counts = &mut self.minute(now).counts;
        let address = address.to_canonical();
        if counts.len() < FAILING_ADDRESSES_MAX || counts.contains_key(&address) {
            let count = counts.entry(address).or_default();
            *count = count.saturating_add(1);
        }
        delay
    }

    fn minute(&self, now: Duration) -> MutexGuard<'_, Minute> {
        let mut minute = self.minute.lock().expect("no holder panics");
        if minute.counts.is_empty() || now >= minute.end {
            minute.end = now + MINUTE;
            minute.counts.clear();
        }
        minute
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(number: usize) -> IpAddr {
        IpAddr::from(u32::try_from(number).unwrap().to_be_bytes())
    }

    #[test]
    fn an_address_is_slowed_down_for_the_rest_of_the_minute() {
        let (failures, now) = (Failures::new(2), Duration::from_secs(59));
        let delays = [0, 1, 59].map(|it| failures.count(address(1), now + MINUTE / 60 * it));
        assert_eq!(
            delays,
            [FAILURE_DELAY, FAILURE_DELAY, REPEATED_FAILURE_DELAY]
        );
        assert!(!failures.is_beyond_limit(address(2), now));
        assert!(!failures.is_beyond_limit(address(1), now + MINUTE));
    }

    #[test]
    fn a_full_table_does_not_let_further_addresses_escape() {
        let (failures, now) = (Failures::new(2), Duration::ZERO);
        for number in 0..FAILING_ADDRESSES_MAX {
            assert_eq!(failures.count(address(number), now), FAILURE_DELAY);
        }
        let further = address(FAILING_ADDRESSES_MAX);
        assert_eq!(failures.count(further, now), REPEATED_FAILURE_DELAY);
        assert_eq!(failures.minute(now).counts.len(), FAILING_ADDRESSES_MAX);
    }
}
