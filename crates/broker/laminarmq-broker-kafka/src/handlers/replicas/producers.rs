//! DescribeProducers: the idempotent and transactional producers of partitions that this node leads.

use crate::handlers::error_codes::{denied, shard_error_code};
use laminarmq_broker_node::limits::DESCRIBED_PRODUCERS_MAX;
use laminarmq_broker_services::security::access::{Permit, Topic, op};
use laminarmq_broker_services::{RequestContext, producers};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_producers::{
    PartitionResponse, ProducerState, TopicRequest, TopicResponse,
};
use laminarmq_kafka::messages::{DescribeProducersRequest, DescribeProducersResponse};
use laminarmq_replica::ProducerDescription;
use laminarmq_types::ShardError;
use std::collections::BTreeMap;

type Refused = (ErrorCode, String);

pub(crate) async fn describe(
    context: RequestContext<'_>,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    let mut left = DESCRIBED_PRODUCERS_MAX;
    let mut topics = Vec::with_capacity(request.topics.len());
    for TopicRequest {
        name,
        partition_indexes,
    } in request.topics
    {
        let mut partitions = Vec::with_capacity(partition_indexes.len());
        let permit = context.permit(op::Read, Topic(&*name));
        for partition_index in partition_indexes {
            let found = match &permit {
                Ok(permit) => find(context, *permit, partition_index, left).await,
                Err(error) => Err((
                    denied(error),
                    "the user lacks the right Read on the topic".to_owned(),
                )),
            };
            let partition = match found {
                Ok(active_producers) => {
                    left -= active_producers.len();
                    PartitionResponse {
                        partition_index,
                        active_producers,
                        ..PartitionResponse::default()
                    }
                }
                Err((error_code, why)) => PartitionResponse {
                    partition_index,
                    error_code,
                    error_message: Some(why),
                    ..PartitionResponse::default()
                },
            };
            partitions.push(partition);
        }
        topics.push(TopicResponse { name, partitions });
    }
    DescribeProducersResponse {
        topics,
        ..DescribeProducersResponse::default()
    }
}

/// The producers of a partition, at most `max`.
async fn find(
    context: RequestContext<'_>,
    permit: Permit<op::Read, Topic<&str>>,
    partition: i32,
    max: usize,
) -> Result<Vec<ProducerState>, Refused> {
    let refused = |refusal: ShardError| (shard_error_code(&refusal), refusal.to_string());
    let found = producers::describe(context, permit, partition).await;
    let found = found.map_err(refused)?;
    let open = found
        .transactions
        .iter()
        .map(|it| (it.transaction.producer_id, it.first_offset));
    let open: BTreeMap<_, _> = open.collect();
    let found = found.producers;
    if found.len() > max {
        let why = format!(
            "more than {DESCRIBED_PRODUCERS_MAX} producers in one response; request fewer partitions"
        );
        return Err((ErrorCode::POLICY_VIOLATION, why));
    }
    let state = |producer: ProducerDescription| ProducerState {
        producer_id: producer.id,
        producer_epoch: producer.epoch.into(),
        last_sequence: producer.last_sequence,
        last_timestamp: producer.last_timestamp,
        // Markers differ in the numbers of their transactions.
        coordinator_epoch: -1,
        current_txn_start_offset: open
            .get(&producer.id)
            .map_or(-1, |first_offset| first_offset.get().cast_signed()),
    };
    Ok(found.into_iter().map(state).collect())
}
