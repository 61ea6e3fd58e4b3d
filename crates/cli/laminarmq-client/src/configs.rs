//! Topic configs: the source of each value, and changes.

use std::collections::BTreeMap;

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_configs::{
    DescribeConfigsResource, DescribeConfigsResourceResult,
};
use laminarmq_kafka::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use laminarmq_kafka::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, IncrementalAlterConfigsRequest,
};

use super::cluster::Purpose;
use super::retry::Attempts;
use super::{Client, ClientError, Missing, Topic};
use crate::Right;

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
        match self.ask(&describe(topic)).await {
            Err(ClientError::Unsupported { .. }) => Ok(None),
            response => settings(topic, response?).map(Some).map_err(|error| {
                error.needing(Right::OnTopic("describe-configs", topic), self.options())
            }),
        }
    }

    /// Waits until the leaders of all partitions know a topic, and have configs for which `is_current` is true. Brokers
    /// learn of a new topic or a change some time after the request has succeeded.
    pub async fn await_settings(
        &self,
        topic: &str,
        is_current: impl Fn(&[Setting]) -> bool,
    ) -> Result<Topic, ClientError> {
        let mut attempts = Attempts::within(self.options().delivery_timeout);
        loop {
            match self.check_leaders(topic, &is_current).await {
                Ok(topic) => return Ok(topic),
                Err(error @ ClientError::NoSuchTopic(_)) => attempts.again(error).await?,
                Err(error) => attempts.after(error).await?,
            }
        }
    }

    async fn check_leaders(
        &self,
        name: &str,
        is_current: &impl Fn(&[Setting]) -> bool,
    ) -> Result<Topic, ClientError> {
        let topic = self.topic(name, Missing::Refuse).await?;
        let mut leaders = BTreeMap::new();
        for partition in topic.numbers() {
            leaders.insert(self.leader_node(name, partition).await?, partition);
        }
        for (leader, partition) in leaders {
            let connection = self.node(leader, name, partition, Purpose::Queries).await?;
            if !is_current(&settings(name, connection.call(&describe(name)).await?)?) {
                let what = format!("node {leader} does not have the new configs of `{name}`");
                return Err(ClientError::refused(
                    what,
                    ErrorCode::REQUEST_TIMED_OUT,
                    None,
                ));
            }
        }
        Ok(topic)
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
            .map_err(|error| error.needing(Right::OnTopic("alter-configs", topic), self.options()))
    }
}

fn describe(topic: &str) -> DescribeConfigsRequest {
    DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: TOPIC,
            resource_name: topic.to_owned(),
            configuration_keys: None,
        }],
        ..DescribeConfigsRequest::default()
    }
}

fn settings(topic: &str, response: DescribeConfigsResponse) -> Result<Vec<Setting>, ClientError> {
    let what = || format!("cannot read the settings of topic `{topic}`");
    let result = response.results.into_iter().next();
    let result = result
        .ok_or_else(|| ClientError::refused(what(), ErrorCode::UNKNOWN_SERVER_ERROR, None))?;
    done(what, topic, result.error_code, result.error_message)?;
    let mut settings: Vec<_> = result.configs.into_iter().map(setting).collect();
    settings.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(settings)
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
