//! Turns dead letters into jobs again, and appends them as the caller.

use crate::RequestContext;
use crate::client::produce::{Append, AppendError};
use crate::queues::leaders::{leader_of, may_retry};
use bytes::Bytes;
use laminarmq_broker_node::cluster::RelayError;
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::QueueError;
use laminarmq_control::shares::LeaderError;
use laminarmq_core::metadata::TopicImage;
use laminarmq_core::queues::dead_letter::{HEADER_PREFIX, is_carried};
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord, Record};
use laminarmq_kafka::{ErrorCode, partitioner};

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
    let batch = batch(queue, letters, context.node.env.now_ms())?;
    let deadline = context.node.env.monotonic() + LEADER_WAIT_MAX;
    loop {
        let append = Append {
            topic: queue.topic.id,
            batches: [(partition, batch.clone())],
            wait: LEADER_WAIT_MAX,
        };
        let result = match leader_of(context.node, queue, partition) {
            Some(leader) => context.append(leader, append).await.map_err(queue_error),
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

fn queue_error(error: AppendError) -> QueueError {
    let rejection = match error {
        AppendError::NoResponse(RelayError::NotServed) => return LeaderError::NoLeader.into(),
        AppendError::NoResponse(_) => return LeaderError::Unconfirmed.into(),
        AppendError::Rejected(rejection) => rejection,
    };
    let reason = rejection.to_string();
    match rejection.code {
        ErrorCode::POLICY_VIOLATION => QueueError::Full(reason),
        ErrorCode::TOPIC_AUTHORIZATION_FAILED => QueueError::Denied(reason),
        ErrorCode::REQUEST_TIMED_OUT | ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND => {
            QueueError::Unconfirmed(reason)
        }
        code if code.retriable() => QueueError::Unavailable(reason),
        _ => QueueError::Invalid(reason),
    }
}
