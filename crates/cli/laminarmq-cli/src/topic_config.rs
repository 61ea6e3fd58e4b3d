//! The description of a topic, to create another one like it: its partitions, and its [parts](laminarmq_control::topic_parts) apart from
//! dead letters.
//!
//! The first line of an export has it in the additional field `topic_config`, which other readers ignore.

use std::collections::BTreeMap;

use laminarmq_admin::expiry::Expiry;
use laminarmq_admin::queues;
use laminarmq_client::{Client, ClientError, NewTopic, Setting, SettingSource, Topic};
use laminarmq_control::backup::EXPIRY_SUSPENDED;
use laminarmq_control::queues::configs::{DELAY_MAX, ENABLE};
use laminarmq_control::queues::{NewQueue, QueueAction};
use laminarmq_kafka::ErrorCode;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::{self, Harmless};
use serde::{Deserialize, Serialize};

use crate::transfer::queue_parts::QueueParts;
use crate::transfer::schemas::SavedSchema;

/// The highest `max.message.bytes` that laminarmq accepts.
pub(super) const BATCH_BYTES_MAX: usize = 64 << 20;

pub(super) const RETENTION_MS: &str = "retention.ms";

/// The configs that decide which records a topic retains. They are copied even if they are defaults, because the other
/// cluster may have other defaults. A topic is not created without them.
pub(super) const RETAINING: [&str; 6] = [
    "cleanup.policy",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

/// Further configs that are copied even if they are defaults: which records are accepted, how they are stored, and how
/// soon they are cleaned up.
const STORING: [&str; 8] = [
    "compression.type",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.cleanable.dirty.ratio",
    "segment.bytes",
    "segment.ms",
];

/// Parts of the names of configs that depend on the nodes of a cluster: replication and tiered storage.
const OF_CLUSTER: [&str; 5] = [
    "replicas",
    "leader.election",
    "placement",
    "remote.",
    "local.retention.",
];

pub(super) fn is_of_cluster(name: &str) -> bool {
    OF_CLUSTER.iter().any(|part| name.contains(part))
}

/// Values of configs by name.
pub(super) type Configs = BTreeMap<String, String>;

/// What another topic needs to have in common with a topic so that it can hold its records.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TopicConfig {
    /// The id of the topic.
    pub(super) id: String,
    pub(super) partitions: i32,
    #[serde(default)]
    pub(super) configs: Configs,
    /// Whether the topic has its `retention.ms` from the default of its broker.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_default_retention: bool,
    /// In an export: the offset at which it began, for each partition in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) start_offsets: Vec<i64>,
    /// In the export of a queue: whether some of its records were finished jobs, or may have been.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_finished_jobs: bool,
    /// Those of the subjects of the topic. `None`: nothing says what the ids in its records mean.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) schemas: Option<Vec<SavedSchema>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) queue: Option<QueueParts>,
}

/// Which records a topic retains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Cleanup {
    pub(super) compacts: bool,
    /// `i64::MAX`: no limit.
    pub(super) retention_ms: i64,
    /// `i64::MAX`: no limit.
    pub(super) retention_bytes: i64,
    /// Minimum time for which compaction retains a tombstone.
    pub(super) tombstone_ms: i64,
}

impl Cleanup {
    pub(super) fn removes_more_than(&self, other: &Self) -> bool {
        (self.compacts && !other.compacts)
            || self.retention_ms < other.retention_ms
            || self.retention_bytes < other.retention_bytes
    }

    pub(super) fn of(configs: &Configs) -> Self {
        let policy = configs.get("cleanup.policy");
        let policy = policy.map_or("delete", String::as_str).to_ascii_lowercase();
        let retention = |name| {
            if policy.contains("delete") {
                limit(configs, name)
            } else {
                i64::MAX
            }
        };
        Self {
            compacts: policy.contains("compact"),
            retention_ms: retention("retention.ms"),
            retention_bytes: retention("retention.bytes"),
            tombstone_ms: limit(configs, "delete.retention.ms"),
        }
    }
}

/// The value of a config that is an upper limit; `i64::MAX` if it is missing or negative.
pub(super) fn limit(configs: &Configs, name: &str) -> i64 {
    let value = configs.get(name).and_then(|value| value.parse().ok());
    value.filter(|value| *value >= 0).unwrap_or(i64::MAX)
}

pub(super) fn is_on(configs: &Configs, name: &str) -> bool {
    configs.get(name).is_some_and(|value| value == "true")
}

pub(super) fn expiry(configs: &Configs) -> Expiry {
    let delay_ms = configs.get(DELAY_MAX);
    let delay_ms = delay_ms.and_then(|ms| ms.parse().ok()).unwrap_or(0);
    let retention_ms = Cleanup::of(configs).retention_ms.saturating_add(delay_ms);
    Expiry {
        retention_ms: Some(retention_ms).filter(|ms| *ms != i64::MAX),
        is_suspended: is_on(configs, EXPIRY_SUSPENDED),
        is_queue: is_on(configs, ENABLE),
    }
}

