//! The partitions and configs of a topic, to create another one like it.
//!
//! The first line of an export has them in the additional field `topic_config`, which other readers ignore.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::output;
use laminarmq_client::{Client, ClientError, Missing, NewTopic, SettingSource, Topic};

/// What another topic needs to have in common with a topic so that it can hold its records.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TopicConfig {
    /// The id of the topic.
    pub(super) id: String,
    pub(super) partitions: i32,
    #[serde(default)]
    pub(super) configs: BTreeMap<String, String>,
}

impl TopicConfig {
    pub(super) async fn of(client: &Client, topic: &Topic) -> Result<Self, ClientError> {
        let settings = client.topic_settings(&topic.name).await?;
        let own = settings.into_iter().flatten();
        // The default retention of the other cluster may be shorter: it would delete the records.
        let own = own.filter(|setting| {
            setting.source == SettingSource::Topic || setting.name == "retention.ms"
        });
        let configs = own.filter_map(|setting| Some((setting.name, setting.value?)));
        Ok(Self {
            id: topic.id.to_string(),
            partitions: i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX),
            configs: configs.collect(),
        })
    }

    /// The config in the first line of an export.
    pub(super) fn from_line(line: &[u8]) -> Option<Self> {
        let line: FirstLine = serde_json::from_slice(line).ok()?;
        line.topic_config
    }

    /// Adds the config to the first line of an export, which `line` ends with.
    pub(super) fn add_to_line(&self, line: &mut Vec<u8>) {
        assert!(line.ends_with(b"}\n"), "a line with an object");
        line.truncate(line.len() - 2);
        let config = serde_json::to_string(self).expect("text and numbers become JSON");
        line.extend_from_slice(format!(",\"topic_config\":{config}}}\n").as_bytes());
    }

    /// Creates the topic `name`.
    pub(super) async fn create(&self, client: &Client, name: &str) -> Result<Topic, ClientError> {
        let configs = self.configs.clone();
        let mut topic = NewTopic {
            name: name.to_owned(),
            partitions: Some(self.partitions),
            replicas: None,
            configs: configs.into_iter().collect(),
        };
        if let Err(error) = client.create_topic(&topic, false).await {
            // A broker of another kind may not support all configs.
            if error.code() != Some(laminarmq_kafka::ErrorCode::INVALID_CONFIG) {
                return Err(error);
            }
            output::warn(format_args!(
                "creating `{name}` without the configs of the original topic: {error}"
            ));
            topic.configs.clear();
            client.create_topic(&topic, false).await?;
        }
        client.topic(name, Missing::Refuse).await
    }
}

#[derive(Deserialize)]
struct FirstLine {
    topic_config: Option<TopicConfig>,
}
