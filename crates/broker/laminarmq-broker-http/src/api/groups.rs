//! Lists, describes and deletes groups.

use super::call::Call;
use super::gateway::only;
use super::offsets::Committed;
use super::operation::Json;
use super::parameters::{Listing, OfGroup, OfTopic};
use super::problem::Problem;
use axum::http::StatusCode;
use laminarmq_broker_node::cluster::control::Request;
use laminarmq_broker_node::cluster::control::usage::{GroupUsage, LagHistory, UsageRequest};
use laminarmq_broker_node::limits::api::LISTED_MAX;
use laminarmq_core::features::Feature;
use laminarmq_core::groups::read_position;
use laminarmq_core::groups::{SHARE_PROTOCOL, assigned_partitions};
use laminarmq_core::topics::GROUPS_TOPIC;
use laminarmq_kafka::messages::describe_groups::DescribedGroup;
use laminarmq_kafka::messages::describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup;
use laminarmq_kafka::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, DescribeShareGroupOffsetsRequest,
    ShareGroupDescribeRequest,
};
use schemars::JsonSchema;
use serde::Serialize;
use std::collections::BTreeMap;

#[derive(Serialize, JsonSchema)]
pub(super) struct GroupPage {
    groups: Vec<GroupSummary>,
    next: Option<String>,
    /// The nodes that have not responded. Their groups may be missing.
    silent_nodes: Vec<i32>,
    /// The partitions of `__consumer_offsets` that have no leader. Their groups are missing.
    leaderless_partitions: Vec<i32>,
}

#[derive(Serialize, JsonSchema)]
struct GroupSummary {
    name: String,
    state: String,
    members: usize,
    /// In the partitions with a committed offset; `unread` if there are none. Null if it is unknown, and for share groups.
    lag: Option<u64>,
    /// The records that the group has not read, in all partitions of its topics. Null as `lag`.
    unread: Option<u64>,
}

pub(super) async fn list(call: Call, listing: Listing, (): ()) -> Result<Json<GroupPage>, Problem> {
    let limit = listing.limit();
    if listing.search.len() + listing.after.as_ref().map_or(0, String::len) > 600 {
        return Err(Problem::invalid(
            "search and after must have at most 600 bytes together",
        ));
    }
    let request = UsageRequest::Groups {
        after: listing.after,
        search: listing.search,
        limit: limit + 1,
    };
    Ok(Json(page(&call, request, limit).await))
}

pub(super) async fn of_topic(
    call: Call,
    OfTopic { topic }: OfTopic,
    (): (),
) -> Result<Json<GroupPage>, Problem> {
    call.topic(&topic)?;
    if !call.node().cluster.is_alone() && !call.node().image().level().has(Feature::ConsoleQueries)
    {
        return Err(Problem::invalid(
            "this list needs a later feature level; run `laminarmq cluster finalize-upgrade`",
        ));
    }
    Ok(Json(
        page(&call, UsageRequest::GroupsOfTopic(topic), LISTED_MAX).await,
    ))
}

/// Each node reports more than `limit` groups if it has them.
async fn page(call: &Call, request: UsageRequest, limit: usize) -> GroupPage {
    let reports = call
        .control_all::<Vec<GroupUsage>>(Request::Usage(request))
        .await;
    let silent_nodes = reports
        .iter()
        .filter(|(_, report)| report.is_err())
        .map(|(node, _)| *node)
        .collect();
    let all = BTreeMap::from_iter(
        reports
            .into_values()
            .flatten()
            .flatten()
            .map(|group| (group.name.clone(), group)),
    );
    let next = all
        .keys()
        .nth(limit - 1)
        .filter(|_| all.len() > limit)
        .cloned();
    let groups = all.into_values().take(limit).map(|group| GroupSummary {
        name: group.name,
        state: group.state,
        members: group.members,
        lag: group.lag,
        unread: group.unread,
    });
    GroupPage {
        groups: groups.collect(),
        next,
        silent_nodes,
        leaderless_partitions: leaderless_partitions(call, GROUPS_TOPIC),
    }
}

