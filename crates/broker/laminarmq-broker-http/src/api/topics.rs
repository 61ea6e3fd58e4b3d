//! Lists, describes, creates, changes and deletes topics.

pub(super) mod traits;

use self::traits::{NodesDown, TopicHealth, TopicMirror, TopicRetention, TopicTrait};
use super::call::{Call, partitions};
use super::configs::Configs;
use super::gateway::{only, timeout_ms};
use super::operation::{Created, Json, NoParameters};
use super::parameters::{Listing, OfTopic};
use super::problem::Problem;
use laminarmq_broker_node::cluster::control::usage::{LogUsage, UsageRequest};
use laminarmq_broker_node::cluster::control::{PartitionMove, Request};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::metadata::describe_partitions;
use laminarmq_broker_services::monitoring::search::matches;
use laminarmq_broker_services::security::access::{self, Permit, op};
use laminarmq_kafka::messages::create_partitions::CreatePartitionsTopic;
use laminarmq_kafka::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use laminarmq_kafka::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
};
use laminarmq_metadata::TopicImage;
use laminarmq_types::topic_names::is_internal;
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
    /// The number of topics on all pages that have a problem in `health` or `mirror`.
    unhealthy: usize,
    next: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct TopicSummary {
    name: String,
    partitions: usize,
    replication_factor: usize,
    #[serde(flatten)]
    size: Size,
    health: TopicHealth,
    /// Null without DescribeConfigs on the topic.
    retention: Option<TopicRetention>,
    traits: Vec<TopicTrait>,
    /// Null if the topic has never been a mirror, and without Describe on the cluster.
    mirror: Option<TopicMirror>,
}

type VisibleTopic<'a> = Permit<op::Describe, access::Topic<&'a TopicImage>>;

/// Each is null if a leader has not responded.
#[derive(Serialize, JsonSchema)]
struct Size {
    /// The offsets from the start to the end. Compacted records and the markers of transactions count too.
    records: Option<u64>,
    /// On the disk of one replica.
    bytes: Option<u64>,
    /// In tiered storage. The newest of these records may be on the disks too.
    remote_bytes: Option<u64>,
    /// Of all records, wherever they are. Each counts once.
    total_bytes: Option<u64>,
    records_per_second: Option<f64>,
}

impl Size {
    fn of(usage: Option<&LogUsage>, partitions: usize) -> Self {
        let usage = usage.filter(|usage| usage.partitions == partitions);
        Self {
            records: usage.map(|usage| usage.records),
            bytes: usage.map(|usage| usage.bytes),
            remote_bytes: usage.map(|usage| usage.remote_bytes),
            total_bytes: usage.map(LogUsage::total_bytes),
            records_per_second: usage.map(|usage| usage.records_per_second),
        }
    }
}

fn summary<'a>(
    context: RequestContext<'a>,
    permit: VisibleTopic<'a>,
    usage: LogUsage,
    down: &NodesDown,
) -> TopicSummary {
    let topic = permit.resource().0;
    let partitions = &topic.topic.partitions;
    let unclaimed = partitions.len().saturating_sub(usage.partitions);
    let configs = context.may(op::DescribeConfigs, access::Topic(topic));
    TopicSummary {
        name: topic.topic.name.clone(),
        partitions: partitions.len(),
        replication_factor: partitions[0].replication(),
        size: Size::of(Some(&usage), partitions.len()),
        health: TopicHealth::of(context, permit, down).with_unclaimed(unclaimed),
        retention: configs.map(TopicRetention::of),
        traits: TopicTrait::all_of(&topic.settings),
        mirror: TopicMirror::of(context, topic),
    }
}

fn is_unhealthy(health: &TopicHealth, mirror: Option<&TopicMirror>) -> bool {
    health.has_problem() || mirror.is_some_and(|mirror| !mirror.healthy)
}

/// Asks all nodes for the usage of a page of topics.
async fn usage_of(
    call: &Call,
    page: &[VisibleTopic<'_>],
    search: &str,
) -> (BTreeMap<String, LogUsage>, NodesDown) {
    let mut reports = BTreeMap::new();
    if let (Some(first), Some(last)) = (page.first(), page.last()) {
        let request = Request::Usage(UsageRequest::Topics {
            first: first.name().to_owned(),
            last: last.name().to_owned(),
            search: search.to_owned(),
        });
        reports = call
            .control_all::<BTreeMap<String, LogUsage>>(request)
            .await;
    }
    let down = NodesDown::of(call.context(), &reports);
    let mut usage = BTreeMap::<String, LogUsage>::new();
    for (name, part) in reports.into_values().flatten().flatten() {
        *usage.entry(name).or_default() += part;
    }
    (usage, down)
}

pub(super) async fn list(call: Call, listing: Listing, (): ()) -> Result<Json<TopicPage>, Problem> {
    let context = call.context();
    let image = call.node().image();
    let is_listed = |name: &str| !is_internal(name) && matches(name, &listing.search);
    let listed = image.topics().filter(|topic| is_listed(&topic.topic.name));
    let mut topics = Vec::from_iter(
        listed.filter_map(|topic| context.may_in(&image, op::Describe, access::Topic(&**topic))),
    );
    topics.sort_unstable_by(|a, b| a.name().cmp(b.name()));
    let start = topics.partition_point(|topic| Some(topic.name()) <= listing.after.as_deref());
    let (earlier, rest) = topics.split_at(start);
    let (page, later) = rest.split_at(rest.len().min(listing.limit()));
    let (usage, down) = usage_of(&call, page, &listing.search).await;
    let summaries = Vec::from_iter(page.iter().map(|topic| {
        let usage = usage.get(topic.name()).copied().unwrap_or_default();
        summary(context, *topic, usage, &down)
    }));
    let on_page = summaries
        .iter()
        .filter(|topic| is_unhealthy(&topic.health, topic.mirror.as_ref()));
    let elsewhere = earlier.iter().chain(later).filter(|topic| {
        let mirror = TopicMirror::of(context, topic.resource().0);
        is_unhealthy(&TopicHealth::of(context, **topic, &down), mirror.as_ref())
    });
    let last = page.last().filter(|_| !later.is_empty());
    Ok(Json(TopicPage {
        unhealthy: on_page.count() + elsewhere.count(),
        topics: summaries,
        total: topics.len(),
        next: last.map(|topic| topic.name().to_owned()),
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
    let down = NodesDown::of(call.context(), &reports);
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
            in_sync: Vec::from_iter(
                state
                    .in_sync
                    .into_iter()
                    .filter(|node| !down.contains(*node)),
            ),
            start_offset: bounds.get(&partition).map(|bounds| bounds.start),
            local_start_offset: usage
                .get(&partition)
                .and_then(|usage| usage.local_start_offset),
            end_offset: bounds.get(&partition).map(|bounds| bounds.end),
            size: Size::of(usage.get(&partition), 1),
        });
    Ok(Json(Topic {
        id: topic.topic.id.to_string(),
        summary: summary(call.context(), permit, sum, &down),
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
