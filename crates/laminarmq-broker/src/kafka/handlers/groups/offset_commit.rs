//! OffsetCommit: responds once the offsets are synced to disk on a quorum. Offsets are stored by topic id,
//! so offsets of missing topics are rejected.

use super::{member, offset_result};
use crate::services::RequestContext;
use crate::services::groups::{OffsetCommit, PartitionCommit, commit_offsets};
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitResponse,
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};

pub(in crate::kafka) async fn handle(
    context: RequestContext<'_>,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let partition = |it: OffsetCommitRequestPartition| PartitionCommit {
        partition: it.partition_index,
        offset: it.committed_offset,
        leader_epoch: it.committed_leader_epoch,
        metadata: it.committed_metadata,
    };
    let topics = request.topics.into_iter();
    let topics = topics.map(|it| (it.name, it.partitions.into_iter().map(partition).collect()));
    let commit = OffsetCommit {
        generation: request.generation_id_or_member_epoch,
        member: member(request.member_id, request.group_instance_id),
        topics: topics.collect(),
        retention_ms: Some(request.retention_time_ms).filter(|ms| *ms >= 0),
    };
    let results = commit_offsets(context, request.group_id, commit).await;
    let partition = |(partition_index, result)| OffsetCommitResponsePartition {
        partition_index,
        error_code: offset_result(&result),
    };
    let topics = results
        .into_iter()
        .map(|(name, partitions)| OffsetCommitResponseTopic {
            name,
            partitions: partitions.into_iter().map(partition).collect(),
        });
    OffsetCommitResponse {
        topics: topics.collect(),
        ..OffsetCommitResponse::default()
    }
}
