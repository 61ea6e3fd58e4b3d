//! Groups and their offsets. Requests about a group succeed only on its [`coordinator`].

mod consumers;
pub mod log_starts;
mod offsets;
mod routing;

use super::RequestContext;
use super::metadata::leader;
use super::monitoring::EndOffsets;
use super::security::access::{Cluster, Group, Permit, op};
use super::topics::internal;
use crate::queues::groups::delete_share_group;
pub use consumers::{HeartbeatError, describe_consumers, heartbeat};
use laminarmq_broker_node::cluster::LogBound;
use laminarmq_coordinator::groups::{
    Answer, Description, GROUPS_PARTITIONS, GroupError, GroupLag, GroupSummary, Request,
};
use laminarmq_types::topic_names::GROUPS_TOPIC;
pub(crate) use offsets::{ByPartition, fence_mirror};
pub use offsets::{
    FetchedOffsets, OffsetCommit, OffsetError, PartitionCommit, Partitions, Stability,
    commit_offsets, delete_offsets, fetch_offsets,
};
pub use routing::mismatch;
use routing::raft_group;
pub(crate) use routing::send;

/// The node that leads the partition that stores the group, if it is known.
pub fn coordinator(
    context: RequestContext<'_>,
    permit: Permit<op::Describe, Group<&str>>,
) -> Option<i32> {
    leader(context, raft_group(context, permit.name())?).map(|(node, _)| node)
}

/// Creates the topic `__consumer_offsets` if it does not exist.
pub async fn create_topic(
    context: RequestContext<'_>,
    _: Permit<op::Describe, Group<&str>>,
) -> Result<(), String> {
    internal::create(context.node, GROUPS_TOPIC, GROUPS_PARTITIONS).await
}

/// Sends the request of a member to the coordinator of its group. The response has the same kind as the request.
pub async fn ask(
    context: RequestContext<'_>,
    permit: Permit<op::Read, Group<String>>,
    request: Request,
) -> Answer {
    use Request::{Heartbeat, Join, Leave, Sync};
    let is_of_member = matches!(request, Join(_) | Sync(_) | Heartbeat { .. } | Leave { .. });
    assert!(is_of_member, "other requests need other permits");
    send(context, permit, request).await
}

/// Those of the groups of this node that the caller may describe; with that right for the cluster, all of them.
pub async fn list(context: RequestContext<'_>) -> Result<Vec<GroupSummary>, GroupError> {
    let mut groups = context.node.groups.list().await?;
    if context.may(op::Describe, Cluster).is_none() {
        groups.retain(|it| context.may(op::Describe, Group(&it.group)).is_some());
    }
    Ok(groups)
}

/// A group that does not exist, or is a share group, is described as dead.
pub async fn describe(
    context: RequestContext<'_>,
    permit: Permit<op::Describe, Group<String>>,
) -> Result<Description, GroupError> {
    match send(context, permit, Request::Describe).await {
        Answer::Describe(result) => result,
        other => mismatch(&other),
    }
}

/// Deletes a group without members.
pub async fn delete(
    context: RequestContext<'_>,
    permit: Permit<op::Delete, Group<String>>,
) -> Result<(), GroupError> {
    match send(context, permit.clone(), Request::Delete).await {
        Answer::Delete(Err(GroupError::Share)) => delete_share_group(context, permit).await,
        Answer::Delete(result) => result,
        other => mismatch(&other),
    }
}

/// The lag of the groups that this node coordinates.
pub async fn lag(
    context: RequestContext<'_>,
    ends: &EndOffsets,
) -> Result<Vec<GroupLag>, GroupError> {
    let groups = context.node.groups.overview().await?;
    let image = context.node.image();
    let bounds = |partition| {
        [LogBound::Start, LogBound::End].map(|bound| ends.of(context, partition, bound))
    };
    let lag = |group| GroupLag::of(group, &image, bounds);
    Ok(groups.into_iter().map(lag).collect())
}
