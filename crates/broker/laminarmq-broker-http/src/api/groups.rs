//! Lists, describes and deletes groups.

use super::call::Call;
use super::gateway::only;
use super::nodes::ask_briefly;
use super::operation::Json;
use super::parameters::{OfTopic, check_position, page_size};
use super::problem::Problem;
use laminarmq_admin::groups::{self, Elections, PartitionLag};
use laminarmq_admin::{Coordinator, SHARE, plan};
use laminarmq_broker_node::cluster::control::usage::{
    GroupOrder, GroupQuery, GroupStalls, UsageRequest,
};
use laminarmq_broker_node::limits::api::{LISTED_MAX, STUCK_AFTER};
use laminarmq_types::topic_names::GROUPS_TOPIC;
use schemars::JsonSchema;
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
        limit: page_size(listing.limit),
    };
    page(&call, &query, None, stuck_after).await
}

pub(super) async fn of_topic(
    call: Call,
    OfTopic { topic }: OfTopic,
    (): (),
) -> Result<Json<GroupPage>, Problem> {
    call.topic(&topic)?;
    let query = GroupQuery {
        limit: LISTED_MAX,
        ..GroupQuery::default()
    };
    page(&call, &query, Some(topic), STUCK_AFTER.as_secs()).await
}

async fn page(
    call: &Call,
    query: &GroupQuery,
    topic: Option<String>,
    stuck_after: u64,
) -> Result<Json<GroupPage>, Problem> {
    let page = groups::page(&call.admin(), query, topic).await?;
    let last = page.groups.last().filter(|_| page.has_more);
    let next = last.map(|group| match query.order {
        GroupOrder::Name => group.name.clone(),
        GroupOrder::Lag => format!("{}/{}", group.unread.unwrap_or(0), group.name),
    });
    let groups = page.groups.into_iter().map(|group| GroupSummary {
        stalled_seconds: group.stalled_seconds,
        stuck: Stuck::of(group.stalled_seconds, stuck_after, group.members),
        is_progress_known: group.is_progress_known,
        name: group.name,
        state: group.state,
        members: group.members,
        lag: group.lag,
        unread: group.unread,
    });
    Ok(Json(GroupPage {
        groups: groups.collect(),
        next,
        silent_nodes: page.silent_nodes,
        leaderless_partitions: leaderless_partitions(call, GROUPS_TOPIC),
        is_progress_known: page.is_progress_known,
    }))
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
    /// All partitions of its topics, also those without a committed offset.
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

impl GroupPartition {
    fn of(row: PartitionLag, is_share: bool) -> Self {
        let behind = row
            .end()
            .zip(row.committed)
            .map(|(end, committed)| end.saturating_sub(committed).max(0));
        Self {
            end_offset: row.end(),
            lag: if is_share { row.unfinished } else { behind },
            unread: row.lag(),
            topic: row.topic,
            partition: row.partition,
            member: row.member,
            committed: row.committed,
            stalled_seconds: None,
        }
    }
}

impl From<groups::Group> for Group {
    fn from(group: groups::Group) -> Self {
        let unread = group.lag();
        let described = group.described;
        let is_share = described.protocol_type == SHARE;
        let members = described.members.into_iter().map(|member| Member {
            id: member.id,
            instance: member.instance,
            client_id: member.client,
            host: member.host,
        });
        let partitions = group.partitions.into_iter().filter(PartitionLag::exists);
        Self {
            name: described.name,
            state: described.state.to_string(),
            protocol_type: described.protocol_type,
            protocol: described.assignor.unwrap_or_default(),
            coordinator: group.coordinator.id,
            members: members.collect(),
            partitions: partitions
                .map(|row| GroupPartition::of(row, is_share))
                .collect(),
            unread,
            stalled_seconds: None,
            stuck: None,
            // A share group is never stuck.
            is_progress_known: is_share,
        }
    }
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
    let admin = call.admin();
    let mut described = groups::describe(&admin, &[name], Elections::Ignore).await?;
    if let Some(error) = described.errors.pop() {
        return Err(error.into());
    }
    let mut group = Group::from(only(described.found)?);
    if group.protocol_type != SHARE {
        let request = UsageRequest::Stalls(group.name.clone());
        let stalls = ask_briefly(&admin, group.coordinator, request).await;
        add_stalls(&mut group, stalls, stuck_after.into());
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

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct GroupDeletion {
    group: String,
    /// Only says what would be deleted.
    #[serde(default)]
    dry_run: bool,
    /// From a dry run. If there are more offsets than it has shown, nothing is deleted.
    plan: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct LostOffsets {
    /// The number of partitions whose offsets would be deleted.
    offsets: usize,
    plan: String,
}

pub(super) async fn delete(
    call: Call,
    deletion: GroupDeletion,
    (): (),
) -> Result<Option<Json<LostOffsets>>, Problem> {
    let GroupDeletion {
        group,
        dry_run,
        plan,
    } = deletion;
    if dry_run || plan.is_some() {
        return delete_planned(&call, &group, None, dry_run, plan).await;
    }
    Coordinator::of(&call.admin(), &group).delete().await?;
    Ok(None)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct OffsetDeletion {
    group: String,
    topic: String,
    /// Only says what would be deleted.
    #[serde(default)]
    dry_run: bool,
    /// From a dry run. If there are more offsets than it has shown, nothing is deleted.
    plan: Option<String>,
}

pub(super) async fn delete_offsets(
    call: Call,
    deletion: OffsetDeletion,
    (): (),
) -> Result<Option<Json<LostOffsets>>, Problem> {
    let OffsetDeletion {
        group,
        topic,
        dry_run,
        plan,
    } = deletion;
    call.topic(&topic)?;
    delete_planned(&call, &group, Some(&topic), dry_run, plan).await
}

async fn delete_planned(
    call: &Call,
    group: &str,
    topic: Option<&str>,
    is_dry_run: bool,
    shown: Option<String>,
) -> Result<Option<Json<LostOffsets>>, Problem> {
    let admin = call.admin();
    let deletion = groups::plan_deletion(&admin, group, topic).await?;
    let change = ("delete offsets", group, topic);
    if let Some(shown) = shown {
        deletion.check_at_most(plan::decode(&change, &shown)?)?;
    }
    if !is_dry_run {
        deletion.apply(&admin).await?;
        return Ok(None);
    }
    let offsets = deletion.partitions().len();
    let plan = plan::encode(&change, &offsets);
    Ok(Some(Json(LostOffsets { offsets, plan })))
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
