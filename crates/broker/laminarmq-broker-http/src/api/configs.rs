//! The configs of topics and of nodes.

use super::call::Call;
use super::gateway::only;
use super::nodes::{OfNode, known};
use super::operation::{Json, NoParameters};
use super::parameters::OfTopic;
use super::problem::Problem;
use laminarmq_broker_services::security::access::{Cluster, Topic, op};
use laminarmq_control::losses::{ConfigChange, ConfigLoss, ConfigLosses, ConfigTarget, LossCause};
use laminarmq_control::messages::Request;
use laminarmq_control::usage::UsageRequest;
use laminarmq_kafka::messages::describe_configs::DescribeConfigsResource;
use laminarmq_kafka::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use laminarmq_kafka::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Kafka's numbers of the resource types.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// Its numbers of the sources of a value.
const SET_FOR_TOPIC: i8 = 1;
const SET_FOR_BROKER: i8 = 2;
const SET_FOR_ALL_BROKERS: i8 = 3;

/// Values by the name of the config.
#[derive(Default, Deserialize, JsonSchema)]
pub(super) struct Configs(BTreeMap<String, Option<ConfigValue>>);

#[derive(Deserialize, JsonSchema)]
#[serde(untagged, expecting = "a string, a number, true, false or null")]
enum ConfigValue {
    Text(String),
    Number(serde_json::Number),
    Switch(bool),
}

