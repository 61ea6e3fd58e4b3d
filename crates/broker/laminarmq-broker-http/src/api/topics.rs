//! Lists, describes, creates, changes and deletes topics.

use super::call::{Call, partitions};
use super::configs::Configs;
use super::gateway::{only, timeout_ms};
use super::operation::{Created, Json, NoParameters};
use super::parameters::{Listing, OfTopic};
use super::problem::Problem;
use laminarmq_broker_node::cluster::control::usage::{LogUsage, UsageRequest};
use laminarmq_broker_node::cluster::control::{PartitionMove, Request};
use laminarmq_broker_services::metadata::describe_partitions;
use laminarmq_broker_services::monitoring::usage::matches;
use laminarmq_broker_services::security::access::{self, op};
use laminarmq_core::metadata::TopicImage;
use laminarmq_core::topics::is_internal;
use laminarmq_kafka::messages::create_partitions::CreatePartitionsTopic;
use laminarmq_kafka::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use laminarmq_kafka::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::NonZeroU16;

#[derive(Serialize, JsonSchema)]
pub(super) struct TopicPage {
    /// In the order of their names, without the internal ones.
    topics: Vec<TopicSummary>,
    /// The number of topics on all pages.
    total: usize,
    next: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct TopicSummary {
    name: String,
    partitions: usize,
    replication_factor: usize,
    #[serde(flatten)]
    size: Size,
}

/// Each is null if a leader has not responded.
#[derive(Serialize, JsonSchema)]
struct Size {
    /// The offsets from the start to the end. Compacted records and the markers of transactions count too.
    records: Option<u64>,
    /// On the disk of one replica.
    bytes: Option<u64>,
    /// In tiered storage. The newest of these records may be on the disks too.
    remote_bytes: Option<u64>,
    records_per_second: Option<f64>,
}

impl Size {
    fn of(usage: Option<&LogUsage>, partitions: usize) -> Self {
        let usage = usage.filter(|usage| usage.partitions == partitions);
        Self {
            records: usage.map(|usage| usage.records),
            bytes: usage.map(|usage| usage.bytes),
            remote_bytes: usage.map(|usage| usage.remote_bytes),
            records_per_second: usage.map(|usage| usage.records_per_second),
        }
    }
}

fn summary(topic: &TopicImage, usage: Option<&LogUsage>) -> TopicSummary {
    let name = topic.topic.name.clone();
    let partitions = &topic.topic.partitions;
    TopicSummary {
        name,
        partitions: partitions.len(),
        replication_factor: partitions[0].replication(),
        size: Size::of(usage, partitions.len()),
    }
}

pub(super) async fn list(call: Call, listing: Listing, (): ()) -> Result<Json<TopicPage>, Problem> {
    let image = call.node().image();
    let is_listed = |name: &str| {
        !is_internal(name)
            && matches(name, &listing.search)
            && call
                .context()
                .may_in(&image, op::Describe, access::Topic(name))
                .is_some()
    };
    let mut topics = Vec::from_iter(image.topics().filter(|topic| is_listed(&topic.topic.name)));
    topics.sort_unstable_by(|a, b| a.topic.name.cmp(&b.topic.name));
    let rest = &topics
        [topics.partition_point(|topic| Some(&topic.topic.name) <= listing.after.as_ref())..];
    let page = &rest[..rest.len().min(listing.limit())];
    let mut usage = BTreeMap::<String, LogUsage>::new();
    let [first, last] =
        [page.first(), page.last()].map(|topic| topic.map(|topic| topic.topic.name.clone()));
    if let (Some(first), Some(last)) = (first, last.clone()) {
        let reports = call
            .control_all::<BTreeMap<String, LogUsage>>(Request::Usage(UsageRequest::Topics {
                first,
                last,
                search: listing.search.clone(),
            }))
            .await;
        reports
            .into_values()
            .flatten()
            .flatten()
            .for_each(|(name, part)| *usage.entry(name).or_default() += part);
    }
    let summaries = page
        .iter()
        .map(|topic| summary(topic, usage.get(&topic.topic.name)))
        .collect();
    Ok(Json(TopicPage {
        topics: summaries,
        total: topics.len(),
        next: last.filter(|_| page.len() < rest.len()),
    }))
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Topic {
    id: String,
    #[serde(flatten)]
    summary: TopicSummary,
    partition_states: Vec<Partition>,
}

#[derive(Serialize, JsonSchema)]
struct Partition {
    partition: i32,
    leader: Option<i32>,
    replicas: Vec<i32>,
    in_sync: Vec<i32>,
    start_offset: Option<i64>,
    /// The first offset on the disk of the leader. Earlier records are read from tiered storage.
    local_start_offset: Option<u64>,
    /// The offset of the next record.
    end_offset: Option<i64>,
    #[serde(flatten)]
    size: Size,
}

pub(super) async fn describe(
    call: Call,
    OfTopic { topic: name }: OfTopic,
    (): (),
) -> Result<Json<Topic>, Problem> {
    let topic = call.topic(&name)?;
    let numbers = partitions(&topic, None)?;
    let reports =
        call.control_all::<BTreeMap<i32, LogUsage>>(Request::Usage(UsageRequest::Partitions(name)));
    let (bounds, reports) = tokio::join!(call.known_bounds(&topic, &numbers), reports);
    let usage = BTreeMap::from_iter(reports.into_values().flatten().flatten());
    let mut sum = LogUsage::default();
    usage.values().for_each(|part| sum += *part);
    let permit = call
        .context()
        .permit(op::Describe, access::Topic(&*topic))?;
    let states = (0..)
        .zip(describe_partitions(
            call.context(),
            permit,
            0..numbers.len(),
        ))
        .map(|(partition, state)| Partition {
            partition,
            leader: state.leader.ok().map(|(node, _)| node),
            replicas: state.replicas,
            in_sync: state.in_sync,
            start_offset: bounds.get(&partition).map(|bounds| bounds.start),
            local_start_offset: usage
                .get(&partition)
                .and_then(|usage| usage.local_start_offset),
            end_offset: bounds.get(&partition).map(|bounds| bounds.end),
            size: Size::of(usage.get(&partition), 1),
        });
    Ok(Json(Topic {
        id: topic.topic.id.to_string(),
        summary: summary(&topic, Some(&sum)),
        partition_states: states.collect(),
    }))
}

/// What is left out has the default of the broker.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewTopic {
    name: String,
    partitions: Option<NonZeroU16>,
    replication_factor: Option<NonZeroU16>,
    #[serde(default)]
    configs: Configs,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct CreatedTopic {
    name: String,
    id: String,
}

pub(super) async fn create(
    call: Call,
    _: NoParameters,
    Json(new): Json<NewTopic>,
) -> Result<Created<CreatedTopic>, Problem> {
    let topic = CreatableTopic {
        name: new.name,
        num_partitions: new.partitions.map_or(-1, |count| count.get().into()),
        replication_factor: new
            .replication_factor
            .map_or(-1, |count| count.get().try_into().unwrap_or(i16::MAX)),
        assignments: Vec::new(),
        configs: new
            .configs
            .texts()
            .filter(|(_, value)| value.is_some())
            .map(|(name, value)| CreatableTopicConfig { name, value })
            .collect(),
    };
    let request = CreateTopicsRequest {
        topics: vec![topic],
        timeout_ms: timeout_ms(),
        validate_only: false,
    };
    let result = only(call.ask(7, &request).await?.topics)?;
    Problem::check(result.error_code, result.error_message)?;
    Ok(Created(CreatedTopic {
        name: result.name,
        id: result.topic_id.to_string(),
    }))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TopicChange {
    /// The new total. Keys then go to other partitions.
    partitions: Option<NonZeroU16>,
    /// Starts moves.
    replication_factor: Option<NonZeroU16>,
}

pub(super) async fn change(
    call: Call,
    OfTopic { topic }: OfTopic,
    Json(change): Json<TopicChange>,
) -> Result<(), Problem> {
    let count = call.topic(&topic)?.topic.partitions.len();
    if let Some(wanted) = change
        .partitions
        .filter(|wanted| usize::from(wanted.get()) != count)
    {
        let topics = vec![CreatePartitionsTopic {
            name: topic.clone(),
            count: wanted.get().into(),
            assignments: None,
        }];
        let request = CreatePartitionsRequest {
            topics,
            timeout_ms: timeout_ms(),
            validate_only: false,
        };
        let result = only(call.ask(3, &request).await?.results)?;
        Problem::check(result.error_code, result.error_message)?;
    }
    if let Some(replicas) = change.replication_factor {
        let request = Request::AlterReplication {
            topic,
            replicas: replicas.get(),
            dry_run: false,
        };
        call.control::<Vec<PartitionMove>>(call.node().node_id, &request)
            .await?;
    }
    Ok(())
}

pub(super) async fn delete(call: Call, OfTopic { topic }: OfTopic, (): ()) -> Result<(), Problem> {
    let request = DeleteTopicsRequest {
        topic_names: vec![topic],
        timeout_ms: timeout_ms(),
        ..Default::default()
    };
    let result = only(call.ask(5, &request).await?.responses)?;
    Problem::check(result.error_code, result.error_message)
}
