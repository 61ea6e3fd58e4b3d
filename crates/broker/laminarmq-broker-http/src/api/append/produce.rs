//! The Produce request of an append.

use std::collections::BTreeMap;

use bytes::Bytes;
use laminarmq_control::queues::QueueError;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{ProduceRequest, ProduceResponse};
use laminarmq_metadata::TopicImage;
use laminarmq_types::ShardError;

use crate::api::gateway::{ByPartition, LeaderQuery};
use crate::api::problem::{Problem, Retry};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_broker_services::client::produce::{self, Rejection, Stored};

pub(super) struct Append {
    pub(super) batches: BTreeMap<i32, Bytes>,
    pub(super) retries: Retry,
}

impl LeaderQuery for Append {
    type Request = ProduceRequest;
    type Result = Stored;
    const VERSION: i16 = produce::VERSION;

    fn may_retry(&self, problem: &Problem) -> bool {
        problem.retry <= self.retries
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

    fn results(response: ProduceResponse) -> ByPartition<Stored> {
        produce::results(response)
            .map(|(partition, result)| (partition, result.map_err(problem)))
            .collect()
    }
}

fn problem(rejection: Rejection) -> Problem {
    let explained = |text: &str| Some(text.to_owned());
    let (code, message) = match (rejection.code, rejection.message) {
        // Kafka's protocol has one code for a node that does not lead, and for one that has stopped during the append.
        (_, Some(why)) if why == ShardError::Closing.to_string() => (
            ErrorCode::REQUEST_TIMED_OUT,
            explained("the leader has stopped; the records may still be stored"),
        ),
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
        (code, Some(why))
            if why == ShardError::RestoreInProgress.to_string()
                || why == ShardError::Mirror.to_string() =>
        {
            (code, Some(why))
        }
        (ErrorCode::POLICY_VIOLATION, Some(why)) => return QueueError::Full(why).into(),
        other => other,
    };
    Problem::kafka(code, message)
}
