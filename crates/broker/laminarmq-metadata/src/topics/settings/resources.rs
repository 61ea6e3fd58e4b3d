//! Dynamic configs of other resources than topics: brokers, their loggers, and groups.

use super::describe::{Described, Source, Synonym};
use super::dynamic::find_dynamic;
use super::setting::{Setting, stored};
use super::values::{boolean, int};
use super::{SettingError, TopicDefaults, TopicSettings, ValueType, check_dynamic};
use crate::queues::share_settings::{self, ShareConfigs};
use std::collections::BTreeMap;

/// A resource whose configs clients can change.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// A node; `None`: all nodes.
    Broker(Option<u32>),
    /// The log levels of a node.
    Loggers(u32),
    /// A group, which need not exist.
    Group(String),
}

const NO_EFFECT: &str = "Has no effect: streams groups are not supported.";

const fn count<const MIN: i32>(name: &'static str, default: &'static str) -> Setting {
    number::<MIN>(name, default, NO_EFFECT)
}

const fn number<const MIN: i32>(
    name: &'static str,
    default: &'static str,
    documentation: &'static str,
) -> Setting {
    stored(
        name,
        "",
        ValueType::Int,
        default,
        |value| int(value, MIN, i32::MAX).map(drop),
        documentation,
    )
}

static GROUP_CONFIGS: [Setting; 21] = [
    number::<0>(
        "consumer.assignment.interval.ms",
        "1000",
        "Consumer protocol: minimum time between two target assignments. Unless it is set, it grows with the group up to this value.",
    ),
    number::<1>(
        "consumer.heartbeat.interval.ms",
        "5000",
        "Consumer protocol: time between heartbeats. Unless it is set, it grows with the group from 1000 up to this value.",
    ),
    number::<1>(
        "consumer.session.timeout.ms",
        "45000",
        "Consumer protocol: time without a heartbeat after which a member is removed, within the limits of the node for session timeouts.",
    ),
    stored(
        share_settings::DEAD_LETTER_COPY,
        "",
        ValueType::Boolean,
        "false",
        boolean,
        "Share groups: whether a dead letter has the key, value and headers of its job. In a queue it always has.",
    ),
    stored(
        share_settings::DEAD_LETTER_TOPIC,
        "",
        ValueType::String,
        "",
        share_settings::check_destination,
        "Share groups: the topic for jobs that were rejected or have had their last delivery. Without one, they are dropped.",
    ),
    number::<0>(
        "share.assignment.interval.ms",
        "1000",
        "Share groups: minimum time between two assignments. Unless it is set, it grows with the group up to this value.",
    ),
    number::<1>(
        share_settings::DELIVERY_LIMIT,
        "5",
        "Share groups: number of deliveries after which a job has failed.",
    ),
    number::<1>(
        "share.heartbeat.interval.ms",
        "5000",
        "Share groups: time between heartbeats. Unless it is set, it grows with the group from 1000 up to this value.",
    ),
    number::<1>(
        share_settings::LOCKS_MAX,
        "2000",
        "Share groups: maximum number of jobs of a partition that workers hold.",
    ),
    number::<1>(
        share_settings::LOCK_DURATION,
        "30000",
        "Share groups: time for which a worker holds a job, unless it renews its lock.",
    ),
    number::<0>(
        share_settings::BACKOFF_MAX,
        "900000",
        "Share groups: the wait before a delivery at which its doubling ends.",
    ),
    number::<0>(
        share_settings::BACKOFF,
        "0",
        "Share groups: wait before the second delivery of a job. It doubles with each further one.",
    ),
    number::<1>(
        "share.session.timeout.ms",
        "45000",
        "Share groups: time without a heartbeat after which a member is removed, within the limits of the node for session timeouts.",
    ),
    count::<0>("streams.assignment.interval.ms", "1000"),
    count::<1>("streams.heartbeat.interval.ms", "5000"),
    count::<0>("streams.initial.rebalance.delay.ms", "3000"),
    count::<0>("streams.num.standby.replicas", "0"),
    count::<1>("streams.session.timeout.ms", "45000"),
    stored(
        share_settings::OFFSET_RESET,
        "",
        ValueType::String,
        "latest",
        offset_reset,
        "Share groups: where the group starts in a topic. That of a queue always starts at the oldest record.",
    ),
    stored(
        share_settings::ISOLATION,
        "",
        ValueType::String,
        "read_uncommitted",
        |value| one_of(value, &["read_committed", "read_uncommitted"]),
        "Share groups: whether records of open and aborted transactions are delivered.",
    ),
    stored(
        share_settings::RENEWAL,
        "",
        ValueType::Boolean,
        "true",
        boolean,
        "Share groups: whether Kafka's clients may renew their locks.",
    ),
];

/// The logger whose level applies to all modules without one of their own.
pub(super) const ROOT_LOGGER: &str = "root";

const fn logger(name: &'static str, documentation: &'static str) -> Setting {
    let check = |value: &str| {
        one_of(
            value,
            &["OFF", "FATAL", "ERROR", "WARN", "INFO", "DEBUG", "TRACE"],
        )
    };
    stored(name, "", ValueType::String, "INFO", check, documentation)
}

