//! Dynamic broker configs: defaults for topics that clients change while the broker runs.
//!
//! In order of precedence, a value comes from the topic, this node's dynamic configs, those of all nodes, or the start of the node.
//! `log.retention.ms` is stored in the topics, like every [default of the retention](TopicDefaults::retention_ms).

use super::describe::{Source, Synonym};
use super::setting::{Rule, Setting, stored};
use super::table::{RETENTION_MS, TOPIC_CONFIGS};
use super::values::{NO_LIMIT, bound, int, long};
use super::{CleanupPolicy, Described, SettingError, TopicDefaults, TopicSettings, ValueType};
use crate::tiering::settings::TIERING_SYSTEM_ENABLE;
use laminarmq_types::topic_names::is_internal;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Configs that tools change at Kafka, and that are no defaults for topics.
pub(super) static THREAD_CONFIGS: &[Setting] = &[
    threads("background.threads", "10"),
    threads("log.cleaner.threads", "1"),
    threads("num.io.threads", "8"),
    threads("num.network.threads", "3"),
    threads("num.recovery.threads.per.data.dir", "2"),
    threads("num.replica.fetchers", "1"),
];

/// Configs that `kafka-reassign-partitions.sh` sets and deletes. As in Kafka, they are described only while they are set.
pub(super) static THROTTLE_CONFIGS: &[Setting] = &[
    throttle("follower.replication.throttled.rate"),
    throttle("leader.replication.throttled.rate"),
    throttle("replica.alter.log.dirs.io.max.bytes.per.second"),
];

const fn throttle(name: &'static str) -> Setting {
    let documentation = "Has no effect: replicas that catch up are throttled automatically.";
    stored(
        name,
        name,
        ValueType::Long,
        NO_LIMIT,
        |value| long(value, 0).map(drop),
        documentation,
    )
}

const fn threads(name: &'static str, default: &'static str) -> Setting {
    let documentation =
        "Size of a thread pool of Kafka. Has no effect: this broker has other threads.";
    stored(
        name,
        name,
        ValueType::Int,
        default,
        |value| int(value, 1, i32::MAX).map(drop),
        documentation,
    )
}

/// Finds a config that clients can change, by its name as a broker config.
pub fn find_dynamic(name: &str) -> Option<&'static Setting> {
    let mut all = TOPIC_CONFIGS
        .iter()
        .chain(THREAD_CONFIGS)
        .chain(THROTTLE_CONFIGS);
    let setting = all.find(|setting| setting.node_name == name)?;
    // Only the operator lowers the durability of all topics, and each topic must ask for a tier itself.
    let is_fixed = ["", "flush", TIERING_SYSTEM_ENABLE].contains(&name)
        || matches!(setting.rule, Rule::Only { .. });
    (!is_fixed).then_some(setting)
}

/// The broker config that is the default of a topic config, by the name of either.
pub fn default_of_topics(name: &str) -> Option<&'static str> {
    let setting = TOPIC_CONFIGS
        .iter()
        .find(|it| it.name == name || it.node_name == name)?;
    find_dynamic(setting.node_name).map(|it| it.node_name)
}

/// Validates the dynamic configs of one node, or those of all nodes.
pub fn check_dynamic(pairs: &BTreeMap<String, String>) -> Result<(), SettingError> {
    let mut settings = TopicSettings::of_defaults(TopicDefaults::default());
    for (name, value) in pairs {
        let setting = find_dynamic(name).ok_or_else(|| SettingError::NotDynamic(name.clone()))?;
        setting.apply(&mut settings, name, value)?;
    }
    settings.check_compaction_lags()
}

/// The validated dynamic configs that apply to one node.
#[derive(Debug, Clone, Default)]
pub struct DynamicConfigs {
    /// The defaults with which the node was started. They have the lowest precedence.
    pub of_start: Arc<BTreeMap<String, String>>,
    pub of_all: Arc<BTreeMap<String, String>>,
    pub of_node: Arc<BTreeMap<String, String>>,
}

impl DynamicConfigs {
    /// The configs that a topic inherits. The broker's own topics inherit none: retention or compaction would destroy them.
    pub fn for_topic(&self, name: &str) -> Self {
        if is_internal(name) {
            return Self::default();
        }
        self.clone()
    }

