//! DeleteRecords: moves the log start offset of partitions forward. Responds once this is committed: from
//! then on, earlier records are not readable and do not come back. Their files are deleted later, whole
//! segments at a time.

use crate::context::Context;
use crate::controller::Image;
use crate::handlers::change_wait_of;
use crate::handlers::error_codes::shard_error_code;
use crate::limits::CHANGE_WAIT_MAX;
use crate::shard::{Input, ShardError};
use crate::topics::is_internal;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsPartitionResult, DeleteRecordsTopic,
    DeleteRecordsTopicResult,
};
use laminarmq_kafka::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use laminarmq_replica::{Offset, TrimTo};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

/// Stands for the high watermark.
const EVERYTHING: i64 = -1;

type Pending = Result<oneshot::Receiver<Result<Offset, ShardError>>, ErrorCode>;

pub(super) async fn handle(
    context: &Context,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let until = Instant::now() + change_wait_of(request.timeout_ms, CHANGE_WAIT_MAX);
    let image = context.image();
    let mut topics = Vec::with_capacity(request.topics.len());
    for DeleteRecordsTopic { name, partitions } in request.topics {
        // Sends all requests before waiting for the first result.
        let mut asked = Vec::with_capacity(partitions.len());
        for wanted in &partitions {
            let answer = ask(context, &image, &name, wanted).await;
            asked.push((wanted.partition_index, answer));
        }
        let mut partitions = Vec::with_capacity(asked.len());
        for (partition_index, asked) in asked {
            let start = wait(asked, until).await;
            partitions.push(DeleteRecordsPartitionResult {
                partition_index,
                low_watermark: start.map_or(-1, |start| start.0.cast_signed()),
                error_code: start.err().unwrap_or(ErrorCode::NONE),
            });
        }
        topics.push(DeleteRecordsTopicResult { name, partitions });
    }
    DeleteRecordsResponse {
        topics,
        ..DeleteRecordsResponse::default()
    }
}

async fn ask(
    context: &Context,
    image: &Image,
    topic: &str,
    wanted: &DeleteRecordsPartition,
) -> Pending {
    if is_internal(topic) {
        return Err(ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    let unknown = ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
    let partition = image.partition(topic, wanted.partition_index);
    let group = partition.ok_or(unknown)?.group;
    let to = match wanted.offset {
        EVERYTHING => TrimTo::HighWatermark,
        offset => {
            let offset = u64::try_from(offset).map_err(|_| ErrorCode::OFFSET_OUT_OF_RANGE)?;
            TrimTo::Offset(Offset(offset))
        }
    };
    let route = context.router.route(group);
    let route = route.ok_or_else(|| shard_error_code(&context.elsewhere()))?;
    let (reply, answer) = oneshot::channel();
    let input = Input::Trim { group, to, reply };
    let sent = context.router.send(route.shard, input).await;
    sent.map_err(|error| shard_error_code(&error))?;
    Ok(answer)
}

async fn wait(asked: Pending, until: Instant) -> Result<Offset, ErrorCode> {
    match timeout_at(until, asked?).await {
        Ok(answer) => answer
            .unwrap_or(Err(ShardError::Closing))
            .map_err(|error| shard_error_code(&error)),
        Err(_) => Err(ErrorCode::REQUEST_TIMED_OUT),
    }
}
