//! Commits the old offsets of consumer groups in a restored topic. Their coordinators refuse that for groups with members.

use crate::queues::leaders::may_retry;
use crate::topic_restore::limits::WARNINGS_MAX;
use crate::topic_restore::{Archive, RestoreError};
use crate::{Caller, NodeContext, RequestContext};
use laminarmq_broker_node::limits::api::RESPONSE_WAIT_MAX;
use laminarmq_coordinator::groups::CommittedOffset;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use laminarmq_kafka::messages::{FindCoordinatorRequest, OffsetCommitRequest};
use laminarmq_metadata::Topic;

const FIND_COORDINATOR_VERSION: i16 = 3;
const OFFSET_COMMIT_VERSION: i16 = 8;

pub(super) async fn restore(
    node: &NodeContext,
    topic: &Topic,
    archive: &Archive,
) -> Result<(), RestoreError> {
    for (group, offsets) in archive.offsets().await? {
        let request = OffsetCommitRequest {
            group_id: group.clone(),
            topics: vec![OffsetCommitRequestTopic {
                name: topic.name.clone(),
                partitions: offsets
                    .into_iter()
                    .filter_map(|(number, old)| restored(archive, number, old))
                    .collect(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let deadline = node.env.monotonic() + RESPONSE_WAIT_MAX;
        let code = loop {
            if let Some(code) = commit(node, &request).await {
                break code;
            }
            if !may_retry(node, deadline).await {
                return Err(RestoreError::Coordinator(group));
            }
        };
        let reason = match code {
            ErrorCode::NONE => continue,
            ErrorCode::UNKNOWN_MEMBER_ID => "it has members".to_owned(),
            other => other.to_string(),
        };
        tracing::warn!(
            topic = topic.name,
            group,
            reason,
            "a group does not get its offsets in a restored topic"
        );
        node.topic_restores.with(topic.id, |state| {
            if state.skipped_groups.len() < WARNINGS_MAX {
                state.skipped_groups.insert(group, reason);
            }
        });
    }
    Ok(())
}

/// In a partial point, a group may be ahead of the partition. The leader epochs of the old one mean nothing in the new one.
fn restored(
    archive: &Archive,
    partition: i32,
    old: CommittedOffset,
) -> Option<OffsetCommitRequestPartition> {
    let end = archive.log(partition.try_into().ok()?)?.head.end.offset;
    Some(OffsetCommitRequestPartition {
        partition_index: partition,
        committed_offset: old.offset.min(end.get().cast_signed()),
        committed_leader_epoch: -1,
        committed_metadata: old.metadata,
    })
}

/// `None`: another attempt may succeed.
async fn commit(node: &NodeContext, request: &OffsetCommitRequest) -> Option<ErrorCode> {
    let context = RequestContext::new(node, &Caller::RELAYED_BROKER);
    let find = FindCoordinatorRequest {
        key: request.group_id.clone(),
        ..Default::default()
    };
    let coordinator = context
        .ask(node.node_id, FIND_COORDINATOR_VERSION, &find)
        .await
        .ok()?
        .node_id;
    let response = context
        .ask(coordinator, OFFSET_COMMIT_VERSION, request)
        .await
        .ok()?;
    let mut codes = response
        .topics
        .iter()
        .flat_map(|it| &it.partitions)
        .map(|it| it.error_code);
    let code = codes.find(|it| !it.is_none()).unwrap_or(ErrorCode::NONE);
    (!code.retriable()).then_some(code)
}
