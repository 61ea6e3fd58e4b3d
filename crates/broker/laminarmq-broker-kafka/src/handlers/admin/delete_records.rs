//! DeleteRecords: moves the log start offset of partitions forward. Responds once this is committed: from
//! then on, earlier records are not readable and do not come back. Their files are deleted later, whole
//! segments at a time.

use crate::handlers::change_wait_of;
use crate::handlers::error_codes::{denied, shard_error_code, trim_code};
use laminarmq_broker_node::limits::CHANGE_WAIT_MAX;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::partitions::{Compacted, PartitionService, Trim};
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::delete_records::{
    DeleteRecordsPartitionResult, DeleteRecordsTopic, DeleteRecordsTopicResult, TRIM_CLIENT_ID,
};
use laminarmq_kafka::messages::{DeleteRecordsRequest, DeleteRecordsResponse};
use laminarmq_replica::{Offset, TrimTo};
use tokio::time::{Instant, timeout_at};

/// Stands for the high watermark.
const EVERYTHING: i64 = -1;

/// The audit log has the offsets of this many partitions of a topic.
const AUDITED_PARTITIONS_MAX: usize = 32;

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let image = context.node.image();
    let service = PartitionService::new(context, &image);
    let checked = request.topics.iter();
    let checked = Vec::from_iter(checked.map(|topic| check(context, service, topic)));
    let allowed = Vec::from_iter(checked.iter().flatten().flatten());
    service.prepare_trims(&allowed).await;

    let until = Instant::now() + change_wait_of(request.timeout_ms, CHANGE_WAIT_MAX);
    let mut topics = Vec::with_capacity(request.topics.len());
    for (topic, trims) in request.topics.iter().zip(checked) {
        // Sends all requests before waiting for the first result.
        let mut asked = Vec::with_capacity(trims.len());
        for trim in trims {
            asked.push(match trim {
                Ok(trim) => Ok(service.trim(trim).await),
                Err(code) => Err(code),
            });
        }
        let mut partitions = Vec::with_capacity(asked.len());
        for (wanted, asked) in topic.partitions.iter().zip(asked) {
            let result = async {
                asked?
                    .result()
                    .await
                    .map_err(|error| shard_error_code(&error))
            };
            let start = timeout_at(until, result).await;
            let start = start.unwrap_or(Err(ErrorCode::REQUEST_TIMED_OUT));
            partitions.push(DeleteRecordsPartitionResult {
                partition_index: wanted.partition_index,
                low_watermark: start.map_or(-1, |start| start.0.cast_signed()),
                error_code: start.err().unwrap_or(ErrorCode::NONE),
            });
        }
        let name = topic.name.clone();
        topics.push(DeleteRecordsTopicResult { name, partitions });
    }
    DeleteRecordsResponse {
        topics,
        ..DeleteRecordsResponse::default()
    }
}

/// Returns a result for each partition.
fn check<'a>(
    context: RequestContext<'_>,
    service: PartitionService<'_>,
    DeleteRecordsTopic { name, partitions }: &'a DeleteRecordsTopic,
) -> Vec<Result<Trim<'a>, ErrorCode>> {
    let compacted = match context.client_id {
        TRIM_CLIENT_ID => Compacted::Trim,
        _ => Compacted::Reject,
    };
    let offsets = partitions.iter().take(AUDITED_PARTITIONS_MAX);
    let offsets = offsets.map(|it| format!("{}:{}", it.partition_index, it.offset));
    let detail = format!("offsets={}", offsets.collect::<Vec<_>>().join(","));
    let permit = context.permit_for(op::DeleteRecords, Topic(&**name), &detail);
    let checked = partitions.iter().map(|wanted| {
        let to = match wanted.offset {
            EVERYTHING => Some(TrimTo::HighWatermark),
            offset => u64::try_from(offset).ok().map(Offset).map(TrimTo::Offset),
        };
        let permit = *permit.as_ref().map_err(denied)?;
        let trim = service.check_trim(permit, wanted.partition_index, to, compacted);
        trim.map_err(|error| trim_code(&error))
    });
    checked.collect()
}
