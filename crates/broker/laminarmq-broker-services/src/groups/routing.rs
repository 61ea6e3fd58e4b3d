//! Takes a request to the coordinator of its group, if that is on this node.

use crate::RequestContext;
use crate::security::access::{Group, Permit};
use laminarmq_coordinator::groups::{Answer, GroupError, Request, partition_for};
use laminarmq_replica::GroupId;
use laminarmq_types::topic_names::GROUPS_TOPIC;

pub(super) fn raft_group(context: RequestContext<'_>, group: &str) -> Option<GroupId> {
    let image = context.node.image();
    let partitions = &image.topic(GROUPS_TOPIC)?.topic.partitions;
    Some(partitions[partition_for(group, partitions.len())].group)
}

pub(crate) async fn send<O>(
    context: RequestContext<'_>,
    permit: Permit<O, Group<String>>,
    request: Request,
) -> Answer {
    let Group(group) = permit.into_resource();
    if is_blocked(context, &group) {
        return request.refuse(GroupError::NotCoordinator);
    }
    context.node.groups.ask(group, request).await
}

/// Whether the shard that stores the group is blocked. Its coordinator then does not learn that another node has taken over.
fn is_blocked(context: RequestContext<'_>, group: &str) -> bool {
    let router = &context.node.router;
    let is_blocked = |shard| router.is_blocked(shard);
    // The first condition saves the lookup in the usual case.
    (0..router.shard_count()).any(is_blocked)
        && raft_group(context, group)
            .and_then(|it| router.shard_of(it))
            .is_some_and(is_blocked)
}

/// A response of the wrong kind is a bug of the coordinator.
pub fn mismatch(answer: &Answer) -> ! {
    unreachable!("the response does not match the request: {answer:?}")
}
