//! Reports the sizes and rates of the partitions that this node leads, and the lag of the groups that it coordinates.

use super::resources;
use super::search::matches;
use crate::configs::losses;
use crate::disks::freed_space;
use crate::partitions::PartitionService;
use crate::queues::tasks::readers;
use crate::security::access::{Cluster, Denied, Group, Permit, Topic, op};
use crate::{NodeContext, RequestContext, groups};
use laminarmq_broker_node::cluster::LogBound;
use laminarmq_broker_node::cluster::control::ControlError;
use laminarmq_broker_node::cluster::control::usage::{
    GroupQuery, GroupReport, GroupStalls, GroupUsage, HistorySubject, LogUsage, NodeUsage,
    UsageRequest,
};
use laminarmq_broker_node::limits::api::LISTED_MAX;
use laminarmq_control::losses::OffsetGaps;
use laminarmq_coordinator::groups::{Answer, GroupError, GroupLag, GroupOverview, Request};
use laminarmq_metadata::TopicImage;
use laminarmq_shard::PartitionStatus;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: UsageRequest,
) -> Result<Value, ControlError> {
    let node = context.node;
    let history = &context.node.monitoring.history;
    let may_describe_node = || context.permit(op::Describe, Cluster);
    Ok(match request {
        UsageRequest::Node => json!(may_describe_node().map(|_| of_node(node))?),
        UsageRequest::Resources => json!(may_describe_node().map(|_| resources::of_node(node))?),
        UsageRequest::Replicas(query) => {
            may_describe_node()?;
            json!(resources::replicas(context, node.node_id, &query))
        }
        UsageRequest::Recording(subject, range) => {
            permit_history(context, &subject)?;
            json!(history.recording(node, &subject, range))
        }
        UsageRequest::Stalls(group) => json!(stalls(context, group).await?),
        UsageRequest::Topics {
            first,
            last,
            search,
        } => json!(of_topics(context, |name| (&*first..=&*last)
            .contains(&name)
            && matches(name, &search))),
        UsageRequest::Partitions(topic) => {
            context.permit(op::Describe, Topic(&topic))?;
            json!(BTreeMap::from_iter(
                node.image()
                    .topic(&topic)
                    .into_iter()
                    .flat_map(|it| of_partitions(node, it))
            ))
        }
        UsageRequest::Groups {
            after,
            search,
            limit,
        } => {
            let query = GroupQuery {
                after: after.map(|name| (0, name)),
                search,
                limit,
                ..GroupQuery::default()
            };
            json!(of_groups(context, &query, None).await?.groups)
        }
        UsageRequest::SortedGroups(query) => json!(of_groups(context, &query, None).await?),
        UsageRequest::GroupsOfTopic(topic) => {
            context.permit(op::Describe, Topic(&topic))?;
            let query = GroupQuery {
                limit: LISTED_MAX + 1,
                ..GroupQuery::default()
            };
            json!(of_groups(context, &query, Some(&topic)).await?.groups)
        }
        UsageRequest::FreedBy(deletions) => json!(freed_space::preview(context, deletions).await?),
        UsageRequest::LostBy(change) => json!(Box::pin(losses::preview(context, change)).await?),
        UsageRequest::Gaps(topic) => json!(Box::pin(gaps(context, &topic)).await?),
        UsageRequest::ReadPositions => {
            may_describe_node()?;
            let positions = readers::of_node(node).await;
            json!(positions.map_err(ControlError::unavailable)?)
        }
    })
}

/// The history of a subject needs the rights that its description needs.
pub fn permit_history(context: RequestContext<'_>, subject: &HistorySubject) -> Result<(), Denied> {
    let topic = |name: &str| context.permit(op::Describe, Topic(name)).map(|_| ());
    let group = |name: &str| context.permit(op::Describe, Group(name)).map(|_| ());
    match subject {
        HistorySubject::Node => context.permit(op::Describe, Cluster).map(|_| ()),
        HistorySubject::Topic(name) => topic(name),
        HistorySubject::Queue(name) => topic(name).and_then(|()| group(name)),
        HistorySubject::Group(name) => group(name),
    }
}

