//! OffsetForLeaderEpoch: returns the end offset of a leader epoch. Consumers use it to detect that records
//! which they have read were truncated.

use crate::handlers::error_codes::shard_error_code;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::partitions::PartitionService;
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::offset_for_leader_epoch::{
    EpochEndOffset, OffsetForLeaderTopic, OffsetForLeaderTopicResult,
};
use laminarmq_kafka::messages::{OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse};
use laminarmq_replica::{FoundOffset, Isolation, OffsetQuery, Term};
use laminarmq_types::ShardError;

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let image = context.node.image();
    let service = PartitionService::new(context, &image);
    let mut topics = Vec::with_capacity(request.topics.len());
    for OffsetForLeaderTopic { topic, partitions } in request.topics {
        let Ok(permit) = context.permit_in(&image, op::Describe, Topic(&*topic)) else {
            let partitions = partitions.iter().map(|partition| EpochEndOffset {
                partition: partition.partition,
                error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
                ..EpochEndOffset::default()
            });
            let partitions = partitions.collect();
            topics.push(OffsetForLeaderTopicResult { topic, partitions });
            continue;
        };
        // Sends all requests before waiting for the first result.
        let mut asked = Vec::with_capacity(partitions.len());
        for wanted in &partitions {
            // A negative epoch is invalid. It is treated as later than all others, because no replica knows it.
            let query = OffsetQuery::EndOfEpoch(
                u32::try_from(wanted.leader_epoch).map_or(Term(u32::MAX), Term),
            );
            let lookup =
                service.look_up(permit, wanted.partition, query, wanted.current_leader_epoch);
            asked.push((wanted.partition, lookup.await));
        }
        let mut partitions = Vec::with_capacity(asked.len());
        for (partition, asked) in asked {
            partitions.push(EpochEndOffset {
                partition,
                ..answer(service.found(asked, Isolation::ReadUncommitted).await)
            });
        }
        topics.push(OffsetForLeaderTopicResult { topic, partitions });
    }
    OffsetForLeaderEpochResponse {
        topics,
        ..OffsetForLeaderEpochResponse::default()
    }
}

fn answer(found: Result<Option<FoundOffset>, ShardError>) -> EpochEndOffset {
    match found {
        Ok(Some(found)) => EpochEndOffset {
            leader_epoch: found.epoch.leader_epoch(),
            end_offset: found.offset.0.cast_signed(),
            ..EpochEndOffset::default()
        },
        // A future epoch has no end offset. This is not an error.
        Ok(None) => EpochEndOffset::default(),
        Err(error) => EpochEndOffset {
            error_code: shard_error_code(&error),
            ..EpochEndOffset::default()
        },
    }
}
