//! OffsetCommit: responds once the offsets are synced to disk on a quorum. Offsets are stored by topic id,
//! so offsets of missing topics are rejected.

use super::{member, offset_result, permit};
use crate::services::RequestContext;
use crate::services::groups::{OffsetCommit, PartitionCommit, commit_offsets};
use crate::services::security::access::op;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};

pub(in crate::kafka) async fn handle(
    context: RequestContext<'_>,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let permit = match permit(context, op::Read, request.group_id) {
        Ok(permit) => permit,
        Err(error_code) => return failed(request.topics, error_code),
    };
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
    let results = commit_offsets(context, permit, commit, None).await;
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

fn failed(topics: Vec<OffsetCommitRequestTopic>, error_code: ErrorCode) -> OffsetCommitResponse {
    let partition = |it: OffsetCommitRequestPartition| OffsetCommitResponsePartition {
        partition_index: it.partition_index,
        error_code,
    };
    let topics = topics.into_iter().map(|it| OffsetCommitResponseTopic {
        name: it.name,
        partitions: it.partitions.into_iter().map(partition).collect(),
    });
    OffsetCommitResponse {
        topics: topics.collect(),
        ..OffsetCommitResponse::default()
    }
}
