//! AlterPartitionReassignments and ListPartitionReassignments. Partitions cannot be moved yet, so there are no
//! reassignments, and only a request for the present replicas succeeds.

use crate::context::Context;
use laminarmq_core::metadata::TopicPartition;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::alter_partition_reassignments::{
    ReassignablePartition, ReassignablePartitionResponse, ReassignableTopic,
    ReassignableTopicResponse,
};
use laminarmq_kafka::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ListPartitionReassignmentsResponse,
};

pub(super) fn list() -> ListPartitionReassignmentsResponse {
    ListPartitionReassignmentsResponse::default()
}

pub(super) fn alter(
    context: &Context,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let image = context.image();
    let topic = |ReassignableTopic { name, partitions }| {
        let partition = |wanted: ReassignablePartition| {
            let partition = image.partition(&name, wanted.partition_index);
            let refused = check(partition, wanted.replicas.as_deref()).err();
            let (error_code, error_message) = match refused {
                Some((code, why)) => (code, Some(why.to_owned())),
                None => (ErrorCode::NONE, None),
            };
            ReassignablePartitionResponse {
                partition_index: wanted.partition_index,
                error_code,
                error_message,
            }
        };
        ReassignableTopicResponse {
            partitions: partitions.into_iter().map(partition).collect(),
            name,
        }
    };
    AlterPartitionReassignmentsResponse {
        responses: request.topics.into_iter().map(topic).collect(),
        allow_replication_factor_change: request.allow_replication_factor_change,
        ..AlterPartitionReassignmentsResponse::default()
    }
}

fn check(
    partition: Option<&TopicPartition>,
    replicas: Option<&[i32]>,
) -> Result<(), (ErrorCode, &'static str)> {
    let Some(partition) = partition else {
        let why = "there is no such partition";
        return Err((ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, why));
    };
    let Some(replicas) = replicas else {
        let why = "the partition is not being moved";
        return Err((ErrorCode::NO_REASSIGNMENT_IN_PROGRESS, why));
    };
    let present = partition.nodes.iter().map(|node| node.cast_signed());
    if present.eq(replicas.iter().copied()) {
        return Ok(());
    }
    let why = "moving partitions to other nodes is not supported yet";
    Err((ErrorCode::INVALID_REPLICA_ASSIGNMENT, why))
}
