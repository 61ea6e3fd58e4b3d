//! The configs of topics.

use super::gateway::only;
use super::operation::Json;
use super::topics::OfTopic;
use super::{Call, Problem};
use laminarmq_kafka::messages::describe_configs::DescribeConfigsResource;
use laminarmq_kafka::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use laminarmq_kafka::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Kafka's number of the resource type, and that of a topic as the source of a value.
const TOPIC: i8 = 2;
const SET_FOR_TOPIC: i8 = 1;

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
            ConfigValue::Text(it) => it,
            ConfigValue::Number(it) => it.to_string(),
            ConfigValue::Switch(it) => it.to_string(),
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
    /// Whether the topic has a value of its own.
    is_set: bool,
    documentation: String,
}

pub(super) async fn describe(
    call: Call,
    OfTopic { topic }: OfTopic,
    (): (),
) -> Result<Json<ConfigList>, Problem> {
    let resources = vec![DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: topic,
        configuration_keys: None,
    }];
    let result = only(
        call.ask(
            4,
            &DescribeConfigsRequest {
                resources,
                include_synonyms: false,
                include_documentation: true,
            },
        )
        .await?
        .results,
    )?;
    Problem::check(result.error_code, result.error_message)?;
    let configs = result.configs.into_iter().map(|it| Config {
        name: it.name,
        value: it.value,
        is_set: it.config_source == SET_FOR_TOPIC,
        documentation: it.documentation.unwrap_or_default(),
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
        resource_type: TOPIC,
        resource_name: topic,
        configs,
    }];
    let result = only(
        call.ask(
            1,
            &IncrementalAlterConfigsRequest {
                resources,
                validate_only: false,
            },
        )
        .await?
        .responses,
    )?;
    Problem::check(result.error_code, result.error_message)
}
