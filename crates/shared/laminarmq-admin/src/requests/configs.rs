//! The configs of topics and groups: the source of each value, and changes.

use std::collections::BTreeMap;
use std::fmt;

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_configs::{
    DescribeConfigsResource, DescribeConfigsResourceResult,
};
use laminarmq_kafka::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use laminarmq_kafka::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, IncrementalAlterConfigsRequest,
};

use crate::{Admin, ClientError, Missing, Node, Purpose, Right, Topic};

const SET: i8 = 0;
const DELETE: i8 = 1;

/// What has configs.
#[derive(Debug, Clone, Copy)]
pub enum Resource<'a> {
    Topic(&'a str),
    Group(&'a str),
    /// The id of a node. The empty name stands for all.
    Nodes(&'a str),
}

impl<'a> Resource<'a> {
    /// Its type and name in the protocol.
    fn on_wire(self) -> (i8, String) {
        match self {
            Self::Topic(name) => (2, name.to_owned()),
            Self::Nodes(name) => (4, name.to_owned()),
            Self::Group(name) => (32, name.to_owned()),
        }
    }

    fn right(self, operation: &'a str) -> Right<'a> {
        match self {
            Self::Topic(name) => Right::OnTopic(operation, name),
            Self::Group(name) => Right::OnGroup(operation, name),
            Self::Nodes(_) => Right::OnCluster(operation),
        }
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Topic(name) => write!(f, "topic `{name}`"),
            Self::Group(name) => write!(f, "group `{name}`"),
            Self::Nodes("") => f.write_str("the nodes"),
            Self::Nodes(id) => write!(f, "node {id}"),
        }
    }
}

/// The source of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingSource {
    /// Set for the topic.
    Topic,
    /// Set for the group.
    Group,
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
            8 => Self::Group,
            _ => Self::Unknown,
        }
    }

    pub const fn name(self) -> &'static str {
        match self {
            Self::Topic => "topic",
            Self::Group => "group",
            Self::Broker => "broker",
            Self::Default => "default",
            Self::Unknown => "-",
        }
    }
}

/// A config in effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Setting {
    pub name: String,
    /// `None`: no value, or a sensitive one.
    pub value: Option<String>,
    pub source: SettingSource,
    pub read_only: bool,
    pub secret: bool,
    /// Whether a client has set it for this resource, or for all nodes.
    pub is_set: bool,
    /// Only [`Admin::documented_settings`] returns it.
    pub documentation: Option<String>,
}

/// A change of one config.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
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

