//! Appends the jobs of a redrive, as the caller.

use crate::RequestContext;
use crate::client::produce::{Append, AppendError, REDRIVE_CLIENT_ID};
use crate::queues::leaders::{leader_of, may_retry};
use bytes::Bytes;
use laminarmq_broker_node::cluster::RelayError;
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
