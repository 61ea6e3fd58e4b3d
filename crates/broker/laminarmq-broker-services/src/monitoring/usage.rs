//! Reports the sizes and rates of the partitions that this node leads, and the lag of the groups that it coordinates.

use crate::disks::freed_space;
use crate::security::access::{Cluster, Group, Topic, op};
use crate::{NodeContext, RequestContext, groups};
use laminarmq_broker_node::cluster::control::ControlError;
use laminarmq_broker_node::cluster::control::usage::{
    GroupUsage, LogUsage, NodeUsage, UsageRequest,
};
use laminarmq_broker_node::limits::api::LISTED_MAX;
use laminarmq_core::metadata::TopicImage;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: UsageRequest,
) -> Result<Value, ControlError> {
    let (node, history) = (context.node, &context.node.monitoring.history);
    Ok(match request {
        UsageRequest::Node => json!(
            context
                .permit(op::Describe, Cluster)
                .map(|_| of_node(node))?
        ),
        UsageRequest::History => json!(
            context
                .permit(op::Describe, Cluster)
                .map(|_| history.samples())?
        ),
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
            let is_wanted = |name: &str| after.as_deref() < Some(name) && matches(name, &search);
            json!(of_groups(context, is_wanted, None, limit).await?)
        }
        UsageRequest::GroupsOfTopic(topic) => {
            context.permit(op::Describe, Topic(&topic))?;
            json!(of_groups(context, |_| true, Some(&topic), LISTED_MAX + 1).await?)
        }
        UsageRequest::FreedBy(deletions) => json!(freed_space::preview(context, deletions).await?),
        UsageRequest::GroupHistory(group) => json!(
            context
                .permit(op::Describe, Group(&group))
                .map(|_| history.lag_of(&group))?
        ),
    })
}

/// Whether a name contains the text, in either case.
pub fn matches(name: &str, search: &str) -> bool {
    search.is_empty() || name.to_lowercase().contains(&search.to_lowercase())
}

fn of_node(node: &NodeContext) -> NodeUsage {
    let (space, image) = (node.disk.space.numbers(), node.image());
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
    let (image, mut sums) = (context.node.image(), BTreeMap::<_, LogUsage>::new());
    for topic in image.topics().filter(|it| {
        is_wanted(&it.topic.name)
            && context
                .may_in(&image, op::Describe, Topic(&it.topic.name))
                .is_some()
    }) {
        let sum = sums.entry(topic.topic.name.clone()).or_default();
        of_partitions(context.node, topic).for_each(|(_, it)| *sum += it);
    }
    sums
}

fn of_partitions<'a>(
    node: &'a NodeContext,
    topic: &'a TopicImage,
) -> impl Iterator<Item = (i32, LogUsage)> + 'a {
    (0..)
        .zip(&topic.topic.partitions)
        .filter_map(|(number, partition)| {
            let status =
                Some(node.router.route(partition.group)?.watch.status()).filter(|it| it.leads)?;
            Some((
                number,
                LogUsage {
                    partitions: 1,
                    records: status
                        .readable_end
                        .get()
                        .saturating_sub(status.start_offset.get()),
                    bytes: status.log_bytes,
                    remote_bytes: status.tier_bytes,
                    evicted_records: status
                        .local_start_offset
                        .get()
                        .saturating_sub(status.start_offset.get()),
                    local_start_offset: Some(status.local_start_offset.get()),
                    records_per_second: node.monitoring.history.records_per_second(partition.group),
                },
            ))
        })
}

async fn of_groups(
    context: RequestContext<'_>,
    is_wanted: impl Fn(&str) -> bool,
    topic: Option<&str>,
    limit: usize,
) -> Result<Vec<GroupUsage>, ControlError> {
    let mut listed = groups::list(context)
        .await
        .map_err(ControlError::unavailable)?;
    listed.retain(|it| is_wanted(&it.group));
    listed.sort_unstable_by(|a, b| a.group.cmp(&b.group));
    let mut lags = groups::lag(context, &context.node.monitoring.end_offsets)
        .await
        .map_err(ControlError::unavailable)?;
    for lag in &mut lags {
        lag.retain_assigned(|name| context.may(op::Describe, Topic(name)).is_some());
    }
    if let Some(topic) = topic {
        for lag in &mut lags {
            lag.topics.retain(|name, _| name == topic);
        }
        lags.retain(|lag| !lag.topics.is_empty());
    }
    let lags = BTreeMap::from_iter(lags.iter().map(|it| (&it.group, it)));
    listed.retain(|listing| topic.is_none() || lags.contains_key(&listing.group));
    let usage = listed.into_iter().take(limit).map(|it| {
        let lag = lags.get(&it.group);
        GroupUsage {
            state: it.state.as_str().to_owned(),
            members: lag.map_or(0, |it| it.members),
            lag: lag.and_then(|lag| lag.after_commits()),
            unread: lag.and_then(|lag| lag.unread()),
            name: it.group,
        }
    });
    Ok(usage.collect())
}
