//! ListOffsets: returns the start and end offsets of a partition, and offsets by timestamp. A search by
//! timestamp returns the first record at or after it, never an earlier one of the same batch. The batch is
//! therefore searched record by record, off the shard thread.

use super::error_codes::shard_error_code;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::partitions::PartitionService;
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_core::shard::ShardError;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::list_offsets::{
    EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP,
    LATEST_TIERED_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartitionResponse, ListOffsetsRequest,
    ListOffsetsResponse, ListOffsetsTopic, ListOffsetsTopicResponse, MAX_TIMESTAMP,
};
use laminarmq_replica::{FoundOffset, Isolation, OffsetQuery};

/// First version with [`MAX_TIMESTAMP`].
const MAX_TIMESTAMP_FROM: i16 = 7;
/// First version with [`EARLIEST_LOCAL_TIMESTAMP`].
const EARLIEST_LOCAL_FROM: i16 = 8;
/// First version with [`LATEST_TIERED_TIMESTAMP`].
const LATEST_TIERED_FROM: i16 = 9;
/// First version with [`EARLIEST_PENDING_UPLOAD_TIMESTAMP`].
const PENDING_UPLOAD_FROM: i16 = 11;
/// First version that returns the leader epoch.
const EPOCH_FROM: i16 = 4;
/// First version whose clients know `OFFSET_NOT_AVAILABLE`.
const NOT_AVAILABLE_FROM: i16 = 5;

pub(super) async fn handle(
    context: RequestContext<'_>,
    request: ListOffsetsRequest,
    version: i16,
) -> ListOffsetsResponse {
    let image = context.node.image();
    let isolation = match request.isolation_level {
        1 => Isolation::ReadCommitted,
        _ => Isolation::ReadUncommitted,
    };
    let service = PartitionService::new(context, &image);
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let Ok(permit) = context.permit_in(&image, op::Describe, Topic(&*topic.name)) else {
            topics.push(denied(topic));
            continue;
        };
        // Sends all requests before waiting for the first result.
        let mut asked = Vec::with_capacity(topic.partitions.len());
        for wanted in topic.partitions {
            let (number, epoch) = (wanted.partition_index, wanted.current_leader_epoch);
            let query = query(wanted.timestamp, isolation, version);
            // Errors of the partition take precedence over those of the query.
            let sent = query.ok().flatten().unwrap_or(OffsetQuery::Earliest);
            asked.push((
                number,
                query,
                service.look_up(permit, number, sent, epoch).await,
            ));
        }
        let mut partitions = Vec::with_capacity(asked.len());
        for (partition_index, query, lookup) in asked {
            let found = service
                .found(lookup, isolation)
                .await
                .map_err(|error| error_code(&error, version));
            let mut partition = match found.and_then(|found| Ok(query?.and(found))) {
                Ok(found) => of_found(found, version),
                Err(error_code) => ListOffsetsPartitionResponse {
                    error_code,
                    ..ListOffsetsPartitionResponse::default()
                },
            };
            partition.partition_index = partition_index;
            partitions.push(partition);
        }
        topics.push(ListOffsetsTopicResponse {
            name: topic.name,
            partitions,
        });
    }
    ListOffsetsResponse {
        topics,
        ..ListOffsetsResponse::default()
    }
}

fn denied(topic: ListOffsetsTopic) -> ListOffsetsTopicResponse {
    let partitions = topic
        .partitions
        .iter()
        .map(|it| ListOffsetsPartitionResponse {
            partition_index: it.partition_index,
            error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ..ListOffsetsPartitionResponse::default()
        });
    ListOffsetsTopicResponse {
        partitions: partitions.collect(),
        name: topic.name,
    }
}

/// `None`: no partition has such an offset.
fn query(
    timestamp: i64,
    isolation: Isolation,
    version: i16,
) -> Result<Option<OffsetQuery>, ErrorCode> {
    Ok(Some(match timestamp {
        LATEST_TIMESTAMP => OffsetQuery::Latest(isolation),
        EARLIEST_TIMESTAMP => OffsetQuery::Earliest,
        MAX_TIMESTAMP if version >= MAX_TIMESTAMP_FROM => OffsetQuery::MaxTimestamp,
        // There is no remote storage: all records are local.
        EARLIEST_LOCAL_TIMESTAMP if version >= EARLIEST_LOCAL_FROM => OffsetQuery::Earliest,
        LATEST_TIERED_TIMESTAMP if version >= LATEST_TIERED_FROM => return Ok(None),
        EARLIEST_PENDING_UPLOAD_TIMESTAMP if version >= PENDING_UPLOAD_FROM => return Ok(None),
        time if time >= 0 => OffsetQuery::AtOrAfter(time),
        // Negative timestamps stand for special offsets. Later versions define more of them.
        _ => return Err(ErrorCode::UNSUPPORTED_VERSION),
    }))
}

fn error_code(error: &ShardError, version: i16) -> ErrorCode {
    match error {
        ShardError::NotAvailable if version < NOT_AVAILABLE_FROM => ErrorCode::LEADER_NOT_AVAILABLE,
        error => shard_error_code(error),
    }
}

/// If no record is found, the offset is -1, without an error.
fn of_found(found: Option<FoundOffset>, version: i16) -> ListOffsetsPartitionResponse {
    let Some(found) = found else {
        return ListOffsetsPartitionResponse::default();
    };
    ListOffsetsPartitionResponse {
        timestamp: found.timestamp.unwrap_or(-1),
        offset: found.offset.0.cast_signed(),
        leader_epoch: if version >= EPOCH_FROM {
            found.epoch.leader_epoch()
        } else {
            -1
        },
        ..ListOffsetsPartitionResponse::default()
    }
}
