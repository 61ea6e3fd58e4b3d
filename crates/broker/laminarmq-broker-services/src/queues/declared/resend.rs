//! Appends the jobs of a redrive, as the caller.

use crate::RequestContext;
use crate::client::produce::{Append, AppendError, REDRIVE_CLIENT_ID};
use bytes::Bytes;
use laminarmq_broker_node::cluster::{Attempts, Effect, RelayError, Retry, Retryable};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::QueueError;
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_kafka::ErrorCode;
use laminarmq_metadata::TopicImage;

/// Succeeds once all are committed. [`QueueError::Invalid`]: the queue rejects this batch.
pub(super) async fn resend(
    context: RequestContext<'_>,
    queue: &TopicImage,
    partition: i32,
    batch: Bytes,
) -> Result<(), QueueError> {
    let context = context.with_client_id(Some(REDRIVE_CLIENT_ID));
    let batch = &batch;
    let attempt = move || async move {
        let Some(leader) = context.node.leader_of(queue, partition) else {
            return Err(QueueError::from(LeaderError::NoLeader));
        };
        let append = Append {
            topic: queue.topic.id,
            batches: [(partition, batch.clone())],
            wait: LEADER_WAIT_MAX,
        };
        context
            .append(leader, append)
            .await
            .map(drop)
            .map_err(queue_error)
    };
    let deadline = context.node.deadline(LEADER_WAIT_MAX);
    Attempts::new(Effect::Cumulative)
        .run(deadline, attempt)
        .await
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
        code if code.retry() == Retry::IfIdempotent => QueueError::Unconfirmed(reason),
        code if code.retriable() => QueueError::Unavailable(reason),
        _ => QueueError::Invalid(reason),
    }
}
