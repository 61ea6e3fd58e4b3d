//! The configs of topics and of nodes.

use super::call::Call;
use super::gateway::only;
use super::nodes::{OfNode, known};
use super::operation::{Json, NoParameters};
use super::parameters::OfTopic;
use super::problem::Problem;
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
