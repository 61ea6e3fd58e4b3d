//! OffsetCommit: responds once the offsets are synced to disk on a quorum. Offsets are stored by topic id,
//! so offsets of missing topics are rejected.

use super::{member, offset_result, permit};
use laminarmq_broker_services::groups::{OffsetCommit, PartitionCommit, commit_offsets};
use laminarmq_broker_services::security::access::op;
use laminarmq_broker_services::{RequestContext, TopicRef};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
    OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let permit = match permit(context, op::Read, request.group_id) {
        Ok(permit) => permit,
        Err(error_code) => return response(failed(request.topics, error_code)),
    };
    let image = context.node.image();
    let mut topics = Vec::new();
    let mut ids = Vec::new();
    let mut unknown = Vec::new();
    for topic in request.topics {
        match TopicRef::new(topic.name.clone(), topic.topic_id).name_in(&image) {
            Some(name) => {
                ids.push(topic.topic_id);
                topics.push((
                    name.to_owned(),
                    topic.partitions.into_iter().map(partition_commit).collect(),
                ));
            }
            None => unknown.push(topic),
        }
    }
    let commit = OffsetCommit {
        generation: request.generation_id_or_member_epoch,
        member: member(request.member_id, request.group_instance_id),
        topics,
        retention_ms: Some(request.retention_time_ms).filter(|ms| *ms >= 0),
    };
    let results = commit_offsets(context, &image, permit, commit, None).await;
    let partition = |(partition_index, result)| OffsetCommitResponsePartition {
        partition_index,
        error_code: offset_result(&result),
    };
    let topics = results
        .into_iter()
        .zip(ids)
        .map(|((name, partitions), topic_id)| OffsetCommitResponseTopic {
            name,
            topic_id,
            partitions: partitions.into_iter().map(partition).collect(),
        });
    response(topics.chain(failed(unknown, ErrorCode::UNKNOWN_TOPIC_ID)))
}

fn partition_commit(it: OffsetCommitRequestPartition) -> PartitionCommit {
    PartitionCommit {
        partition: it.partition_index,
        offset: it.committed_offset,
        leader_epoch: it.committed_leader_epoch,
        metadata: it.committed_metadata,
    }
}

fn failed(
    topics: Vec<OffsetCommitRequestTopic>,
    error_code: ErrorCode,
) -> impl Iterator<Item = OffsetCommitResponseTopic> {
    let partition = move |partition: OffsetCommitRequestPartition| OffsetCommitResponsePartition {
        partition_index: partition.partition_index,
        error_code,
    };
    topics
        .into_iter()
        .map(move |topic| OffsetCommitResponseTopic {
            name: topic.name,
            topic_id: topic.topic_id,
            partitions: topic.partitions.into_iter().map(partition).collect(),
        })
}

fn response(topics: impl Iterator<Item = OffsetCommitResponseTopic>) -> OffsetCommitResponse {
    OffsetCommitResponse {
        topics: topics.collect(),
        ..OffsetCommitResponse::default()
    }
}
