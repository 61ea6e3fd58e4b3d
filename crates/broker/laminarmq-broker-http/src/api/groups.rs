//! Lists, describes and deletes groups.

use super::call::Call;
use super::gateway::only;
use super::nodes::briefly;
use super::offsets::Committed;
use super::operation::Json;
use super::parameters::{OfGroup, OfTopic, check_position, page_size};
use super::problem::Problem;
use axum::http::StatusCode;
use laminarmq_broker_node::cluster::control::Request;
use laminarmq_broker_node::cluster::control::usage::{
    GroupOrder, GroupQuery, GroupReport, GroupStalls, GroupUsage, UsageRequest,
};
use laminarmq_broker_node::limits::api::{LISTED_MAX, STUCK_AFTER};
use laminarmq_broker_services::monitoring::usage::first_groups;
use laminarmq_coordinator::groups::{SHARE_PROTOCOL, assigned_partitions};
use laminarmq_kafka::messages::describe_groups::DescribedGroup;
use laminarmq_kafka::messages::describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup;
use laminarmq_kafka::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, DescribeShareGroupOffsetsRequest,
    ShareGroupDescribeRequest,
};
use laminarmq_types::lag::read_position;
use laminarmq_types::topic_names::GROUPS_TOPIC;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::num::NonZeroU32;

#[derive(Serialize, JsonSchema)]
pub(super) struct GroupPage {
    groups: Vec<GroupSummary>,
    next: Option<String>,
    /// The nodes that have not responded. Their groups may be missing.
    silent_nodes: Vec<i32>,
    /// The partitions of `__consumer_offsets` that have no leader. Their groups are missing.
    leaderless_partitions: Vec<i32>,
    /// False if it is false for a group. With `stuck=true`, stuck groups may then be missing.
    is_progress_known: bool,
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
    /// The longest time for which a partition has had unread records and the same committed offset. Null if none has.
    stalled_seconds: Option<u64>,
    /// Null unless that time has reached `stuck_after`.
    stuck: Option<Stuck>,
    /// False if the coordinator has not reported on all partitions with unread records. The group may then be stuck although `stuck` is null.
    is_progress_known: bool,
}

/// Why a group does not read on.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Stuck {
    NoMembers,
    NotAdvancing,
}

impl Stuck {
    fn of(stalled_seconds: Option<u64>, stuck_after: u64, members: usize) -> Option<Self> {
        (stalled_seconds? >= stuck_after).then_some(match members {
            0 => Self::NoMembers,
            _ => Self::NotAdvancing,
        })
    }
}

fn default_stuck_after() -> u32 {
    u32::try_from(STUCK_AFTER.as_secs()).expect("some minutes")
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct GroupListing {
    /// Only names with this text, in either case.
    #[serde(default)]
    search: String,
    /// The field `next` of the previous page.
    after: Option<String>,
    /// By default 100, and never more than 1000.
    limit: Option<NonZeroU32>,
    #[serde(default)]
    sort: GroupSort,
    /// Only the groups that are stuck.
    #[serde(default)]
    stuck: bool,
    /// The seconds with unread records and without a commit after which a group is stuck.
    #[serde(default = "default_stuck_after")]
    stuck_after: u32,
}

/// With `lag`, the groups with the most unread records are first.
#[derive(Clone, Copy, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum GroupSort {
    #[default]
    Name,
    Lag,
}

pub(super) async fn list(
    call: Call,
    listing: GroupListing,
    (): (),
) -> Result<Json<GroupPage>, Problem> {
    let stuck_after = u64::from(listing.stuck_after);
    let parse = |text: &str| match listing.sort {
        GroupSort::Name => Some((0, text.to_owned())),
        GroupSort::Lag => {
            let (unread, name) = text.split_once('/')?;
            Some((unread.parse().ok()?, name.to_owned()))
        }
    };
    let query = GroupQuery {
        order: match listing.sort {
            GroupSort::Name => GroupOrder::Name,
            GroupSort::Lag => GroupOrder::Lag,
        },
        after: check_position(&listing.search, listing.after.as_deref(), parse)?,
        search: listing.search,
        stalled_seconds_min: listing.stuck.then_some(stuck_after),
        limit: page_size(listing.limit) + 1,
    };
    if query.order == GroupOrder::Name && !listing.stuck {
        let request = UsageRequest::Groups {
            after: listing.after,
            search: query.search.clone(),
            limit: query.limit,
        };
        return Ok(page::<Vec<GroupUsage>>(&call, request, &query, stuck_after).await);
    }
    let request = UsageRequest::SortedGroups(query.clone());
    Ok(page::<GroupReport>(&call, request, &query, stuck_after).await)
}

pub(super) async fn of_topic(
    call: Call,
    OfTopic { topic }: OfTopic,
    (): (),
) -> Result<Json<GroupPage>, Problem> {
    call.topic(&topic)?;
    let query = GroupQuery {
        limit: LISTED_MAX + 1,
        ..GroupQuery::default()
    };
    let request = UsageRequest::GroupsOfTopic(topic);
    Ok(page::<Vec<GroupUsage>>(&call, request, &query, STUCK_AFTER.as_secs()).await)
}

