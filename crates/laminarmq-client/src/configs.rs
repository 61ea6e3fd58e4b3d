//! Topic configs: the source of each value, and changes.

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_configs::{
    DescribeConfigsResource, DescribeConfigsResourceResult,
};
use laminarmq_kafka::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use laminarmq_kafka::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};

use super::{Client, ClientError};

/// The resource type of topics in the protocol.
const TOPIC: i8 = 2;
const SET: i8 = 0;
const DELETE: i8 = 1;

/// The source of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingSource {
    /// Set for the topic.
    Topic,
    /// Set for one or all brokers.
    Broker,
    Default,
    /// Not returned by the broker, or unknown to this client.
    Unknown,
}

impl SettingSource {
    fn of(number: i8) -> Self {
        match number {
            1 => Self::Topic,
            2..=4 => Self::Broker,
            5 => Self::Default,
            _ => Self::Unknown,
        }
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::Topic => "topic",
            Self::Broker => "broker",
            Self::Default => "default",
            Self::Unknown => "-",
        }
    }
}

/// A topic config in effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    pub name: String,
    /// `None`: no value, or a sensitive one.
    pub value: Option<String>,
    pub source: SettingSource,
    pub read_only: bool,
    pub secret: bool,
}

/// A change of one topic config.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SettingChange {
    Set {
        name: String,
        value: String,
    },
    /// Resets the config to its default.
    Unset {
        name: String,
    },
}

impl SettingChange {
    pub fn name(&self) -> &str {
        let (Self::Set { name, .. } | Self::Unset { name }) = self;
        name
    }
}

impl Client {
    /// The maximum batch size of a topic, or `usize::MAX` if the broker does not return it.
    pub async fn batch_bytes_max(&self, topic: &str) -> usize {
        let settings = self.topic_settings(topic).await.ok().flatten();
        let mut settings = settings.into_iter().flatten();
        let limit = settings.find(|setting| setting.name == "max.message.bytes");
        limit
            .and_then(|setting| setting.value?.parse().ok())
            .unwrap_or(usize::MAX)
    }

    /// The configs of a topic, by name. `None`: the broker is too old to return them.
    pub async fn topic_settings(&self, topic: &str) -> Result<Option<Vec<Setting>>, ClientError> {
        let request = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                resource_type: TOPIC,
                resource_name: topic.to_owned(),
                configuration_keys: None,
            }],
            ..DescribeConfigsRequest::default()
        };
        let response = match self.ask(&request).await {
            Err(ClientError::Unsupported { .. }) => return Ok(None),
            answer => answer?,
        };
        let what = || format!("cannot read the settings of topic `{topic}`");
        let result = response.results.into_iter().next();
        let result = result
            .ok_or_else(|| ClientError::refused(what(), ErrorCode::UNKNOWN_SERVER_ERROR, None))?;
        done(what, topic, result.error_code, result.error_message)?;
        let mut settings: Vec<_> = result.configs.into_iter().map(setting).collect();
        settings.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(Some(settings))
    }

    /// Changes configs of a topic atomically; others keep their values. With `dry_run` the broker
    /// only validates the request.
    pub async fn alter_topic(
        &self,
        topic: &str,
        changes: &[SettingChange],
        dry_run: bool,
    ) -> Result<(), ClientError> {
        let changes = changes.iter().map(|change| match change {
            SettingChange::Set { name, value } => AlterableConfig {
                name: name.clone(),
                config_operation: SET,
                value: Some(value.clone()),
            },
            SettingChange::Unset { name } => AlterableConfig {
                name: name.clone(),
                config_operation: DELETE,
                value: None,
            },
        });
        let request = IncrementalAlterConfigsRequest {
            resources: vec![AlterConfigsResource {
                resource_type: TOPIC,
                resource_name: topic.to_owned(),
                configs: changes.collect(),
            }],
            validate_only: dry_run,
        };
        let response = self.ask(&request).await?;
        let what = || format!("cannot alter topic `{topic}`");
        let result = response.responses.into_iter().next();
        let result = result
            .ok_or_else(|| ClientError::refused(what(), ErrorCode::UNKNOWN_SERVER_ERROR, None))?;
        done(what, topic, result.error_code, result.error_message)
    }
}

fn done(
    what: impl FnOnce() -> String,
    topic: &str,
    code: ErrorCode,
    message: Option<String>,
) -> Result<(), ClientError> {
    match code {
        ErrorCode::NONE => Ok(()),
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Err(ClientError::NoSuchTopic(topic.to_owned())),
        code => Err(ClientError::refused(what(), code, message)),
    }
}

fn setting(reported: DescribeConfigsResourceResult) -> Setting {
    Setting {
        name: reported.name,
        value: reported.value,
        source: SettingSource::of(reported.config_source),
        read_only: reported.read_only,
        secret: reported.is_sensitive,
    }
}