/// A node lists only what it coordinates, so no response shows that these partitions of an internal topic are missing.
pub(super) fn leaderless_partitions(call: &Call, topic: &str) -> Vec<i32> {
    let image = call.context().node.image();
    let Some(topic) = image.topic(topic) else {
        return Vec::new();
    };
    let numbers = (0..).take(topic.topic.partitions.len());
    numbers
        .filter(|number| call.leader(topic, *number).is_none())
        .collect()
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Group {
    name: String,
    state: String,
    /// Such as `consumer` or `share`. Empty if the group only stores offsets.
    protocol_type: String,
    /// The assignor.
    protocol: String,
    coordinator: i32,
    members: Vec<Member>,
    /// Those with a committed offset or a member.
    partitions: Vec<GroupPartition>,
    /// The records that the group has not read, in all partitions of its topics. Null if an end offset is unknown.
    unread: Option<i64>,
}

#[derive(Serialize, JsonSchema)]
struct Member {
    id: String,
    instance: Option<String>,
    client_id: String,
    host: String,
}

#[derive(Serialize, JsonSchema)]
struct GroupPartition {
    topic: String,
    partition: i32,
    /// Null in a share group.
    member: Option<String>,
    /// In a share group, the oldest unfinished job.
    committed: Option<i64>,
    end_offset: Option<i64>,
    /// Null without a committed offset, as in the metrics. In a share group, the number of unfinished jobs.
    lag: Option<i64>,
    /// As `lag`, without deleted records. All records count without a committed offset.
    unread: Option<i64>,
}

fn total_unread(partitions: &[GroupPartition]) -> Option<i64> {
    partitions.iter().map(|partition| partition.unread).sum()
}

pub(super) async fn describe(
    call: Call,
    OfGroup { group: name }: OfGroup,
    (): (),
) -> Result<Json<Group>, Problem> {
    let has_share_groups = call.node().image().level().has(Feature::Queues);
    let group = match consumer_group(&call, name.clone()).await {
        Err(problem) if has_share_groups && problem.status() == StatusCode::NOT_FOUND => {
            share_group(&call, name).await
        }
        described => described,
    };
    group.map(Json)
}

async fn consumer_group(call: &Call, name: String) -> Result<Group, Problem> {
    let request = DescribeGroupsRequest {
        groups: vec![name.clone()],
        ..Default::default()
    };
    let (coordinator, group) = call
        .at_coordinator(&name, |node| {
            let asking = call.ask_node(node, 6, &request);
            async move {
                let mut group = only(asking.await?.groups)?;
                Problem::check(group.error_code, group.error_message.take()).map(|()| (node, group))
            }
        })
        .await?;
    let mut partitions = partitions_of(call, &group, &call.committed(&name).await?).await;
    let unread = total_unread(&partitions);
    partitions.retain(|partition| partition.committed.is_some() || partition.member.is_some());
    let members = group.members.into_iter().map(|member| Member {
        id: member.member_id,
        instance: member.group_instance_id,
        client_id: member.client_id,
        host: member.client_host.trim_start_matches('/').to_owned(),
    });
    Ok(Group {
        name,
        state: group.group_state,
        protocol_type: group.protocol_type,
        protocol: group.protocol_data,
        coordinator,
        unread,
        members: members.collect(),
        partitions,
    })
}

async fn share_group(call: &Call, name: String) -> Result<Group, Problem> {
    let request = ShareGroupDescribeRequest {
        group_ids: vec![name.clone()],
        ..Default::default()
    };
    let describing = call.at_coordinator(&name, |node| {
        let asking = call.ask_node(node, 1, &request);
        async move {
            let mut group = only(asking.await?.groups)?;
            Problem::check(group.error_code, group.error_message.take()).map(|()| (node, group))
        }
    });
    let (coordinator, group) = describing.await?;
    let partitions = share_partitions(call, &name).await?;
    let members = group.members.into_iter().map(|member| Member {
        id: member.member_id,
        instance: None,
        client_id: member.client_id,
        host: member.client_host.trim_start_matches('/').to_owned(),
    });
    Ok(Group {
        name,
        state: group.group_state,
        protocol_type: SHARE_PROTOCOL.to_owned(),
        protocol: group.assignor_name,
        coordinator,
        unread: total_unread(&partitions),
        members: members.collect(),
        partitions,
    })
}

async fn share_partitions(call: &Call, group: &str) -> Result<Vec<GroupPartition>, Problem> {
    let request = DescribeShareGroupOffsetsRequest {
        groups: vec![DescribeShareGroupOffsetsRequestGroup {
            group_id: group.to_owned(),
            topics: None,
        }],
    };
    let describing = call.at_coordinator(group, |node| {
        let asking = call.ask_node(node, 1, &request);
        async {
            let group = only(asking.await?.groups)?;
            Problem::check(group.error_code, group.error_message).map(|()| group.topics)
        }
    });
    let mut rows = Vec::new();
    for described in describing.await? {
        let Ok(topic) = call.topic(&described.topic_name) else {
            continue;
        };
        let numbers = described.partitions.iter().map(|it| it.partition_index);
        let numbers = Vec::from_iter(numbers.filter(|it| topic.topic.partition(*it).is_some()));
        let bounds = call.known_bounds(&topic, &numbers).await;
        rows.extend(described.partitions.iter().map(|partition| {
            let known =
                |value: i64| (partition.error_code.is_none() && value >= 0).then_some(value);
            GroupPartition {
                topic: described.topic_name.clone(),
                partition: partition.partition_index,
                member: None,
                committed: known(partition.start_offset),
                end_offset: bounds.get(&partition.partition_index).map(|it| it.end),
                lag: known(partition.lag),
                unread: known(partition.lag),
            }
        }));
    }
    Ok(rows)
}

/// All partitions of the group's topics. Leaves out the topics that are deleted, or that the caller may not describe.
async fn partitions_of(
    call: &Call,
    group: &DescribedGroup,
    committed: &Committed,
) -> Vec<GroupPartition> {
    let mut owners = BTreeMap::from_iter(committed.iter().map(|(topic, offsets)| {
        (
            topic.as_str(),
            BTreeMap::from_iter(offsets.keys().map(|number| (*number, None))),
        )
    }));
    for member in group
        .members
        .iter()
        .filter(|_| group.protocol_type == "consumer")
    {
        for (topic, numbers) in assigned_partitions(&member.member_assignment) {
            owners.entry(topic).or_default().extend(
                numbers
                    .into_iter()
                    .map(|number| (number, Some(&member.member_id))),
            );
        }
    }
    let mut rows = Vec::new();
    for (name, mut owners) in owners {
        let Ok(topic) = call.topic(name) else {
            continue;
        };
        owners.retain(|number, _| topic.topic.partition(*number).is_some());
        if owners.is_empty() {
            continue;
        }
        for number in (0..).take(topic.topic.partitions.len()) {
            owners.entry(number).or_default();
        }
        let bounds = call
            .known_bounds(&topic, &Vec::from_iter(owners.keys().copied()))
            .await;
        rows.extend(owners.into_iter().map(|(partition, member)| {
            let committed = committed
                .get(name)
                .and_then(|offsets| offsets.get(&partition))
                .copied();
            let bounds = bounds.get(&partition);
            let end_offset = bounds.map(|bounds| bounds.end);
            let lag = end_offset
                .zip(committed)
                .map(|(end, committed)| end.saturating_sub(committed).max(0));
            GroupPartition {
                topic: name.to_owned(),
                partition,
                member: member.cloned(),
                committed,
                end_offset,
                lag,
                unread: bounds
                    .map(|bounds| bounds.end - read_position(committed, bounds.start, bounds.end)),
            }
        }));
    }
    rows
}

pub(super) async fn delete(call: Call, OfGroup { group }: OfGroup, (): ()) -> Result<(), Problem> {
    let request = DeleteGroupsRequest {
        groups_names: vec![group.clone()],
    };
    call.at_coordinator(&group, |node| {
        let asking = call.ask_node(node, 2, &request);
        async { Problem::check(only(asking.await?.results)?.error_code, None) }
    })
    .await
}

#[derive(Serialize, JsonSchema)]
pub(super) struct GroupHistory {
    samples: Vec<LagSample>,
}

#[derive(Serialize, JsonSchema)]
struct LagSample {
    time: i64,
    lag: u64,
}

pub(super) async fn history(
    call: Call,
    OfGroup { group }: OfGroup,
    (): (),
) -> Result<Json<GroupHistory>, Problem> {
    let request = Request::Usage(UsageRequest::GroupHistory(group.clone()));
    let lags: LagHistory = call
        .at_coordinator(&group, |node| call.control(node, &request))
        .await?;
    Ok(Json(GroupHistory {
        samples: lags
            .into_iter()
            .map(|(time, lag)| LagSample { time, lag })
            .collect(),
    }))
}