/// The configs of a topic; none if the broker does not return them to this client.
pub(super) async fn visible_settings(
    client: &Client,
    topic: &str,
) -> Result<Vec<Setting>, ClientError> {
    match client.topic_settings(topic).await {
        Err(error) if error.code() == Some(ErrorCode::TOPIC_AUTHORIZATION_FAILED) => Ok(Vec::new()),
        settings => Ok(settings?.unwrap_or_default()),
    }
}

/// The values of [`visible_settings`].
pub(super) async fn visible_configs(client: &Client, topic: &str) -> Result<Configs, ClientError> {
    let settings = visible_settings(client, topic).await?.into_iter();
    let values = settings.filter_map(|setting| Some((setting.name, setting.value?)));
    Ok(values.collect())
}

/// The `retention.ms` that a new topic `name` would get. `None`: the broker does not say, or would not create the topic.
pub(super) async fn default_retention(client: &Client, name: &str) -> Option<String> {
    let topic = NewTopic {
        name: name.to_owned(),
        ..NewTopic::default()
    };
    let mut validated = client.create_topic(&topic, true).await.ok()?;
    validated.configs.remove(RETENTION_MS)
}

impl TopicConfig {
    /// Reads the partitions and the configs.
    pub(super) async fn of(client: &Client, topic: &Topic) -> Result<Self, ClientError> {
        let settings = client
            .topic_settings(&topic.name)
            .await?
            .unwrap_or_default();
        let has_default_retention = settings.iter().any(|setting| {
            setting.name == RETENTION_MS
                && matches!(
                    setting.source,
                    SettingSource::Broker | SettingSource::Default
                )
        });
        let copied = settings.into_iter().filter(|setting| {
            let name = setting.name.as_str();
            setting.source == SettingSource::Topic
                || RETAINING.contains(&name)
                || STORING.contains(&name)
        });
        let configs = copied.filter_map(|setting| Some((setting.name, setting.value?)));
        Ok(Self {
            id: topic.id.to_string(),
            partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            configs: configs.collect(),
            has_default_retention,
            ..Self::default()
        })
    }

    pub(super) fn is_queue(&self) -> bool {
        is_on(&self.configs, ENABLE)
    }

    pub(super) fn cleanup(&self) -> Cleanup {
        Cleanup::of(&self.configs)
    }

    /// The configs with which a topic with the configs `other` would remove records that this topic retains, as
    /// `NAME=VALUE` of this topic.
    pub(super) fn losses(&self, other: &Configs) -> Vec<String> {
        let own = self.cleanup();
        let other = Cleanup::of(other);
        let deletes_earlier = other.retention_ms < own.retention_ms;
        let deletes_more = other.retention_bytes < own.retention_bytes;
        let deletes = deletes_earlier || deletes_more;
        let names = [
            (
                "cleanup.policy",
                if own.compacts {
                    deletes
                } else {
                    other.compacts
                },
            ),
            ("retention.ms", deletes_earlier),
            ("retention.bytes", deletes_more),
        ];
        let names = names.into_iter().filter(|(_, loses)| *loses);
        let pairs =
            names.filter_map(|(name, _)| Some(format!("{name}={}", self.configs.get(name)?)));
        pairs.collect()
    }

    /// The config in the first line of an export.
    pub(super) fn from_line(line: &[u8]) -> Option<Self> {
        let line: FirstLine = serde_json::from_slice(line).ok()?;
        line.topic_config
    }

    /// Adds the config to the first line of an export, which `line` ends with.
    pub(super) fn add_to_line(&self, line: &mut Vec<u8>) {
        crate::transfer::add_field("topic_config", self, line);
    }

    /// Creates the topic `name` for a copy of the records. A queue also gets a place for its dead letters.
    pub(super) async fn create(&self, client: &Client, name: &str) -> Result<Topic, Failure> {
        if !self.is_queue() || !client.has_control().await? {
            return self.create_like(client, name).await;
        }
        let queue = NewQueue {
            partitions: Some(self.partitions),
            configs: self
                .new_topic(client, name)
                .await?
                .configs
                .into_iter()
                .collect(),
            ..NewQueue::default()
        };
        let created = queues::change::<()>(client, name, QueueAction::Create(queue)).await;
        created.map_err(|error| {
            Failure::failed(format_args!("cannot create queue `{name}`: {error}"))
        })?;
        self.note_omitted(name);
        Ok(client.await_settings(name, |_| true).await?)
    }

