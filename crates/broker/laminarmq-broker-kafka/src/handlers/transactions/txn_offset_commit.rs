//! TxnOffsetCommit: stores offsets that take effect when their transaction commits.

use crate::handlers::error_codes::group_code;
use crate::handlers::groups::{member, offset_result, permit};
use crate::handlers::transactions;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::groups::{OffsetCommit, PartitionCommit, commit_offsets};
use laminarmq_broker_services::security::access::op;
use laminarmq_broker_services::transactions::{Transactional, offsets_of};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::txn_offset_commit::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use laminarmq_kafka::messages::{TxnOffsetCommitRequest, TxnOffsetCommitResponse};
use laminarmq_types::transactions::{Join, Producer};

/// First version that adds the group to the transaction.
const TRANSACTIONS_2_FROM: i16 = 5;

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: TxnOffsetCommitRequest,
    version: i16,
) -> TxnOffsetCommitResponse {
    let permitted = transactions::permit(
        context,
        &request.transactional_id,
        transactions::protocol(version, TRANSACTIONS_2_FROM),
    );
    let permitted = permitted.and_then(|transactional| {
        let permit = permit(context, op::Read, request.group_id.clone())?;
        Ok((permit, join(context, transactional, &request)?))
    });
    let (permit, join) = match permitted {
        Ok(permitted) => permitted,
        Err(code) => {
            let failed = |all: Vec<TxnOffsetCommitRequestPartition>| {
                all.into_iter()
                    .map(move |partition| (partition.partition_index, code))
            };
            return response(
                request
                    .topics
                    .into_iter()
                    .map(|it| (it.name, failed(it.partitions))),
            );
        }
    };
    let partition = |partition: TxnOffsetCommitRequestPartition| PartitionCommit {
        partition: partition.partition_index,
        offset: partition.committed_offset,
        leader_epoch: partition.committed_leader_epoch,
        metadata: partition.committed_metadata,
    };
    let topics = request.topics.into_iter();
    let commit = OffsetCommit {
        generation: request.generation_id,
        member: member(request.member_id, request.group_instance_id),
        topics: topics
            .map(|it| (it.name, it.partitions.into_iter().map(partition).collect()))
            .collect(),
        retention_ms: None,
    };
    let results = commit_offsets(context, &context.node.image(), permit, commit, Some(join))
        .await
        .into_iter();
    response(results.map(|(name, all)| {
        (
            name,
            all.into_iter()
                .map(|(number, result)| (number, offset_result(&result))),
        )
    }))
}

fn join(
    context: RequestContext<'_>,
    transactional: Transactional<'_>,
    request: &TxnOffsetCommitRequest,
) -> Result<Join, ErrorCode> {
    let producer = Producer {
        id: request.producer_id,
        epoch: request.producer_epoch,
    };
    let participant =
        offsets_of(&context.node.image(), &request.group_id).ok_or(ErrorCode::NOT_COORDINATOR)?;
    transactional
        .join(producer, participant)
        .map_err(|it| group_code(&it.into()))
}

fn response(
    topics: impl Iterator<Item = (String, impl Iterator<Item = (i32, ErrorCode)>)>,
) -> TxnOffsetCommitResponse {
    let partition = |(partition_index, error_code)| TxnOffsetCommitResponsePartition {
        partition_index,
        error_code,
    };
    let topics = topics.map(|(name, all)| TxnOffsetCommitResponseTopic {
        name,
        partitions: all.map(partition).collect(),
    });
    TxnOffsetCommitResponse {
        topics: topics.collect(),
        ..TxnOffsetCommitResponse::default()
    }
}
