//! The effect of the configs of a share group.
//!
//! Earlier versions stored these configs with hardly any bounds. So a stored value is clamped, and only a new one is rejected.

use super::settings::QueueSettings;
use crate::topics::settings::offset_reset::OffsetReset;
use crate::topics::settings::values::{boolean_value, number};
use laminarmq_replica::Isolation;
use laminarmq_types::queues::dead_letter::{Content, TOPIC_PREFIX};
use laminarmq_types::queues::limits::{DELIVERIES_MAX, HELD_MAX, LEASE_MAX, RETRY_DELAY_MAX};
use laminarmq_types::queues::{Backoff, Kind, OnFailure, Policy};
use laminarmq_types::time::millis;
use laminarmq_types::topic_names::check_name;
use std::collections::BTreeMap;
use std::time::Duration;

pub const DELIVERY_LIMIT: &str = "share.delivery.count.limit";
pub const LOCK_DURATION: &str = "share.record.lock.duration.ms";
pub const LOCKS_MAX: &str = "share.partition.max.record.locks";
pub const BACKOFF: &str = "share.retry.backoff.ms";
pub const BACKOFF_MAX: &str = "share.retry.backoff.max.ms";
pub const ISOLATION: &str = "share.isolation.level";
pub const OFFSET_RESET: &str = "share.auto.offset.reset";
pub const RENEWAL: &str = "share.renew.acknowledge.enable";
pub const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
pub const DEAD_LETTER_COPY: &str = "errors.deadletterqueue.copy.record.enable";

/// The configs of a share group that are the same for all of its topics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareSettings {
    pub offset_reset: OffsetReset,
    pub lock_duration: Duration,
    /// Whether Kafka's clients may renew their locks.
    pub allows_renewal: bool,
}

/// Where the failed jobs of a group go. The topic need not exist, or take dead letters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadLetterRoute {
    pub topic: String,
    pub content: Content,
}

/// A share group on one topic.
#[derive(Debug, Clone, Copy)]
pub struct ShareConfigs<'a> {
    pub group: &'a str,
    /// The configs that are set for the group.
    pub set: &'a BTreeMap<String, String>,
    pub kind: Kind,
    pub topic: QueueSettings,
}

/// The destination of a queue that names none.
pub fn default_dead_letter_topic(queue: &str) -> String {
    format!("{TOPIC_PREFIX}{queue}")
}