fn of_node(node: &NodeContext) -> NodeUsage {
    let space = node.disk.space.numbers();
    let image = node.image();
    let partitions = image.topics().flat_map(|it| &it.topic.partitions);
    let leads = Vec::from_iter(
        partitions.filter_map(|it| Some(node.router.route(it.group)?.watch.status().leads)),
    );
    NodeUsage {
        version: node.config.build.version.clone(),
        disk_free_bytes: space.measure.free,
        disk_total_bytes: space.measure.total,
        accepts_writes: space.is_open,
        replicas: leads.len(),
        leaders: leads.iter().filter(|it| **it).count(),
    }
}

fn of_topics(
    context: RequestContext<'_>,
    is_wanted: impl Fn(&str) -> bool,
) -> BTreeMap<String, LogUsage> {
    let image = context.node.image();
    let mut sums = BTreeMap::<_, LogUsage>::new();
    for topic in image.topics().filter(|topic| {
        is_wanted(&topic.topic.name)
            && context
                .may_in(&image, op::Describe, Topic(&topic.topic.name))
                .is_some()
    }) {
        let sum = sums.entry(topic.topic.name.clone()).or_default();
        of_partitions(context.node, topic).for_each(|(_, it)| *sum += it);
    }
    sums
}

/// The size of the tiers of the partitions that the node leads.
pub(crate) fn tier_bytes(node: &NodeContext) -> u64 {
    let image = node.image();
    let tiered = image
        .topics()
        .filter(|topic| topic.settings.tiering.is_enabled);
    let partitions = tiered.flat_map(|topic| led_partitions(node, topic));
    partitions.fold(0, |sum, (_, status)| sum.saturating_add(status.tier_bytes))
}

/// The partitions that the node leads, with their numbers.
pub(crate) fn led_partitions<'a>(
    node: &'a NodeContext,
    topic: &'a TopicImage,
) -> impl Iterator<Item = (i32, PartitionStatus)> + 'a {
    (0..)
        .zip(&topic.topic.partitions)
        .filter_map(|(number, partition)| {
            let status = node.router.route(partition.group)?.watch.status();
            // The size of a tier that is still to come is unknown, and must not count as 0. None comes once tiering is off.
            let awaits_tier = status.awaits_tier && topic.settings.tiering.is_enabled;
            (status.leads && !awaits_tier).then_some((number, status))
        })
}

fn of_partitions<'a>(
    node: &'a NodeContext,
    topic: &'a TopicImage,
) -> impl Iterator<Item = (i32, LogUsage)> + 'a {
    led_partitions(node, topic).filter_map(|(number, status)| {
        let group = topic.topic.partition(number)?.group;
        let usage = LogUsage {
            records_per_second: node.monitoring.history.records_per_second(group),
            ..sizes_of(&status)
        };
        Some((number, usage))
    })
}

/// The usage of a partition, without its rate.
pub(crate) fn sizes_of(status: &PartitionStatus) -> LogUsage {
    let start = status.start_offset.get();
    let evicted_records = status.first_local_read.get().saturating_sub(start);
    let remote_records = status.tier_end.get().saturating_sub(start);
    LogUsage {
        partitions: 1,
        records: status.readable_end.get().saturating_sub(start),
        bytes: status.log_bytes,
        remote_bytes: status.tier_bytes,
        evicted_records,
        evicted_bytes: share(status.tier_bytes, evicted_records, remote_records),
        local_start_offset: Some(status.local_start_offset.get()),
        records_per_second: 0.0,
    }
}

/// `amount` times `part` divided by `whole`, rounded down, and at most `amount`.
pub(crate) fn share(amount: u64, part: u64, whole: u64) -> u64 {
    let product = u128::from(amount) * u128::from(part.min(whole));
    let share = product.checked_div(whole.into()).unwrap_or(0);
    u64::try_from(share).expect("it is at most the amount")
}

/// Leaves out a partition that cannot be searched: its offsets then count as records, which overstates a loss and hides none.
async fn gaps(
    context: RequestContext<'_>,
    name: &str,
) -> Result<BTreeMap<i32, OffsetGaps>, Denied> {
    let permit = context.permit(op::Describe, Topic(name))?;
    let image = context.node.image();
    let service = PartitionService::new(context, &image);
    let led = image
        .topic(name)
        .map(|topic| Vec::from_iter(led_partitions(context.node, topic)));
    let mut found = BTreeMap::new();
    for (number, _) in led.unwrap_or_default() {
        if let Ok(gaps) = service.gaps(permit, number).await {
            found.insert(number, gaps);
        }
    }
    Ok(found)
}