    pub(super) fn get(&self, setting: &Setting) -> Option<&String> {
        let name = setting.node_name;
        [&self.of_node, &self.of_all, &self.of_start]
            .into_iter()
            .find_map(|pairs| pairs.get(name))
    }

    /// Returns `defaults` with the retention of new topics.
    pub fn over(&self, mut defaults: TopicDefaults) -> TopicDefaults {
        let value = super::find(RETENTION_MS).and_then(|setting| self.get(setting));
        if let Some(Ok(ms)) = value.map(|value| bound(value)) {
            defaults.retention_ms = ms;
        }
        defaults
    }

    /// Stores in a new topic that it keeps its records, if only the start of the node says so. A later start or a restore without that
    /// default would otherwise delete them.
    pub fn fix_cleanup(&self, settings: &TopicSettings, pairs: &mut BTreeMap<String, String>) {
        let setting = super::find("cleanup.policy").expect("a topic config");
        if self.of_start.contains_key(setting.node_name) && !settings.cleanup.deletes() {
            let policy = pairs.entry(setting.name.to_owned());
            policy.or_insert_with(|| settings.cleanup.as_str().to_owned());
        }
    }

    /// The cleanup policy of the topics that set none.
    pub fn default_cleanup(&self) -> CleanupPolicy {
        let value = super::find("cleanup.policy").and_then(|setting| self.get(setting));
        value
            .and_then(|value| CleanupPolicy::parse(value))
            .unwrap_or_default()
    }

    /// The configs in effect for a topic that stores `pairs`.
    pub fn resolve(
        &self,
        pairs: &BTreeMap<String, String>,
        defaults: TopicDefaults,
    ) -> Result<TopicSettings, SettingError> {
        let mut settings = TopicSettings::resolve(pairs, defaults)?;
        let inherited = TOPIC_CONFIGS
            .iter()
            .filter(|it| it.name != RETENTION_MS && !pairs.contains_key(it.name));
        for setting in inherited {
            if let Some(value) = self.get(setting) {
                settings.set(setting.name, value, pairs)?;
            }
        }
        // A default of the node can change at any time, so it is overridden, not rejected.
        if settings.cleanup.compacts() && settings.queue.against_compaction().is_some() {
            settings.cleanup = CleanupPolicy::Delete;
        }
        // A tier cannot be compacted. A default that deletes nothing must not begin to delete here.
        if settings.cleanup.compacts() && settings.tiering.is_enabled {
            settings.cleanup = if settings.cleanup.deletes() {
                CleanupPolicy::Delete
            } else {
                CleanupPolicy::None
            };
        }
        // The two can come from different sources, each of which is valid. Compacting later loses nothing.
        let lags = &mut settings.compaction;
        lags.max_lag_ms = lags.max_lag_ms.max(lags.min_lag_ms);
        Ok(settings)
    }

    /// Adds the dynamic values of a config to its description.
    pub(super) fn describe(&self, setting: &Setting, mut described: Described) -> Described {
        for (pairs, source) in [
            (&self.of_start, Source::Node),
            (&self.of_all, Source::DynamicDefault),
            (&self.of_node, Source::DynamicNode),
        ] {
            let name = setting.node_name;
            let Some(given) = pairs.get(name) else {
                continue;
            };
            // The same spelling as in the description of a topic.
            let mut settings = TopicSettings::of_defaults(TopicDefaults::default());
            let value = match setting.apply(&mut settings, name, given) {
                Ok(()) => setting.value(&settings, Some(given)),
                Err(_) => given.clone(),
            };
            (described.value, described.source) = (value.clone(), source);
            described.synonyms.insert(
                0,
                Synonym {
                    name,
                    value,
                    source,
                },
            );
        }
        described
    }

    /// Describes the configs that are set for all nodes.
    pub fn describe_all_nodes(&self) -> Vec<Described> {
        let of_all = Self {
            of_node: Arc::default(),
            ..self.clone()
        };
        let mut described = TopicSettings::describe_node(TopicDefaults::default(), &of_all);
        described.retain(|it| it.source == Source::DynamicDefault);
        described.iter_mut().for_each(|it| it.synonyms.truncate(1));
        described.sort_by_key(|it| it.name);
        described
    }
}
