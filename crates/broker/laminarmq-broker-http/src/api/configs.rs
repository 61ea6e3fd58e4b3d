//! The configs of topics and of nodes.

use super::call::Call;
use super::nodes::{OfNode, known};
use super::operation::{Json, NoParameters};
use super::parameters::{OfTopic, OfTopicChange};
use super::problem::Problem;
use laminarmq_admin::configs::{ConfigPlan, alter, plan_configs};
use laminarmq_admin::{Admin, Resource, Setting, SettingChange, plan};
use laminarmq_broker_node::cluster::RelayError;
use laminarmq_broker_services::security::access::{Cluster, Topic, op};
use laminarmq_control::losses::{ConfigLoss, ConfigTarget, LossCause};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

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

    fn changes(self) -> Vec<SettingChange> {
        let changes = self.texts().map(|(name, value)| match value {
            Some(value) => SettingChange::Set { name, value },
            None => SettingChange::Unset { name },
        });
        changes.collect()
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

impl From<Vec<Setting>> for ConfigList {
    fn from(settings: Vec<Setting>) -> Self {
        let configs = settings.into_iter().map(|setting| Config {
            name: setting.name,
            value: setting.value,
            is_set: setting.is_set,
            is_read_only: setting.read_only,
            documentation: setting.documentation.unwrap_or_default(),
        });
        Self {
            configs: configs.collect(),
        }
    }
}

pub(super) async fn describe(
    call: Call,
    OfTopic { topic }: OfTopic,
    (): (),
) -> Result<Json<ConfigList>, Problem> {
    let admin = call.admin();
    let describing = admin.documented_settings(Resource::Topic(&topic), None);
    Ok(Json(describing.await?.into()))
}

pub(super) async fn of_node(
    call: Call,
    OfNode { node: id }: OfNode,
    (): (),
) -> Result<Json<ConfigList>, Problem> {
    known(&call, id)?;
    let admin = call.admin();
    let nodes = admin.cluster().await?.nodes;
    let node = nodes.into_iter().find(|node| node.id == id);
    let node = node.ok_or(RelayError::NotServed)?;
    let name = id.to_string();
    let describing = admin.documented_settings(Resource::Nodes(&name), Some(&node));
    Ok(Json(describing.await?.into()))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Confirmation {
    /// Only says what would be deleted.
    #[serde(default)]
    dry_run: bool,
    /// From a dry run. If more would be deleted than that has shown, the status is 409.
    plan: Option<String>,
}

pub(super) async fn change(
    call: Call,
    OfTopicChange {
        topic,
        dry_run,
        plan,
    }: OfTopicChange,
    Json(configs): Json<Configs>,
) -> Result<Option<Json<ConfigPreview>>, Problem> {
    let confirmation = Confirmation { dry_run, plan };
    let target = ConfigTarget::Topic(topic);
    change_of(&call.admin(), target, configs, confirmation).await
}

pub(super) async fn change_cluster(
    call: Call,
    confirmation: Confirmation,
    Json(configs): Json<Configs>,
) -> Result<Option<Json<ConfigPreview>>, Problem> {
    let target = ConfigTarget::Defaults(None);
    change_of(&call.admin(), target, configs, confirmation).await
}

async fn change_of(
    admin: &Admin,
    target: ConfigTarget,
    configs: Configs,
    given: Confirmation,
) -> Result<Option<Json<ConfigPreview>>, Problem> {
    let changes = configs.changes();
    let needs_count = given.dry_run || given.plan.is_some();
    alter(admin, &target, &changes, needs_count).await?;
    if !needs_count {
        return Ok(None);
    }
    let planned = count_losses(admin, target, changes).await?;
    if let Some(text) = &given.plan {
        let change = ("configure", &planned.target, &planned.changes);
        planned.check_within(&plan::decode(&change, text)?)?;
    }
    if given.dry_run {
        return Ok(Some(Json(planned.into())));
    }
    planned.apply(admin).await?;
    Ok(None)
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ConfigPreview {
    /// Those that would lose records, or may, among the topics whose configs the caller may describe.
    topics: Vec<TopicLoss>,
    plan: String,
}

impl From<ConfigPlan> for ConfigPreview {
    fn from(planned: ConfigPlan) -> Self {
        let change = ("configure", &planned.target, &planned.changes);
        Self {
            plan: plan::encode(&change, &planned.extent()),
            topics: planned.losses.into_iter().map(TopicLoss::from).collect(),
        }
    }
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
    let planned =
        count_losses(&call.admin(), ConfigTarget::Topic(topic), configs.changes()).await?;
    Ok(Json(planned.into()))
}

pub(super) async fn preview_cluster(
    call: Call,
    _: NoParameters,
    Json(configs): Json<Configs>,
) -> Result<Json<ConfigPreview>, Problem> {
    call.context().permit(op::DescribeConfigs, Cluster)?;
    let planned = count_losses(
        &call.admin(),
        ConfigTarget::Defaults(None),
        configs.changes(),
    )
    .await?;
    Ok(Json(planned.into()))
}

async fn count_losses(
    admin: &Admin,
    target: ConfigTarget,
    changes: Vec<SettingChange>,
) -> Result<ConfigPlan, Problem> {
    let mut planned = plan_configs(admin, target, changes).await;
    match planned.uncounted.take() {
        Some(error) => Err(error.into()),
        None => Ok(planned),
    }
}