/// Only in the topics that the caller may describe, as in OffsetFetch.
async fn visible_lags(context: RequestContext<'_>) -> Result<Vec<GroupLag>, ControlError> {
    let mut lags = groups::lag(context, &context.node.monitoring.end_offsets)
        .await
        .map_err(ControlError::unavailable)?;
    for lag in &mut lags {
        lag.topics
            .retain(|name, _| context.may(op::Describe, Topic(name)).is_some());
    }
    Ok(lags)
}

/// Asks the coordinator about this group only, so the cost does not depend on the number of groups.
async fn lag_of(
    context: RequestContext<'_>,
    permit: Permit<op::Describe, Group<String>>,
    group: String,
) -> Result<GroupLag, GroupError> {
    let description = groups::describe(context, permit.clone()).await?;
    let offsets = match groups::send(context, permit, Request::Fetch { keys: None }).await {
        Answer::Fetch(offsets) => offsets?.into_iter(),
        other => groups::mismatch(&other),
    };
    let offsets = offsets.filter_map(|(key, committed)| Some((key, committed?.offset)));
    let overview = GroupOverview {
        group,
        description,
        offsets: offsets.collect(),
    };
    let ends = &context.node.monitoring.end_offsets;
    Ok(GroupLag::of(overview, &context.node.image(), |partition| {
        [LogBound::Start, LogBound::End].map(|bound| ends.of(context, partition, bound))
    }))
}

async fn stalls(context: RequestContext<'_>, group: String) -> Result<GroupStalls, ControlError> {
    let permit = context.permit(op::Describe, Group(group.clone()))?;
    let mut lag = lag_of(context, permit, group)
        .await
        .map_err(ControlError::unavailable)?;
    lag.topics
        .retain(|name, _| context.may(op::Describe, Topic(name)).is_some());
    let node = context.node;
    Ok(node.monitoring.history.stalls(&lag, node.env.monotonic()))
}

/// The topics of these groups that have a partition without a leader. What a node remembers of its end is only a lower bound.
fn leaderless_topics<'a>(
    node: &NodeContext,
    lags: impl Iterator<Item = &'a GroupLag>,
) -> BTreeSet<String> {
    let image = node.image();
    let mut names = BTreeSet::from_iter(lags.flat_map(|lag| lag.topics.keys().cloned()));
    names.retain(|name| {
        image.topic(name).is_some_and(|topic| {
            (0..)
                .take(topic.topic.partitions.len())
                .any(|number| node.leader_of(topic, number).is_none())
        })
    });
    names
}

async fn of_groups(
    context: RequestContext<'_>,
    query: &GroupQuery,
    topic: Option<&str>,
) -> Result<GroupReport, ControlError> {
    let mut listed = groups::list(context)
        .await
        .map_err(ControlError::unavailable)?;
    listed.retain(|listing| matches(&listing.group, &query.search));
    let mut lags = visible_lags(context).await?;
    if let Some(topic) = topic {
        for lag in &mut lags {
            lag.topics.retain(|name, _| name == topic);
        }
        lags.retain(|lag| !lag.topics.is_empty());
    }
    let lags = BTreeMap::from_iter(lags.iter().map(|lag| (&lag.group, lag)));
    listed.retain(|listing| topic.is_none() || lags.contains_key(&listing.group));
    let history = &context.node.monitoring.history;
    let now = context.node.env.monotonic();
    let leaderless = leaderless_topics(context.node, lags.values().copied());
    let usage = listed.into_iter().map(|listing| {
        let lag = lags.get(&listing.group);
        let known = lag.filter(|lag| !lag.topics.keys().any(|name| leaderless.contains(name)));
        let stalls = lag.map(|lag| history.stalls(lag, now)).unwrap_or_default();
        GroupUsage {
            state: listing.state.as_str().to_owned(),
            members: lag.map_or(0, |lag| lag.members),
            lag: known.and_then(|lag| lag.after_commits()),
            unread: known.and_then(|lag| lag.unread()),
            stalled_seconds: stalls.partitions.iter().map(|stall| stall.seconds).max(),
            is_progress_known: stalls.is_complete,
            name: listing.group,
        }
    });
    let mut report = GroupReport::from(Vec::from_iter(usage));
    query.select(&mut report.groups);
    Ok(report)
}
