//! ListOffsets: returns the start and end offsets of a partition, and offsets by timestamp. A search by
//! timestamp returns the first record at or after it, never an earlier one of the same batch. The batch is
//! therefore searched record by record, off the shard thread.

use super::error_codes::shard_error_code;
use crate::context::Context;
use crate::controller::Image;
use crate::limits::LOOKUP_INFLATION_BYTES_MAX;
use crate::shard::{Input, Lookup, ShardError};
use laminarmq::FileEnv;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::BatchLimits;
use laminarmq_kafka::messages::list_offsets::{
    EARLIEST_LOCAL_TIMESTAMP, EARLIEST_TIMESTAMP, LATEST_TIERED_TIMESTAMP, LATEST_TIMESTAMP,
    ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
    ListOffsetsTopicResponse, MAX_TIMESTAMP,
};
use laminarmq_replica::{FoundOffset, Isolation, OffsetAnswer, OffsetQuery};
use tokio::sync::oneshot;

/// First version with [`MAX_TIMESTAMP`].
const MAX_TIMESTAMP_FROM: i16 = 7;
/// First version with [`EARLIEST_LOCAL_TIMESTAMP`].
const EARLIEST_LOCAL_FROM: i16 = 8;
/// First version with [`LATEST_TIERED_TIMESTAMP`].
const LATEST_TIERED_FROM: i16 = 9;
/// First version that returns the leader epoch.
const EPOCH_FROM: i16 = 4;
/// First version whose clients know `OFFSET_NOT_AVAILABLE`.
const NOT_AVAILABLE_FROM: i16 = 5;

/// The pending result, or `None` if there is no such offset.
type Pending =
    Result<Option<oneshot::Receiver<Result<OffsetAnswer<FileEnv>, ShardError>>>, ErrorCode>;

pub(super) async fn handle(
    context: &Context,
    request: ListOffsetsRequest,
    version: i16,
) -> ListOffsetsResponse {
    let image = context.image();
    let isolation = match request.isolation_level {
        1 => Isolation::ReadCommitted,
        _ => Isolation::ReadUncommitted,
    };
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        // Sends all requests before waiting for the first result.
        let mut asked = Vec::with_capacity(topic.partitions.len());
        for wanted in topic.partitions {
            let answer = ask(context, &image, &topic.name, &wanted, isolation, version).await;
            asked.push((wanted.partition_index, answer));
        }
        let mut partitions = Vec::with_capacity(asked.len());
        for (partition_index, asked) in asked {
            let mut partition = match find(context, asked, version).await {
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

async fn ask(
    context: &Context,
    image: &Image,
    topic: &str,
    wanted: &ListOffsetsPartition,
    isolation: Isolation,
    version: i16,
) -> Pending {
    let partitions = image
        .topic(topic)
        .map_or(&[][..], |topic| &topic.topic.partitions);
    let partition = usize::try_from(wanted.partition_index)
        .ok()
        .and_then(|n| partitions.get(n));
    let group = partition
        .ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?
        .group;
    let route = context
        .router
        .route(group)
        .ok_or_else(|| shard_error_code(&context.elsewhere()))?;
    if wanted.timestamp == LATEST_TIERED_TIMESTAMP && version >= LATEST_TIERED_FROM {
        return Ok(None);
    }
    let query = match wanted.timestamp {
        LATEST_TIMESTAMP => OffsetQuery::Latest(isolation),
        EARLIEST_TIMESTAMP => OffsetQuery::Earliest,
        MAX_TIMESTAMP if version >= MAX_TIMESTAMP_FROM => OffsetQuery::MaxTimestamp,
        // There is no remote storage: all records are local.
        EARLIEST_LOCAL_TIMESTAMP if version >= EARLIEST_LOCAL_FROM => OffsetQuery::Earliest,
        time if time >= 0 => OffsetQuery::AtOrAfter(time),
        // Negative timestamps stand for special offsets. Later versions define more of them.
        _ => return Err(ErrorCode::UNSUPPORTED_VERSION),
    };
    let epoch = (wanted.current_leader_epoch >= 0).then_some(wanted.current_leader_epoch);
    let (reply, answer) = oneshot::channel();
    let input = Input::Lookup {
        lookup: Lookup {
            group,
            query,
            epoch,
        },
        reply,
    };
    context
        .router
        .send(route.shard, input)
        .await
        .map_err(|refusal| shard_error_code(&refusal))?;
    Ok(Some(answer))
}

async fn find(
    context: &Context,
    asked: Pending,
    version: i16,
) -> Result<Option<FoundOffset>, ErrorCode> {
    let Some(answer) = asked? else {
        return Ok(None);
    };
    let answer = answer.await.unwrap_or(Err(ShardError::Closing));
    let found = match answer {
        Ok(OffsetAnswer::Search(search)) => {
            let place = context.batch_jobs.acquire().await;
            let _place = place.expect("the semaphore is never closed");
            let searching = tokio::task::spawn_blocking(|| search.run(&LIMITS));
            match searching.await {
                Ok(found) => found.map_err(ShardError::from),
                Err(_) => Err(ShardError::Unreadable("reading was interrupted".to_owned())),
            }
        }
        Ok(OffsetAnswer::Found(found)) => Ok(Some(found)),
        Ok(OffsetAnswer::NotFound) => Ok(None),
        Err(error) => Err(error),
    };
    found.map_err(|error| match error {
        ShardError::NotAvailable if version < NOT_AVAILABLE_FROM => ErrorCode::LEADER_NOT_AVAILABLE,
        error => shard_error_code(&error),
    })
}

/// Accepts every batch that was valid under the limits at the time of its append.
const LIMITS: BatchLimits = BatchLimits {
    batch_bytes_max: usize::MAX,
    decompressed_bytes_max: LOOKUP_INFLATION_BYTES_MAX,
};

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
