//! AlterPartitionReassignments and ListPartitionReassignments.

use crate::handlers::error_codes::{denied, move_code};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::membership::replication::start_chosen_moves;
use laminarmq_broker_services::security::access::{Cluster, Denied, op};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::alter_partition_reassignments::{
    ReassignablePartition, ReassignablePartitionResponse, ReassignableTopic,
    ReassignableTopicResponse,
};
use laminarmq_kafka::messages::list_partition_reassignments::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use laminarmq_kafka::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};
use laminarmq_metadata::{MoveError, Topic, TopicPartition, plan_move};

pub(crate) fn list(
    context: RequestContext<'_>,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    if let Err(error) = context.permit(op::Describe, Cluster) {
        return ListPartitionReassignmentsResponse {
            error_code: denied(&error),
            error_message: Some(error.to_string()),
            ..ListPartitionReassignmentsResponse::default()
        };
    }
    let image = context.node.image();
    let topics = match request.topics {
        None => image
            .topics()
            .filter_map(|it| of_topic(&it.topic, (0..).take(it.topic.partitions.len())))
            .collect(),
        Some(named) => named
            .into_iter()
            .filter_map(|it| of_topic(&image.topic(&it.name)?.topic, it.partition_indexes))
            .collect(),
    };
    ListPartitionReassignmentsResponse {
        topics,
        ..ListPartitionReassignmentsResponse::default()
    }
}

fn of_topic(
    topic: &Topic,
    numbers: impl IntoIterator<Item = i32>,
) -> Option<OngoingTopicReassignment> {
    let partitions: Vec<_> = numbers
        .into_iter()
        .filter_map(|number| ongoing(number, topic.partition(number)?))
        .collect();
    (!partitions.is_empty()).then(|| OngoingTopicReassignment {
        name: topic.name.clone(),
        partitions,
    })
}

fn ongoing(
    partition_index: i32,
    partition: &TopicPartition,
) -> Option<OngoingPartitionReassignment> {
    let moving = partition.moving.as_ref()?;
    let without = |all: &[u32], others: &[u32]| {
        all.iter()
            .filter(|node| !others.contains(node))
            .map(|node| node.cast_signed())
            .collect::<Vec<_>>()
    };
    let removing_replicas = without(&partition.nodes, &moving.to);
    Some(OngoingPartitionReassignment {
        partition_index,
        replicas: [without(&moving.to, &[]), removing_replicas.clone()].concat(),
        adding_replicas: without(&moving.to, &moving.from),
        removing_replicas,
    })
}

pub(crate) async fn alter(
    context: RequestContext<'_>,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    let topics: Vec<_> = request.topics.iter().map(|it| &*it.name).collect();
    let detail = format!("topics={}", topics.join(","));
    let permit = match context.permit_for(op::Alter, Cluster, &detail) {
        Ok(permit) => permit,
        Err(error) => return refused(request.topics, &error),
    };
    let image = context.node.image();
    let plan = |topic: &str, wanted: &ReassignablePartition| {
        let planned = plan_move(
            &image,
            topic,
            wanted.partition_index,
            wanted.replicas.as_deref(),
        )?;
        let both = image
            .partition(topic, wanted.partition_index)
            .zip(wanted.replicas.as_ref());
        if !request.allow_replication_factor_change
            && both.is_some_and(|(partition, nodes)| partition.target_nodes().len() != nodes.len())
        {
            return Err(MoveError::ReplicationFactor);
        }
        Ok(planned)
    };
    let plans: Vec<_> = request
        .topics
        .iter()
        .flat_map(|topic| {
            topic
                .partitions
                .iter()
                .map(|partition| plan(&topic.name, partition))
        })
        .collect();
    let moves: Vec<_> = plans.iter().flatten().flatten().cloned().collect();
    let mut started = start_chosen_moves(context, permit, &image, &moves)
        .await
        .into_iter();
    let mut results = plans
        .into_iter()
        .map(|plan| plan?.map_or(Ok(()), |_| started.next().expect("one per move")));
    let topic = |ReassignableTopic { name, partitions }| {
        let partitions = partitions.iter().zip(&mut results).map(|(wanted, result)| {
            ReassignablePartitionResponse {
                partition_index: wanted.partition_index,
                error_code: result.as_ref().err().map_or(ErrorCode::NONE, move_code),
                error_message: result.err().map(|error| error.to_string()),
            }
        });
        ReassignableTopicResponse {
            partitions: partitions.collect(),
            name,
        }
    };
    AlterPartitionReassignmentsResponse {
        responses: request.topics.into_iter().map(topic).collect(),
        allow_replication_factor_change: request.allow_replication_factor_change,
        ..AlterPartitionReassignmentsResponse::default()
    }
}

/// Java clients expect each requested partition in the response.
fn refused(topics: Vec<ReassignableTopic>, error: &Denied) -> AlterPartitionReassignmentsResponse {
    let partition = |partition: ReassignablePartition| ReassignablePartitionResponse {
        partition_index: partition.partition_index,
        error_code: denied(error),
        error_message: None,
    };
    let responses = topics.into_iter().map(|topic| ReassignableTopicResponse {
        name: topic.name,
        partitions: topic.partitions.into_iter().map(partition).collect(),
    });
    AlterPartitionReassignmentsResponse {
        error_code: denied(error),
        error_message: Some(error.to_string()),
        responses: responses.collect(),
        ..AlterPartitionReassignmentsResponse::default()
    }
}
