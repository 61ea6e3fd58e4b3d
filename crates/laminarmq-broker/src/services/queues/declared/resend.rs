//! Turns dead letters into jobs again, and appends them as the caller.

use crate::cluster::RelayError;
use crate::limits::api::LEADER_WAIT_MAX;
use crate::services::RequestContext;
use crate::services::queues::leaders::{leader_of, may_retry};
use bytes::Bytes;
use laminarmq_control::queues::QueueError;
use laminarmq_control::shares::LeaderError;
use laminarmq_core::metadata::TopicImage;
use laminarmq_core::queues::dead_letter::{HEADER_PREFIX, is_carried};
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord, Record};
use laminarmq_kafka::messages::ProduceRequest;
use laminarmq_kafka::messages::produce::{PartitionProduceData, TopicProduceData};
use laminarmq_kafka::{ErrorCode, partitioner};

/// The first with topic ids.
const PRODUCE_VERSION: i16 = 13;

/// The partition to which a letter returns: the one that it came from, whatever partitioner its producer has. `None`: it has
/// failed in another topic or group.
pub(super) fn home_partition(queue: &TopicImage, letter: &Record) -> Option<i32> {
    let origin = |field: &str| {
        let header = letter.headers.iter().rfind(|header| {
            header.key.strip_prefix(HEADER_PREFIX.as_bytes()) == Some(field.as_bytes())
        })?;
        str::from_utf8(header.value.as_deref()?).ok()
    };
    let topic = &queue.topic;
    if [origin("topic"), origin("group")]
        .into_iter()
        .flatten()
        .any(|name| name != topic.name)
    {
        return None;
    }
    let by_key = || {
        let index = letter
            .key
            .as_ref()
            .map_or(0, |key| partitioner::by_key(key, topic.partitions.len()));
        i32::try_from(index).expect("a partition")
    };
    let named = origin("partition").and_then(|text| text.parse().ok());
    Some(
        named
            .filter(|number| topic.partition(*number).is_some())
            .unwrap_or_else(by_key),
    )
}

/// Succeeds once all are committed. [`QueueError::Invalid`]: the queue rejects this batch.
pub(super) async fn resend(
    context: RequestContext<'_>,
    queue: &TopicImage,
    partition: i32,
    letters: &[&Record],
) -> Result<(), QueueError> {
    let records = Some(batch(queue, letters, context.node.env.now_ms())?);
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: i32::try_from(LEADER_WAIT_MAX.as_millis()).expect("some seconds"),
        topic_data: vec![TopicProduceData {
            topic_id: queue.topic.id,
            partition_data: vec![PartitionProduceData {
                index: partition,
                records,
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let deadline = context.node.env.monotonic() + LEADER_WAIT_MAX;
    loop {
        let result = match leader_of(context.node, queue, partition) {
            Some(leader) => produce(context, leader, &request).await,
            None => Err(LeaderError::NoLeader.into()),
        };
        if !matches!(result, Err(QueueError::Unavailable(_)))
            || !may_retry(context.node, deadline).await
        {
            return result;
        }
    }
}

fn batch(queue: &TopicImage, letters: &[&Record], now_ms: i64) -> Result<Bytes, QueueError> {
    let mut batch = BatchBuilder::new(Compression::None);
    for letter in letters {
        let carried = letter.headers.iter().filter(|header| is_carried(header));
        let carried =
            Vec::from_iter(carried.map(|header| (header.key_text(), header.value.as_deref())));
        let job = NewRecord {
            timestamp: now_ms,
            key: letter.key.as_deref(),
            value: letter.value.as_deref(),
            headers: &Vec::from_iter(carried.iter().map(|(key, value)| (key.as_ref(), *value))),
        };
        batch
            .push(&job)
            .map_err(|error| QueueError::Invalid(error.to_string()))?;
    }
    // Its producer may have compressed it too.
    if letters.len() == 1 && batch.estimated_size() > queue.settings.max_message_bytes as usize {
        batch.set_codec(Compression::Zstd);
    }
    Ok(batch.build())
}

async fn produce(
    context: RequestContext<'_>,
    leader: i32,
    request: &ProduceRequest,
) -> Result<(), QueueError> {
    let response = context
        .ask(leader, PRODUCE_VERSION, request)
        .await
        .map_err(|error| match error {
            RelayError::NotServed => LeaderError::NoLeader,
            _ => LeaderError::Unconfirmed,
        })?;
    let mut results = response
        .responses
        .into_iter()
        .flat_map(|topic| topic.partition_responses);
    let result = results.next().ok_or(LeaderError::Unconfirmed)?;
    let reason = result
        .error_message
        .unwrap_or_else(|| result.error_code.to_string());
    match result.error_code {
        ErrorCode::NONE => Ok(()),
        ErrorCode::POLICY_VIOLATION => Err(QueueError::Full(reason)),
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => Err(QueueError::Denied(reason)),
        ErrorCode::REQUEST_TIMED_OUT | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND => {
            Err(QueueError::Unconfirmed(reason))
        }
        code if code.retriable() => Err(QueueError::Unavailable(reason)),
        _ => Err(QueueError::Invalid(reason)),
    }
}
