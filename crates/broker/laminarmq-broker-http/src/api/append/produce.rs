//! The Produce request of an append.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use laminarmq_control::queues::QueueError;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{ProduceRequest, ProduceResponse};
use laminarmq_metadata::TopicImage;

use crate::api::gateway::{ByPartition, LeaderQuery};
use crate::api::problem::Problem;
use laminarmq_broker_node::cluster::{Effect, RelayError};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::client::produce::{self, Rejection, Stored};

pub(super) struct Append {
    pub(super) batches: BTreeMap<i32, Bytes>,
    pub(super) effect: Effect,
    /// The topic is a mirror, or is being restored. Kafka's protocol has one code for that and for a full queue.
    pub(super) is_read_only: bool,
}

impl LeaderQuery for Append {
    type Request = ProduceRequest;
    type Result = Stored;

    fn effect(&self) -> Effect {
        self.effect
    }

    fn request(&self, topic: &TopicImage, partitions: &[i32]) -> ProduceRequest {
        let batch = |partition: &i32| (*partition, self.batches[partition].clone());
        let append = produce::Append {
            topic: topic.topic.id,
            batches: partitions.iter().map(batch),
            wait: LEADER_WAIT_MAX,
        };
        append.into_request()
    }

    fn send<'a>(
        context: RequestContext<'a>,
        node: i32,
        request: &'a ProduceRequest,
    ) -> BoxFuture<'a, Result<ProduceResponse, RelayError>> {
        Box::pin(context.produce(node, request))
    }

    fn results(&self, response: ProduceResponse) -> ByPartition<Stored> {
        let explain = |rejection| problem(rejection, self.is_read_only);
        produce::results(response)
            .map(|(partition, result)| (partition, result.map_err(explain)))
            .collect()
    }
}

/// A leader that stops returns `REQUEST_TIMED_OUT` for each batch that it may have appended, so `NOT_LEADER_OR_FOLLOWER` is safe to retry.
fn problem(rejection: Rejection, is_read_only: bool) -> Problem {
    let explained = |text: &str| Some(text.to_owned());
    let (code, message) = match (rejection.code, rejection.message) {
        (code @ ErrorCode::INVALID_PRODUCER_EPOCH, _) => (
            code,
            explained(
                "a higher sequence of this producer is stored; continue with a higher one, or with another name",
            ),
        ),
        (code @ ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, _) => (
            code,
            explained("this sequence is stored with other records; continue with a higher one"),
        ),
        (ErrorCode::POLICY_VIOLATION, Some(why)) if !is_read_only => {
            return QueueError::Full(why).into();
        }
        other => other,
    };
    Problem::kafka(code, message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use laminarmq_broker_node::cluster::Retry;

    fn problem_of(code: ErrorCode, is_read_only: bool) -> Problem {
        let message = Some("any text".to_owned());
        problem(Rejection { code, message }, is_read_only)
    }

    #[test]
    fn code_decides_whether_records_may_be_stored() {
        let retry = |code| problem_of(code, false).retry;
        assert_eq!(retry(ErrorCode::NOT_LEADER_OR_FOLLOWER), Retry::Always);
        assert_eq!(retry(ErrorCode::REQUEST_TIMED_OUT), Retry::IfIdempotent);
    }

    #[test]
    fn read_only_topic_is_no_full_queue() {
        let status = |is_read_only| problem_of(ErrorCode::POLICY_VIOLATION, is_read_only).status();
        assert_eq!(status(false).as_u16(), 507);
        assert_eq!(status(true).as_u16(), 422);
    }
}