impl Configs {
    pub(super) fn texts(self) -> impl Iterator<Item = (String, Option<String>)> {
        let text = |value| match value {
            ConfigValue::Text(value) => value,
            ConfigValue::Number(value) => value.to_string(),
            ConfigValue::Switch(value) => value.to_string(),
        };
        self.0
            .into_iter()
            .map(move |(name, value)| (name, value.map(text)))
    }
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ConfigList {
    configs: Vec<Config>,
}

#[derive(Serialize, JsonSchema)]
struct Config {
    name: String,
    value: Option<String>,
    /// Whether the topic has a value of its own, or a client has changed that of the node.
    is_set: bool,
    /// Whether only the settings at the start of a node can change it.
    is_read_only: bool,
    documentation: String,
}

pub(super) async fn describe(
    call: Call,
    OfTopic { topic }: OfTopic,
    (): (),
) -> Result<Json<ConfigList>, Problem> {
    describe_at(&call, call.node().node_id, TOPIC, topic).await
}

pub(super) async fn of_node(
    call: Call,
    OfNode { node }: OfNode,
    (): (),
) -> Result<Json<ConfigList>, Problem> {
    known(&call, node)?;
    describe_at(&call, node, BROKER, node.to_string()).await
}

async fn describe_at(
    call: &Call,
    node: i32,
    resource_type: i8,
    resource_name: String,
) -> Result<Json<ConfigList>, Problem> {
    let resources = vec![DescribeConfigsResource {
        resource_type,
        resource_name,
        configuration_keys: None,
    }];
    let request = DescribeConfigsRequest {
        resources,
        include_synonyms: false,
        include_documentation: true,
    };
    let result = only(call.ask_node(node, 4, &request).await?.results)?;
    Problem::check(result.error_code, result.error_message)?;
    let configs = result.configs.into_iter().map(|config| Config {
        name: config.name,
        value: config.value,
        is_set: matches!(
            (resource_type, config.config_source),
            (TOPIC, SET_FOR_TOPIC) | (BROKER, SET_FOR_BROKER | SET_FOR_ALL_BROKERS)
        ),
        is_read_only: config.read_only,
        documentation: config.documentation.unwrap_or_default(),
    });
    Ok(Json(ConfigList {
        configs: configs.collect(),
    }))
}

pub(super) async fn change(
    call: Call,
    OfTopic { topic }: OfTopic,
    Json(configs): Json<Configs>,
) -> Result<(), Problem> {
    alter(&call, TOPIC, topic, configs).await
}

pub(super) async fn change_cluster(
    call: Call,
    _: NoParameters,
    Json(configs): Json<Configs>,
) -> Result<(), Problem> {
    // The empty name stands for all brokers.
    alter(&call, BROKER, String::new(), configs).await
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ConfigPreview {
    /// Those that would lose records, or may, among the topics whose configs the caller may describe.
    topics: Vec<TopicLoss>,
}

#[derive(Default, Serialize, JsonSchema)]
struct TopicLoss {
    topic: String,
    /// An upper bound. If `retention_bytes` is set, an estimate from the mean size of the records.
    records: u64,
    /// The partitions that `records` leaves out, because their leaders have not responded.
    uncounted_partitions: usize,
    /// The new limit, if records are older.
    retention_ms: Option<u64>,
    /// The new limit, if a partition is larger.
    retention_bytes: Option<u64>,
    /// Whether compaction begins. All records then count.
    compaction: bool,
    /// Whether tiering ends, and the disks no longer have some records.
    end_of_tiering: bool,
}

impl From<(String, ConfigLoss)> for TopicLoss {
    fn from((topic, loss): (String, ConfigLoss)) -> Self {
        let mut shown = Self {
            topic,
            records: loss.records,
            uncounted_partitions: loss.uncounted_partitions(),
            ..Self::default()
        };
        for cause in loss.causes {
            match cause {
                LossCause::Age(ms) => shown.retention_ms = Some(ms),
                LossCause::Size(bytes) => shown.retention_bytes = Some(bytes),
                LossCause::Compaction => shown.compaction = true,
                LossCause::EndOfTier => shown.end_of_tiering = true,
            }
        }
        shown
    }
}

pub(super) async fn preview(
    call: Call,
    OfTopic { topic }: OfTopic,
    Json(configs): Json<Configs>,
) -> Result<Json<ConfigPreview>, Problem> {
    call.context().permit(op::DescribeConfigs, Topic(&topic))?;
    call.topic(&topic)?;
    count_losses(&call, ConfigTarget::Topic(topic), configs).await
}

pub(super) async fn preview_cluster(
    call: Call,
    _: NoParameters,
    Json(configs): Json<Configs>,
) -> Result<Json<ConfigPreview>, Problem> {
    call.context().permit(op::DescribeConfigs, Cluster)?;
    count_losses(&call, ConfigTarget::Defaults(None), configs).await
}

async fn count_losses(
    call: &Call,
    target: ConfigTarget,
    configs: Configs,
) -> Result<Json<ConfigPreview>, Problem> {
    let values = configs.texts().collect();
    let request = Request::Usage(UsageRequest::LostBy(ConfigChange { target, values }));
    let mut responses = call.control_all::<ConfigLosses>(request).await;
    // This node names all affected topics, so the partitions of a node that fails appear as uncounted.
    let own = responses.remove(&call.node().node_id).ok_or_else(|| {
        Problem::unavailable("this node is not in the list of the cluster's nodes; ask another one")
    })??;
    let losses = ConfigLoss::sum(responses.into_values().flatten().chain([own]));
    Ok(Json(ConfigPreview {
        topics: losses.into_iter().map(TopicLoss::from).collect(),
    }))
}

async fn alter(
    call: &Call,
    resource_type: i8,
    resource_name: String,
    configs: Configs,
) -> Result<(), Problem> {
    // Kafka's operations are 0 to set, and 1 to delete.
    let configs = configs
        .texts()
        .map(|(name, value)| AlterableConfig {
            name,
            config_operation: value.is_none().into(),
            value,
        })
        .collect();
    let resources = vec![AlterConfigsResource {
        resource_type,
        resource_name,
        configs,
    }];
    let request = IncrementalAlterConfigsRequest {
        resources,
        validate_only: false,
    };
    let result = only(call.ask(1, &request).await?.responses)?;
    Problem::check(result.error_code, result.error_message)
}
