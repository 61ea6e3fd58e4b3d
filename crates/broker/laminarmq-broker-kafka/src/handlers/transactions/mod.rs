//! The requests of producers to a transaction coordinator: AddPartitionsToTxn, AddOffsetsToTxn and EndTxn.

pub(super) mod admin;
pub(crate) mod txn_offset_commit;

use super::error_codes::{Fencing, denied, shard_error_code, transaction_code};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{Group, Topic, TransactionalId, op};
use laminarmq_broker_services::transactions::{Transactional, partition_of};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::add_partitions_to_txn::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopic, AddPartitionsToTxnTopicResult,
};
use laminarmq_kafka::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse, EndTxnRequest, EndTxnResponse,
};
use laminarmq_types::transactions::{Outcome, Participant, Producer, Protocol};

/// First version of these requests whose clients know `PRODUCER_FENCED`.
const FENCED_FROM: i16 = 2;
/// First version of EndTxn that returns the next epoch.
const END_2_FROM: i16 = 5;

/// The protocol of a request whose API has the second one from version `first`.
pub(super) fn protocol(version: i16, first: i16) -> Protocol {
    if version < first {
        Protocol::Classic
    } else {
        Protocol::Version2
    }
}

pub(super) fn permit<'a>(
    context: RequestContext<'_>,
    id: &'a str,
    protocol: Protocol,
) -> Result<Transactional<'a>, ErrorCode> {
    let permit = context
        .permit(op::Write, TransactionalId(id))
        .map_err(|it| denied(&it))?;
    Ok(Transactional { permit, protocol })
}

/// Either all partitions are added, or none.
pub(super) async fn add_partitions(
    context: RequestContext<'_>,
    request: AddPartitionsToTxnRequest,
    version: i16,
) -> AddPartitionsToTxnResponse {
    let transactional = permit(
        context,
        &request.v3_and_below_transactional_id,
        Protocol::Classic,
    );
    let producer = Producer {
        id: request.v3_and_below_producer_id,
        epoch: request.v3_and_below_producer_epoch,
    };
    let topics = request.v3_and_below_topics;
    let found: Vec<_> = topics.iter().map(|it| participants(context, it)).collect();
    let all: Result<Vec<_>, _> = found.iter().flatten().copied().collect();
    let result = match (transactional, all) {
        (Err(code), _) => Err(code),
        (Ok(_), Err(_)) => Err(ErrorCode::OPERATION_NOT_ATTEMPTED),
        (Ok(it), Ok(all)) => {
            let added = it.add(context.node, producer, all).await;
            added.map_err(|it| transaction_code(it, Fencing::of(version, FENCED_FROM)))
        }
    };
    let partition = |(partition_index, own): (i32, Result<Participant, ErrorCode>)| {
        AddPartitionsToTxnPartitionResult {
            partition_index,
            partition_error_code: transactional
                .and(own)
                .and(result)
                .err()
                .unwrap_or(ErrorCode::NONE),
        }
    };
    let topics =
        topics
            .into_iter()
            .zip(found)
            .map(|(topic, found)| AddPartitionsToTxnTopicResult {
                name: topic.name,
                results_by_partition: topic
                    .partitions
                    .into_iter()
                    .zip(found)
                    .map(partition)
                    .collect(),
            });
    AddPartitionsToTxnResponse {
        results_by_topic_v3_and_below: topics.collect(),
        ..AddPartitionsToTxnResponse::default()
    }
}

fn participants(
    context: RequestContext<'_>,
    topic: &AddPartitionsToTxnTopic,
) -> Vec<Result<Participant, ErrorCode>> {
    let image = context.node.image();
    let permit = context
        .permit_in(&image, op::Write, Topic(&*topic.name))
        .map_err(|it| denied(&it));
    let find = |number: &i32| {
        partition_of(&image, permit?, *number).map_err(|error| shard_error_code(&error))
    };
    topic.partitions.iter().map(find).collect()
}

pub(super) async fn add_offsets(
    context: RequestContext<'_>,
    request: &AddOffsetsToTxnRequest,
    version: i16,
) -> AddOffsetsToTxnResponse {
    let adding = async {
        let transactional = permit(context, &request.transactional_id, Protocol::Classic)?;
        let group = context
            .permit(op::Read, Group(&*request.group_id))
            .map_err(|it| denied(&it))?;
        let producer = Producer {
            id: request.producer_id,
            epoch: request.producer_epoch,
        };
        let added = transactional
            .add_offsets(context.node, producer, group)
            .await;
        added.map_err(|it| transaction_code(it, Fencing::of(version, FENCED_FROM)))
    };
    AddOffsetsToTxnResponse {
        error_code: adding.await.err().unwrap_or(ErrorCode::NONE),
        ..AddOffsetsToTxnResponse::default()
    }
}

pub(super) async fn end(
    context: RequestContext<'_>,
    request: &EndTxnRequest,
    version: i16,
) -> EndTxnResponse {
    let ending = async {
        let transactional = permit(
            context,
            &request.transactional_id,
            protocol(version, END_2_FROM),
        )?;
        let producer = Producer {
            id: request.producer_id,
            epoch: request.producer_epoch,
        };
        let outcome = if request.committed {
            Outcome::Commit
        } else {
            Outcome::Abort
        };
        let next = transactional.end(context.node, producer, outcome).await;
        next.map_err(|it| transaction_code(it, Fencing::of(version, FENCED_FROM)))
    };
    match ending.await {
        Ok(next) => EndTxnResponse {
            producer_id: next.id,
            producer_epoch: next.epoch,
            ..EndTxnResponse::default()
        },
        Err(error_code) => EndTxnResponse {
            error_code,
            ..EndTxnResponse::default()
        },
    }
}
