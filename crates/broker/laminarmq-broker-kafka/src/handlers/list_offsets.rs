//! ListOffsets: returns the start and end offsets of a partition, and offsets by timestamp. A search by
//! timestamp returns the first record at or after it, never an earlier one of the same batch. The batch is
//! therefore searched record by record, off the shard thread.

use super::error_codes::shard_error_code;
use futures_util::{StreamExt, stream};
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::partitions::{PartitionService, PendingLookup};
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_broker_services::tiering::SEARCHES_MAX;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::list_offsets::{
    EARLIEST_LOCAL_TIMESTAMP, EARLIEST_PENDING_UPLOAD_TIMESTAMP, EARLIEST_TIMESTAMP,
    LATEST_TIERED_TIMESTAMP, LATEST_TIMESTAMP, ListOffsetsPartitionResponse, ListOffsetsRequest,
    ListOffsetsResponse, ListOffsetsTopic, ListOffsetsTopicResponse, MAX_TIMESTAMP,
};
use laminarmq_replica::{FoundOffset, Isolation, OffsetQuery};
use laminarmq_types::ShardError;
use std::time::Duration;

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
    // Older versions have no timeout.
    let wait = u64::try_from(request.timeout_ms).ok().filter(|ms| *ms > 0);
    let wait = wait.map_or(Duration::MAX, Duration::from_millis);
    let mut topics = Vec::with_capacity(request.topics.len());
    let mut asked = Vec::new();
    // Sends all requests before waiting for the first result.
    for topic in request.topics {
        let Ok(permit) = context.permit_in(&image, op::Describe, Topic(&*topic.name)) else {
            topics.push(denied(topic));
            continue;
        };
        for wanted in &topic.partitions {
            let partition = wanted.partition_index;
            let epoch = wanted.current_leader_epoch;
            let query = query(wanted.timestamp, isolation, version);
            // Errors of the partition take precedence over those of the query.
            let sent = query.unwrap_or(OffsetQuery::Earliest);
            let lookup = service.look_up(permit, partition, sent, epoch).await;
            asked.push(Asked {
                topic: topics.len(),
                partition,
                query,
                lookup: lookup.within(wait),
            });
        }
        topics.push(ListOffsetsTopicResponse {
            partitions: Vec::with_capacity(topic.partitions.len()),
            name: topic.name,
        });
    }
    // Searches of tiers wait for the store, so several run at once.
    let mut responses = stream::iter(asked)
        .map(|asked| asked.respond(service, isolation, version))
        .buffered(SEARCHES_MAX);
    while let Some((topic, partition)) = responses.next().await {
        topics[topic].partitions.push(partition);
    }
    ListOffsetsResponse {
        topics,
        ..ListOffsetsResponse::default()
    }
}

/// A partition whose lookup was sent.
struct Asked {
    /// The place of its topic in the response.
    topic: usize,
    partition: i32,
    query: Result<OffsetQuery, ErrorCode>,
    lookup: PendingLookup,
}

impl Asked {
    /// Returns the place of its topic, and its response.
    async fn respond(
        self,
        service: PartitionService<'_>,
        isolation: Isolation,
        version: i16,
    ) -> (usize, ListOffsetsPartitionResponse) {
        let found = service.found(self.lookup, isolation).await;
        let found = found.map_err(|error| error_code(&error, version));
        let mut response = match found.and_then(|found| self.query.and(Ok(found))) {
            Ok(found) => of_found(found, version),
            Err(error_code) => ListOffsetsPartitionResponse {
                error_code,
                ..ListOffsetsPartitionResponse::default()
            },
        };
        response.partition_index = self.partition;
        (self.topic, response)
    }
}

fn denied(topic: ListOffsetsTopic) -> ListOffsetsTopicResponse {
    let partitions = topic
        .partitions
        .iter()
        .map(|partition| ListOffsetsPartitionResponse {
            partition_index: partition.partition_index,
            error_code: ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ..ListOffsetsPartitionResponse::default()
        });
    ListOffsetsTopicResponse {
        partitions: partitions.collect(),
        name: topic.name,
    }
}

fn query(timestamp: i64, isolation: Isolation, version: i16) -> Result<OffsetQuery, ErrorCode> {
    Ok(match timestamp {
        LATEST_TIMESTAMP => OffsetQuery::Latest(isolation),
        EARLIEST_TIMESTAMP => OffsetQuery::Earliest,
        MAX_TIMESTAMP if version >= MAX_TIMESTAMP_FROM => OffsetQuery::MaxTimestamp,
        EARLIEST_LOCAL_TIMESTAMP if version >= EARLIEST_LOCAL_FROM => OffsetQuery::EarliestLocal,
        LATEST_TIERED_TIMESTAMP if version >= LATEST_TIERED_FROM => OffsetQuery::LatestTiered,
        EARLIEST_PENDING_UPLOAD_TIMESTAMP if version >= PENDING_UPLOAD_FROM => {
            OffsetQuery::EarliestPendingUpload
        }
        time if time >= 0 => OffsetQuery::AtOrAfter(time),
        // Negative timestamps stand for special offsets. Later versions define more of them.
        _ => return Err(ErrorCode::UNSUPPORTED_VERSION),
    })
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