impl Admin {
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
        self.settings(Resource::Topic(topic)).await
    }

    /// As [`Self::topic_settings`].
    pub async fn settings(
        &self,
        resource: Resource<'_>,
    ) -> Result<Option<Vec<Setting>>, ClientError> {
        match self.ask(&describe(resource)).await {
            Err(ClientError::Unsupported { .. }) => Ok(None),
            response => settings(resource, response?)
                .map(Some)
                .map_err(|error| error.needing(resource.right("describe-configs"), self.options())),
        }
    }

    /// The configs of resources of one type by their names, with one request. It lacks those that are gone, or hidden from the caller.
    pub async fn visible_settings(
        &self,
        resources: &[Resource<'_>],
    ) -> Result<BTreeMap<String, Vec<Setting>>, ClientError> {
        let mut found = BTreeMap::new();
        let Some(&kind) = resources.first() else {
            return Ok(found);
        };
        let mut request = DescribeConfigsRequest::default();
        for resource in resources {
            request.resources.extend(describe(*resource).resources);
        }
        for result in self.ask(&request).await?.results {
            let name = result.resource_name;
            let what = || format!("cannot read the settings of `{name}`");
            match done(what, kind, result.error_code, result.error_message) {
                Err(ClientError::NoSuchTopic(_)) => continue,
                Err(error) if error.is_denied() => continue,
                outcome => outcome?,
            }
            let configs = result.configs.into_iter();
            found.insert(
                name,
                configs.map(|reported| setting(kind, reported)).collect(),
            );
        }
        Ok(found)
    }

    /// The configs with their documentation. `node` must be given for its own configs.
    pub async fn documented_settings(
        &self,
        resource: Resource<'_>,
        node: Option<&Node>,
    ) -> Result<Vec<Setting>, ClientError> {
        let request = DescribeConfigsRequest {
            include_documentation: true,
            ..describe(resource)
        };
        let response = match node {
            Some(node) => self.ask_node(node, &request).await?,
            None => self.ask(&request).await?,
        };
        settings(resource, response)
    }

    /// Waits until the leaders of all partitions know a topic, and have configs for which `is_current` is true. Brokers
    /// learn of a new topic or a change some time after the request has succeeded.
    pub async fn await_settings(
        &self,
        topic: &str,
        is_current: impl Fn(&[Setting]) -> bool,
    ) -> Result<Topic, ClientError> {
        let mut attempts = self.attempts(self.options().delivery_timeout);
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
            let resource = Resource::Topic(name);
            if !is_current(&settings(
                resource,
                connection.call(&describe(resource)).await?,
            )?) {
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
        self.alter(Resource::Topic(topic), changes, dry_run).await
    }

    /// As [`Self::alter_topic`].
    pub async fn alter(
        &self,
        resource: Resource<'_>,
        changes: &[SettingChange],
        dry_run: bool,
    ) -> Result<(), ClientError> {
        let (resource_type, resource_name) = resource.on_wire();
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
                resource_type,
                resource_name,
                configs: changes.collect(),
            }],
            validate_only: dry_run,
        };
        let response = self.ask(&request).await?;
        let what = || format!("cannot alter {resource}");
        let result = response.responses.into_iter().next();
        let result = result
            .ok_or_else(|| ClientError::refused(what(), ErrorCode::UNKNOWN_SERVER_ERROR, None))?;
        done(what, resource, result.error_code, result.error_message)
            .map_err(|error| error.needing(resource.right("alter-configs"), self.options()))
    }
}

fn describe(resource: Resource<'_>) -> DescribeConfigsRequest {
    let (resource_type, resource_name) = resource.on_wire();
    DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type,
            resource_name,
            configuration_keys: None,
        }],
        ..DescribeConfigsRequest::default()
    }
}

fn settings(
    resource: Resource<'_>,
    response: DescribeConfigsResponse,
) -> Result<Vec<Setting>, ClientError> {
    let what = || format!("cannot read the settings of {resource}");
    let result = response.results.into_iter().next();
    let result = result
        .ok_or_else(|| ClientError::refused(what(), ErrorCode::UNKNOWN_SERVER_ERROR, None))?;
    done(what, resource, result.error_code, result.error_message)?;
    let mut settings: Vec<_> = result
        .configs
        .into_iter()
        .map(|reported| setting(resource, reported))
        .collect();
    settings.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(settings)
}

fn done(
    what: impl FnOnce() -> String,
    resource: Resource<'_>,
    code: ErrorCode,
    message: Option<String>,
) -> Result<(), ClientError> {
    match (code, resource) {
        (ErrorCode::NONE, _) => Ok(()),
        (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, Resource::Topic(name)) => {
            Err(ClientError::NoSuchTopic(name.to_owned()))
        }
        _ => Err(ClientError::refused(what(), code, message)),
    }
}

fn setting(resource: Resource<'_>, reported: DescribeConfigsResourceResult) -> Setting {
    Setting {
        is_set: matches!(
            (resource, reported.config_source),
            (Resource::Topic(_), 1) | (Resource::Nodes(_), 2 | 3) | (Resource::Group(_), 8)
        ),
        documentation: reported.documentation,
        name: reported.name,
        value: reported.value,
        source: SettingSource::of(reported.config_source),
        read_only: reported.read_only,
        secret: reported.is_sensitive,
    }
}