impl ShareConfigs<'_> {
    pub fn policy(&self) -> Policy {
        let default = match self.kind {
            Kind::Plain => Policy::PLAIN,
            Kind::Queue => Policy {
                order: self.topic.order,
                is_paused: self.topic.is_paused,
                paused_until_ms: self.topic.paused_until_ms,
                ..Policy::QUEUE
            },
        };
        Policy {
            isolation: self.isolation().unwrap_or(default.isolation),
            // A queue that takes no further delayed jobs still has those from before.
            has_delays: self.topic.delay_max().is_some() || self.topic.default_delay_max_ms() > 0,
            deliveries_max: self
                .clamped(DELIVERY_LIMIT)
                .unwrap_or(default.deliveries_max),
            on_failure: self.on_failure(),
            id_window: self.topic.id_window(),
            backoff: Backoff {
                first: self.duration(BACKOFF).unwrap_or(default.backoff.first),
                max: self.duration(BACKOFF_MAX).unwrap_or(default.backoff.max),
            },
            lock_duration: self
                .duration(LOCK_DURATION)
                .unwrap_or(default.lock_duration),
            held_max: self.clamped(LOCKS_MAX).unwrap_or(default.held_max),
            ..default
        }
    }

    pub fn settings(&self) -> ShareSettings {
        let offset_reset = match (self.kind, self.set.get(OFFSET_RESET)) {
            (Kind::Queue, _) => OffsetReset::Earliest,
            (Kind::Plain, None) => OffsetReset::Latest,
            // A malformed duration that an earlier version has stored must not skip records.
            (Kind::Plain, Some(text)) => OffsetReset::parse(text).unwrap_or(OffsetReset::Earliest),
        };
        ShareSettings {
            offset_reset,
            lock_duration: self.policy().lock_duration,
            allows_renewal: self.flag(RENEWAL).unwrap_or(true),
        }
    }

    /// `None` unless the policy is [`OnFailure::DeadLetter`].
    pub fn dead_letter_route(&self) -> Option<DeadLetterRoute> {
        let has_copy = self.kind == Kind::Queue || self.flag(DEAD_LETTER_COPY) == Some(true);
        (self.on_failure() == OnFailure::DeadLetter).then(|| DeadLetterRoute {
            topic: self
                .named_destination()
                .cloned()
                .unwrap_or_else(|| default_dead_letter_topic(self.group)),
            content: if has_copy {
                Content::Record
            } else {
                Content::Reference
            },
        })
    }

    /// The value in effect, for the configs where it can differ from the stored one or from the default of Kafka.
    pub(crate) fn in_effect(&self, name: &str) -> Option<String> {
        let policy = self.policy();
        Some(match (name, self.kind) {
            (DELIVERY_LIMIT, _) => policy.deliveries_max.to_string(),
            (LOCK_DURATION, _) => millis(policy.lock_duration).to_string(),
            (LOCKS_MAX, _) => policy.held_max.to_string(),
            (BACKOFF, _) => millis(policy.backoff.first).to_string(),
            (BACKOFF_MAX, _) => millis(policy.backoff.max).to_string(),
            (ISOLATION, _) if policy.isolation == Isolation::ReadCommitted => {
                "read_committed".to_owned()
            }
            (OFFSET_RESET, Kind::Queue) => "earliest".to_owned(),
            (DEAD_LETTER_COPY, Kind::Queue) => true.to_string(),
            (DEAD_LETTER_TOPIC, Kind::Queue) => self
                .dead_letter_route()
                .map(|it| it.topic)
                .unwrap_or_default(),
            _ => return None,
        })
    }

    fn on_failure(&self) -> OnFailure {
        match self.kind {
            Kind::Queue if self.topic.takes_dead_letters => OnFailure::Retry,
            Kind::Plain if self.topic.takes_dead_letters || self.named_destination().is_none() => {
                OnFailure::Drop
            }
            Kind::Queue | Kind::Plain => OnFailure::DeadLetter,
        }
    }

    fn named_destination(&self) -> Option<&String> {
        self.set
            .get(DEAD_LETTER_TOPIC)
            .filter(|name| !name.is_empty())
    }

    fn isolation(&self) -> Option<Isolation> {
        Some(
            if self
                .set
                .get(ISOLATION)?
                .eq_ignore_ascii_case("read_committed")
            {
                Isolation::ReadCommitted
            } else {
                Isolation::ReadUncommitted
            },
        )
    }

    fn flag(&self, name: &str) -> Option<bool> {
        boolean_value(self.set.get(name)?).ok()
    }

    fn duration(&self, name: &str) -> Option<Duration> {
        self.clamped(name).map(Duration::from_millis)
    }

    fn clamped<T: TryFrom<u64>>(&self, name: &str) -> Option<T> {
        let stored: u64 = self.set.get(name)?.parse().ok()?;
        let (min, max) = bounds(name)?;
        stored.clamp(min, max).try_into().ok()
    }
}

/// The lowest and the highest value of a numeric config.
fn bounds(name: &str) -> Option<(u64, u64)> {
    match name {
        DELIVERY_LIMIT => Some((1, DELIVERIES_MAX.into())),
        LOCK_DURATION => Some((1000, millis(LEASE_MAX))),
        LOCKS_MAX => Some((1, HELD_MAX as u64)),
        BACKOFF | BACKOFF_MAX => Some((0, millis(RETRY_DELAY_MAX))),
        _ => None,
    }
}

/// Validates a value that is not stored yet. The error describes the valid ones.
pub(crate) fn check_new(name: &str, value: &str) -> Result<(), String> {
    if name == OFFSET_RESET && OffsetReset::parse(value).is_none() {
        return Err("earliest, latest, or a duration such as by_duration:P1DT12H".to_owned());
    }
    bounds(name).map_or(Ok(()), |(min, max)| number(value, min, max).map(drop))
}

pub(crate) fn check_destination(name: &str) -> Result<(), String> {
    if name.is_empty() || (name.starts_with(TOPIC_PREFIX) && check_name(name).is_ok()) {
        return Ok(());
    }
    Err(format!("a topic name that starts with {TOPIC_PREFIX:?}"))
}