/// These names are stored. `log_names.rs` of `laminarmq-server` has the modules that each stands for.
static LOGGERS: [Setting; 11] = [
    logger(ROOT_LOGGER, "Log level of all modules without their own."),
    logger("laminarmq::log", "Log level of the storage engine."),
    logger("laminarmq_broker", "Log level of the broker."),
    logger(
        "laminarmq_broker::cluster",
        "Log level of the cluster membership.",
    ),
    logger("laminarmq_broker::compaction", "Log level of compaction."),
    logger(
        "laminarmq_broker::controller",
        "Log level of metadata changes.",
    ),
    logger("laminarmq_broker::groups", "Log level of consumer groups."),
    logger(
        "laminarmq_broker::handlers",
        "Log level of request handlers.",
    ),
    logger("laminarmq_broker::net", "Log level of client connections."),
    logger(
        "laminarmq_broker::peer",
        "Log level of connections between nodes.",
    ),
    logger("laminarmq_replica", "Log level of replication."),
];

fn one_of(value: &str, valid: &[&str]) -> Result<(), String> {
    let found = valid.iter().find(|it| it.eq_ignore_ascii_case(value));
    found
        .map(drop)
        .ok_or_else(|| format!("one of {}", valid.join(", ")))
}

fn offset_reset(value: &str) -> Result<(), String> {
    if value.starts_with("by_duration:P") {
        return Ok(());
    }
    one_of(value, &["earliest", "latest"]).map_err(|valid| valid + ", by_duration:PnDTnHnMnS")
}

impl Resource {
    pub(super) fn find(&self, name: &str) -> Result<&'static Setting, SettingError> {
        let (table, what): (&'static [Setting], _) = match self {
            Self::Broker(_) => {
                return find_dynamic(name).ok_or_else(|| SettingError::NotDynamic(name.to_owned()));
            }
            Self::Loggers(_) => (&LOGGERS, "logger"),
            Self::Group(_) => (&GROUP_CONFIGS, "group config"),
        };
        let found = table.iter().find(|it| it.name == name);
        found.ok_or_else(|| SettingError::NotListed {
            what,
            name: name.to_owned(),
        })
    }

    /// Applies the rules that hold only for a value that is not stored yet.
    pub fn check_new(&self, name: &str, value: &str) -> Result<(), SettingError> {
        let Self::Group(_) = self else {
            return Ok(());
        };
        share_settings::check_new(name, value).map_err(|want| SettingError::Invalid {
            name: name.to_owned(),
            value: value.to_owned(),
            want,
        })
    }

    /// Validates all configs of the resource.
    pub fn check(&self, configs: &BTreeMap<String, String>) -> Result<(), SettingError> {
        if let Self::Broker(_) = self {
            return check_dynamic(configs);
        }
        let mut unused = TopicSettings::of_defaults(TopicDefaults::default());
        configs
            .iter()
            .try_for_each(|(name, value)| self.find(name)?.apply(&mut unused, name, value))
    }
}

fn described(setting: &Setting, values: impl Iterator<Item = (String, Source)>) -> Described {
    let name = setting.name;
    let synonyms: Vec<_> = values
        .map(|(value, source)| Synonym {
            name,
            value,
            source,
        })
        .collect();
    Described {
        name,
        value: synonyms[0].value.clone(),
        value_type: setting.value_type,
        documentation: setting.documentation,
        source: synonyms[0].source,
        synonyms,
    }
}

/// Describes all configs of a group, with the values in effect.
pub fn describe_group(configs: ShareConfigs<'_>) -> Vec<Described> {
    let unused = TopicSettings::of_defaults(TopicDefaults::default());
    let defaults = ShareConfigs {
        set: &BTreeMap::new(),
        ..configs
    };
    let describe = |setting: &Setting| {
        let name = setting.name;
        let own = configs.set.get(name).map(|stored| {
            let value = configs.in_effect(name).unwrap_or_else(|| stored.clone());
            (value, Source::Group)
        });
        let default = defaults
            .in_effect(name)
            .unwrap_or_else(|| setting.value(&unused, None));
        described(setting, own.into_iter().chain([(default, Source::Default)]))
    };
    GROUP_CONFIGS.iter().map(describe).collect()
}

/// Describes the level of each logger: that of the longest prefix of its name in `levels`, otherwise that of the root.
pub fn describe_loggers(levels: &BTreeMap<String, String>) -> Vec<Described> {
    let describe = |setting: &Setting| {
        let nearest = levels
            .iter()
            .rfind(|(prefix, _)| setting.name.starts_with(*prefix));
        let level = nearest.map(|(_, level)| level).or(levels.get(ROOT_LOGGER));
        let level = level.map_or("INFO".to_owned(), |level| level.to_ascii_uppercase());
        described(setting, [(level, Source::Logger)].into_iter())
    };
    LOGGERS.iter().map(describe).collect()
}