/// The query asks for one group more than the page has, to learn whether another page follows.
async fn page<Response: DeserializeOwned + Into<GroupReport> + Send>(
    call: &Call,
    request: UsageRequest,
    query: &GroupQuery,
    stuck_after: u64,
) -> Json<GroupPage> {
    let reports = call.control_all::<Response>(Request::Usage(request)).await;
    let silent_nodes = reports
        .iter()
        .filter(|(_, report)| report.is_err())
        .map(|(node, _)| *node)
        .collect();
    let reports: Vec<GroupReport> = reports.into_values().flatten().map(Into::into).collect();
    let is_progress_known = reports.iter().all(|report| report.is_progress_known);
    let all = reports.into_iter().flat_map(|report| report.groups);
    let all = BTreeMap::from_iter(all.map(|group| (group.name.clone(), group)));
    let all = first_groups(all.into_values().collect(), query);
    let limit = query.limit - 1;
    let last = all.get(limit - 1).filter(|_| all.len() > limit);
    let next = last.map(|group| match query.order {
        GroupOrder::Name => group.name.clone(),
        GroupOrder::Lag => format!("{}/{}", group.unread.unwrap_or(0), group.name),
    });
    let groups = all.into_iter().take(limit).map(|group| GroupSummary {
        stalled_seconds: group.stalled_seconds,
        stuck: Stuck::of(group.stalled_seconds, stuck_after, group.members),
        is_progress_known: group.is_progress_known,
        name: group.name,
        state: group.state,
        members: group.members,
        lag: group.lag,
        unread: group.unread,
    });
    Json(GroupPage {
        groups: groups.collect(),
        next,
        silent_nodes,
        leaderless_partitions: leaderless_partitions(call, GROUPS_TOPIC),
        is_progress_known,
    })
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
#[cfg_attr(test, derive(Default))]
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
    /// The longest time for which a partition has had unread records and the same committed offset. Null if none has.
    stalled_seconds: Option<u64>,
    /// Null unless that time has reached `stuck_after`.
    stuck: Option<Stuck>,
    /// False if the coordinator has not reported on all partitions with unread records. The group may then be stuck although `stuck` is null.
    is_progress_known: bool,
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
    /// The time for which it has had unread records and the same committed offset.
    stalled_seconds: Option<u64>,
}

fn total_unread(partitions: &[GroupPartition]) -> Option<i64> {
    partitions.iter().map(|partition| partition.unread).sum()
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct GroupInquiry {
    group: String,
    /// The seconds with unread records and without a commit after which a group is stuck.
    #[serde(default = "default_stuck_after")]
    stuck_after: u32,
}

pub(super) async fn describe(
    call: Call,
    GroupInquiry {
        group: name,
        stuck_after,
    }: GroupInquiry,
    (): (),
) -> Result<Json<Group>, Problem> {
    let group = match consumer_group(&call, name.clone()).await {
        Err(problem) if problem.status() == StatusCode::NOT_FOUND => share_group(&call, name).await,
        described => described,
    };
    let mut group = group?;
    if group.protocol_type != SHARE_PROTOCOL {
        let request = Request::Usage(UsageRequest::Stalls(group.name.clone()));
        let stalls = briefly(call.control(group.coordinator, &request)).await;
        add_stalls(&mut group, stalls.ok(), stuck_after.into());
    }
    Ok(Json(group))
}

/// The description is of use without the stalls, so a failure to get them only leaves the progress unknown.
fn add_stalls(group: &mut Group, stalls: Option<GroupStalls>, stuck_after: u64) {
    let Some(stalls) = stalls else {
        return;
    };
    group.is_progress_known = stalls.is_complete;
    let stalls = stalls.partitions.into_iter();
    let stalls =
        BTreeMap::from_iter(stalls.map(|stall| ((stall.topic, stall.partition), stall.seconds)));
    for row in &mut group.partitions {
        row.stalled_seconds = stalls.get(&(row.topic.clone(), row.partition)).copied();
    }
    group.stalled_seconds = stalls.into_values().max();
    group.stuck = Stuck::of(group.stalled_seconds, stuck_after, group.members.len());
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
        stalled_seconds: None,
        stuck: None,
        is_progress_known: false,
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
        stalled_seconds: None,
        stuck: None,
        // A share group is never stuck.
        is_progress_known: true,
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
                end_offset: bounds
                    .get(&partition.partition_index)
                    .map(|bounds| bounds.end),
                lag: known(partition.lag),
                unread: known(partition.lag),
                stalled_seconds: None,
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
                stalled_seconds: None,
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_is_unknown_unless_the_coordinator_reports_on_all_partitions() {
        let is_known = |is_complete: Option<bool>| {
            let mut group = Group::default();
            let stalls = is_complete.map(|is_complete| GroupStalls {
                partitions: Vec::new(),
                is_complete,
            });
            add_stalls(&mut group, stalls, 1);
            group.is_progress_known
        };
        let responses = [None, Some(false), Some(true)];
        assert_eq!(responses.map(is_known), [false, false, true]);
    }
}
