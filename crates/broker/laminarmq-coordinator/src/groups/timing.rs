//! The intervals and timeouts of a group with the consumer protocol, or of a share group.
//!
//! Members learn of a new assignment only by their heartbeats, so the interval is the duration of a rebalance.

use super::CoordinatorConfig;
use std::collections::BTreeMap;
use std::time::Duration;

const SESSION_TIMEOUT_DEFAULT: Duration = Duration::from_secs(45);
const HEARTBEAT_INTERVAL_MIN: Duration = Duration::from_secs(1);
const HEARTBEAT_INTERVAL_MAX: Duration = Duration::from_secs(5);
/// Between those bounds, a group sends 250 heartbeats a second.
const HEARTBEAT_INTERVAL_PER_MEMBER: Duration = Duration::from_millis(4);
/// A member that waits for partitions sends this many times more heartbeats.
const WAITING_SPEEDUP: u32 = 10;
/// About ten times what an assignor needs for a subscription or a partition, so that one group cannot occupy the thread of all.
const ASSIGNMENT_PAUSE_PER_ITEM: Duration = Duration::from_micros(4);
const ASSIGNMENT_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The group configs that are set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct GroupTiming {
    pub heartbeat_interval: Option<Duration>,
    pub session_timeout: Option<Duration>,
    pub assignment_interval: Option<Duration>,
}

impl GroupTiming {
    /// `prefix` is that of the configs for the kind of group.
    pub(super) fn of(prefix: &str, configs: &BTreeMap<String, String>) -> Self {
        let millis = |name: &str| {
            configs
                .get(&format!("{prefix}.{name}"))?
                .trim()
                .parse()
                .ok()
                .map(Duration::from_millis)
        };
        Self {
            heartbeat_interval: millis("heartbeat.interval.ms"),
            session_timeout: millis("session.timeout.ms"),
            assignment_interval: millis("assignment.interval.ms"),
        }
    }

    pub(crate) fn session(self, config: &CoordinatorConfig) -> Duration {
        let timeout = self.session_timeout.unwrap_or(SESSION_TIMEOUT_DEFAULT);
        timeout
            .max(config.session_timeout_min)
            .min(config.session_timeout_max)
    }

    /// The interval of a member that has its partitions. It can miss two heartbeats.
    pub(crate) fn heartbeat(self, members: usize, config: &CoordinatorConfig) -> Duration {
        self.heartbeat_interval
            .unwrap_or(by_size(members))
            .min(self.session(config) / 3)
    }

    /// The interval of a member that does not have its target yet.
    pub(crate) fn heartbeat_while_waiting(
        self,
        members: usize,
        config: &CoordinatorConfig,
    ) -> Duration {
        self.heartbeat(members, config)
            .min(by_size(members) / WAITING_SPEEDUP)
    }

    /// The minimum time until the next target assignment, after one for this many subscriptions and partitions.
    pub(crate) fn assignment_pause(self, items: usize) -> Duration {
        let pause = times(ASSIGNMENT_PAUSE_PER_ITEM, items).min(ASSIGNMENT_PAUSE_MAX);
        pause.max(self.assignment_interval.unwrap_or_default())
    }
}

fn by_size(members: usize) -> Duration {
    times(HEARTBEAT_INTERVAL_PER_MEMBER, members)
        .clamp(HEARTBEAT_INTERVAL_MIN, HEARTBEAT_INTERVAL_MAX)
}

fn times(each: Duration, count: usize) -> Duration {
    each.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
}
