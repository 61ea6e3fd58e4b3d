//! Reports failed logins, and counts them per address and minute.

use super::{LogLimit, LoginError};
use crate::limits::security::logins::{
    EXTERNAL_USER_BYTES_MAX, FAILING_ADDRESSES_MAX, FAILURE_DELAY, REPEATED_FAILURE_DELAY,
};
use crate::services::security::audit;
use crate::services::{Caller, NodeContext, Origin, RequestContext};
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);

/// Why a login failed. The reasons are for the logs, not for the client.
#[derive(Debug)]
pub(crate) enum Failure {
    Rejected {
        /// As the client claims; empty if it is not known.
        user: String,
        reason: String,
    },
    /// The credentials may be right.
    Busy(&'static str),
}

impl Failure {
    pub(crate) fn rejected(user: &str, reason: impl Into<String>) -> Self {
        Self::Rejected {
            user: user[..user.floor_char_boundary(EXTERNAL_USER_BYTES_MAX)].to_owned(),
            reason: reason.into(),
        }
    }

    pub(crate) fn error(&self) -> LoginError {
        match self {
            Self::Rejected { .. } => LoginError::Rejected,
            Self::Busy(_) => LoginError::Busy,
        }
    }

    /// Returns the time that must pass between the client's message and the response.
    pub(crate) fn report(&self, node: &NodeContext, origin: Origin) -> Duration {
        let (failures, now) = (&node.security.logins.failures, node.env.monotonic());
        let caller = Caller::anonymous(origin);
        let (user, reason) = match self {
            Self::Rejected { user, reason } => (user.as_str(), reason.as_str()),
            Self::Busy(reason) => ("", *reason),
        };
        node.metrics.security.login_failed();
        audit::record_failed_login(RequestContext::new(node, &caller), user, reason);
        if let Some(suppressed) = failures.log.admit(now) {
            let peer = caller.address().map(tracing::field::display);
            tracing::warn!(peer, user, reason, suppressed, "a login failed");
        }
        match (self, caller.address()) {
            (Self::Rejected { .. }, Some(address)) => failures.count(address.ip(), now),
            _ => FAILURE_DELAY,
        }
    }
}

#[derive(Debug)]
pub(super) struct Failures {
    per_minute: u32,
    minute: Mutex<Minute>,
    log: LogLimit,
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
    fn count(&self, address: IpAddr, now: Duration) -> Duration {
        let delay = match self.is_beyond_limit(address, now) {
            true => REPEATED_FAILURE_DELAY,
            false => FAILURE_DELAY,
        };
        let (counts, address) = (&mut self.minute(now).counts, address.to_canonical());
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