    /// Whether a new topic `name` can take the retention from a default that is not shorter, and so follow a longer one later.
    /// In Kafka, it would also follow a shorter one.
    async fn shares_default_retention(
        &self,
        client: &Client,
        name: &str,
    ) -> Result<bool, ClientError> {
        if !self.has_default_retention || client.feature_levels().await?.is_none() {
            return Ok(false);
        }
        let default = default_retention(client, name).await;
        let defaults = Configs::from_iter(default.map(|ms| (RETENTION_MS.to_owned(), ms)));
        Ok(!defaults.is_empty()
            && limit(&defaults, RETENTION_MS) >= limit(&self.configs, RETENTION_MS))
    }

    async fn new_topic(&self, client: &Client, name: &str) -> Result<NewTopic, ClientError> {
        let mut configs = self.configs.clone();
        if self.shares_default_retention(client, name).await? {
            configs.remove(RETENTION_MS);
        }
        configs.retain(|name, _| !is_of_cluster(name));
        Ok(NewTopic {
            name: name.to_owned(),
            partitions: Some(self.partitions),
            replicas: None,
            configs: configs.into_iter().collect(),
        })
    }

    /// Creates the topic `name` with these partitions and configs.
    pub(super) async fn create_like(&self, client: &Client, name: &str) -> Result<Topic, Failure> {
        let mut topic = self.new_topic(client, name).await?;
        match client.create_topic(&topic, false).await {
            // A broker of another kind may not support all configs.
            Err(error) if error.code() == Some(ErrorCode::INVALID_CONFIG) => {
                topic.configs = accepted(client, &topic).await?;
                client.create_topic(&topic, false).await?
            }
            created => created?,
        };
        self.note_omitted(name);
        Ok(client.await_settings(name, |_| true).await?)
    }

    fn note_omitted(&self, topic: &str) {
        let omitted = self.configs.iter().filter(|(name, _)| is_of_cluster(name));
        let pairs = Vec::from_iter(omitted.map(|(name, value)| format!("{name}={value}")));
        if !pairs.is_empty() {
            output::note(format_args!(
                "`{topic}` is created without {}: configs of replicas and tiered storage are not copied",
                pairs.join(", ")
            ));
        }
    }
}

/// The configs of `topic` that the broker accepts. Warns of the others.
async fn accepted(client: &Client, topic: &NewTopic) -> Result<Vec<(String, String)>, Failure> {
    let mut trial = NewTopic {
        configs: Vec::new(),
        ..topic.clone()
    };
    for (name, value) in &topic.configs {
        trial.configs.push((name.clone(), value.clone()));
        let error = match client.create_topic(&trial, true).await {
            Ok(_) => continue,
            Err(error) if error.code() == Some(ErrorCode::INVALID_CONFIG) => error,
            Err(error) => return Err(error.into()),
        };
        if RETAINING.contains(&name.as_str()) {
            return Err(Failure::failed(error).hint(format_args!(
                "without {name}={value} it could lose records: create it with `laminarmq topic create`, \
                 then run the same command again"
            )));
        }
        trial.configs.pop();
        let is_too_high = value
            .parse()
            .is_ok_and(|bytes: usize| bytes > BATCH_BYTES_MAX);
        if name == "max.message.bytes" && is_too_high {
            trial
                .configs
                .push((name.clone(), BATCH_BYTES_MAX.to_string()));
            output::warn(
                Harmless::Cautious,
                format_args!(
                    "creating `{}` with {name}={BATCH_BYTES_MAX}, the highest value, instead of {value}",
                    topic.name
                ),
            );
        } else {
            output::warn(
                Harmless::Cautious,
                format_args!("creating `{}` without {name}={value}: {error}", topic.name),
            );
        }
    }
    Ok(trial.configs)
}

#[derive(Deserialize)]
struct FirstLine {
    topic_config: Option<TopicConfig>,
}

/// Parses `NAME=VALUE` pairs that are separated by spaces.
#[cfg(test)]
pub(super) fn configs(text: &str) -> Configs {
    let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configs_that_would_lose_records_are_named() {
        let week = "cleanup.policy=delete retention.ms=7 retention.bytes=-1";
        let compact = "cleanup.policy=compact retention.ms=7";
        for (source, target, losses) in [
            (week, week, ""),
            (week, "retention.ms=-1", ""),
            (week, "retention.ms=1", "retention.ms=7"),
            (week, "retention.bytes=100", "retention.bytes=-1"),
            (week, compact, "cleanup.policy=delete"),
            (compact, week, compact),
            (compact, "retention.ms=-1", ""),
            (compact, "cleanup.policy=compact retention.ms=1", ""),
            (
                compact,
                "cleanup.policy=compact,delete retention.ms=7",
                compact,
            ),
            // An export of an earlier version has no inherited policy.
            ("retention.ms=7", compact, ""),
        ] {
            let config = TopicConfig {
                configs: configs(source),
                ..TopicConfig::default()
            };
            let found = config.losses(&configs(target));
            assert_eq!(found.join(" "), losses, "{source} to {target}");
        }
    }
}
