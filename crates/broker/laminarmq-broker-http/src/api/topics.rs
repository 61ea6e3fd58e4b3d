//! Lists, describes, creates, changes and deletes topics.

pub(super) mod traits;

use self::traits::{NodesDown, TopicHealth, TopicMirror, TopicRetention, TopicTrait};
use super::call::Call;
use super::configs::Configs;
use super::operation::{Created, Json, NoParameters};
use super::parameters::{Listing, OfTopic, OfTopicChange};
use super::problem::Problem;
use laminarmq_admin::losses::JobLoss;
use laminarmq_admin::topics::{self, Description, Partitions, plan_deletion, plan_partitions};
use laminarmq_admin::{Missing, plan};
use laminarmq_broker_node::cluster::control::usage::LogUsage;
use laminarmq_broker_node::cluster::control::{PartitionMove, Request};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::monitoring::search::matches;
use laminarmq_broker_services::security::access::{self, Permit, op};
use laminarmq_metadata::TopicImage;
use laminarmq_types::topic_names::is_internal;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU16;
use std::time::Duration;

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
    let names: Vec<&str> = page.iter().map(|topic| topic.name()).collect();
    let usage = topics::usage_of_range(&call.admin(), &names, &listing.search).await;
    let down = NodesDown::of(context, usage.silent);
    let summaries = Vec::from_iter(page.iter().map(|topic| {
        let usage = usage.found.get(topic.name()).copied().unwrap_or_default();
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
    let image = call.topic(&name)?;
    // The description shows a missing leader, instead of waiting for one.
    let call = Call {
        leader_wait: Duration::ZERO,
        ..call
    };
    let admin = call.admin();
    let (described, usage) = tokio::join!(
        topics::describe(&admin, &name),
        topics::usage_of_partitions(&admin, &name)
    );
    let Description { topic, bounds } = described?;
    let down = NodesDown::of(call.context(), usage.silent);
    let mut sum = LogUsage::default();
    usage.found.values().for_each(|part| sum += *part);
    let permit = call
        .context()
        .permit(op::Describe, access::Topic(&*image))?;
    let states = topic.partitions.into_iter().map(|mut state| {
        let span = bounds.found.get(&state.index);
        let usage = usage.found.get(&state.index);
        state.in_sync.retain(|node| !down.contains(*node));
        Partition {
            partition: state.index,
            leader: state.leader,
            replicas: state.replicas,
            in_sync: state.in_sync,
            start_offset: span.map(|(start, _)| *start),
            local_start_offset: usage.and_then(|usage| usage.local_start_offset),
            end_offset: span.map(|(_, end)| *end),
            size: Size::of(usage, 1),
        }
    });
    Ok(Json(Topic {
        id: topic.id.to_string(),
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
    let configs = new.configs.texts();
    let topic = laminarmq_admin::NewTopic {
        name: new.name,
        partitions: new.partitions.map(|count| count.get().into()),
        replicas: new
            .replication_factor
            .map(|count| count.get().try_into().unwrap_or(i16::MAX)),
        configs: configs
            .filter_map(|(name, value)| Some((name, value?)))
            .collect(),
    };
    let created = call.admin().create_topic(&topic, false).await?;
    Ok(Created(CreatedTopic {
        name: topic.name,
        id: created.id.to_string(),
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
    call.topic(&topic)?;
    let admin = call.admin();
    let present = admin.topic(&topic, Missing::Refuse).await?;
    if let Some(total) = change.partitions {
        let planned = plan_partitions(&present, Partitions::Total(total.get().into()));
        if planned.total != planned.before {
            planned.apply(&admin).await?;
        }
    }
    if let Some(replicas) = change.replication_factor {
        let request = Request::AlterReplication {
            topic,
            replicas: replicas.get(),
            dry_run: false,
        };
        admin.control_any::<Vec<PartitionMove>>(&request).await?;
    }
    Ok(())
}

#[derive(Serialize, JsonSchema)]
pub(super) struct TopicDeletion {
    partitions: usize,
    /// An upper bound. Null if a leader has not responded.
    records: Option<u64>,
    /// As `total_bytes` of the topic.
    bytes: Option<u64>,
    /// Null unless the topic is a queue.
    unfinished_jobs: Option<JobLoss>,
    /// The queues that need the topic for their dead letters.
    dead_letters_of: Vec<String>,
    plan: String,
}

pub(super) async fn delete(
    call: Call,
    of: OfTopicChange,
    (): (),
) -> Result<Option<Json<TopicDeletion>>, Problem> {
    let admin = call.admin();
    if !of.dry_run && of.plan.is_none() {
        admin.delete_topic(&of.topic).await?;
        return Ok(None);
    }
    let topic = topics::deletable(&admin, &of.topic).await?;
    let planned = plan_deletion(&admin, &[topic]).await.remove(0);
    let change = ("delete topic", &of.topic);
    if let Some(text) = &of.plan {
        planned.check_within(&plan::decode(&change, text)?)?;
    }
    if !of.dry_run {
        planned.apply(&admin).await?;
        return Ok(None);
    }
    Ok(Some(Json(TopicDeletion {
        plan: plan::encode(&change, &planned.extent()),
        partitions: planned.topic.partitions.len(),
        records: planned.records,
        bytes: planned.bytes,
        unfinished_jobs: planned.jobs,
        dead_letters_of: planned.dead_letters_of,
    })))
}
