//! DescribeQuorum: the Raft group of the cluster metadata.

use crate::handlers::error_codes::{denied, shard_error_code};
use laminarmq_broker_node::cluster::{Quorum, QuorumMember};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::membership::quorum;
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_quorum::{
    PartitionData, QuorumPartition, QuorumTopic, ReplicaState, TopicData,
};
use laminarmq_kafka::messages::{DescribeQuorumRequest, DescribeQuorumResponse};
use laminarmq_replica::LogIndex;
use laminarmq_types::ids::NodeId;

/// Kafka's name for the log of the cluster metadata; its only partition is 0.
const TOPIC: &str = "__cluster_metadata";

pub(crate) async fn describe(
    context: RequestContext<'_>,
    request: DescribeQuorumRequest,
) -> DescribeQuorumResponse {
    let permit = match context.permit(op::Describe, Cluster) {
        Ok(permit) => permit,
        Err(error) => {
            return DescribeQuorumResponse {
                error_code: denied(&error),
                error_message: Some(error.to_string()),
                ..DescribeQuorumResponse::default()
            };
        }
    };
    let found = quorum::describe(context, permit).await;
    let partition = |topic: &str, partition_index| {
        let found = match &found {
            _ if (topic, partition_index) != (TOPIC, 0) => {
                Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)
            }
            Ok(found) => Ok(to_response(found)),
            Err(refusal) => Err(shard_error_code(refusal)),
        };
        let partition = found.unwrap_or_else(|error_code| QuorumPartition {
            error_code,
            leader_id: -1,
            ..QuorumPartition::default()
        });
        QuorumPartition {
            partition_index,
            error_message: None,
            ..partition
        }
    };
    let topic = |TopicData {
                     topic_name,
                     partitions,
                 }| {
        let partitions = partitions.into_iter();
        let partition = |wanted: PartitionData| partition(&topic_name, wanted.partition_index);
        QuorumTopic {
            partitions: partitions.map(partition).collect(),
            topic_name,
        }
    };
    DescribeQuorumResponse {
        error_message: None,
        topics: request.topics.into_iter().map(topic).collect(),
        ..DescribeQuorumResponse::default()
    }
}

fn to_response(found: &Quorum) -> QuorumPartition {
    // Kafka's offsets are exclusive.
    let end = |last: LogIndex| i64::try_from(last.get().saturating_add(1)).unwrap_or(i64::MAX);
    let state = |(node, last): &QuorumMember| ReplicaState {
        replica_id: node.get(),
        log_end_offset: last.map_or(-1, end),
        ..ReplicaState::default()
    };
    QuorumPartition {
        leader_id: found.leader.map_or(-1, NodeId::get),
        leader_epoch: found.term.leader_epoch(),
        high_watermark: end(found.commit),
        current_voters: found.voters.iter().map(state).collect(),
        observers: found.learners.iter().map(state).collect(),
        ..QuorumPartition::default()
    }
}
