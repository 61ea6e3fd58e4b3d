//! The Produce request of an append.

use std::collections::BTreeMap;

use bytes::Bytes;
use laminarmq_control::queues::QueueError;
use laminarmq_core::metadata::TopicImage;
use laminarmq_core::shard::ShardError;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::produce::{
    PartitionProduceData, PartitionProduceResponse, TopicProduceData,
};
use laminarmq_kafka::messages::{ProduceRequest, ProduceResponse};

use crate::http::api::gateway::{ByPartition, LeaderQuery, timeout_ms};
use crate::http::api::problem::{Problem, Retry};

pub(super) struct Append {
    pub(super) batches: BTreeMap<i32, Bytes>,
    pub(super) retries: Retry,
}

impl LeaderQuery for Append {
    type Request = ProduceRequest;
    type Result = i64;
    const VERSION: i16 = 13;

    fn retries(&self) -> Retry {
        self.retries
    }

    fn request(&self, topic: &TopicImage, partitions: &[i32]) -> ProduceRequest {
        let partition_data = partitions
            .iter()
            .map(|partition| PartitionProduceData {
                index: *partition,
                records: Some(self.batches[partition].clone()),
            })
            .collect();
        let topic_data = vec![TopicProduceData {
            topic_id: topic.topic.id,
            partition_data,
            ..Default::default()
        }];
        ProduceRequest {
            acks: -1,
            timeout_ms: timeout_ms(),
            topic_data,
            ..Default::default()
        }
    }

    fn results(response: ProduceResponse) -> ByPartition<i64> {
        response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partition_responses)
            .map(|partition| (partition.index, base_offset(partition)))
            .collect()
    }
}

fn base_offset(response: PartitionProduceResponse) -> Result<i64, Problem> {
    let explained = |text: &str| Some(text.to_owned());
    let (code, message) = match (response.error_code, response.error_message) {
        (ErrorCode::NONE, _) => return Ok(response.base_offset),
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
        (code, Some(why)) if why == ShardError::RestoreInProgress.to_string() => (code, Some(why)),
        (ErrorCode::POLICY_VIOLATION, Some(why)) => return Err(QueueError::Full(why).into()),
        other => other,
    };
    Err(Problem::kafka(code, message))
}
