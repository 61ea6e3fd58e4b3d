//! Appends batches at the leaders of their partitions: for the HTTP API, dead letters, redrives and the schema registry.

use crate::RequestContext;
use bytes::Bytes;
use laminarmq_broker_node::cluster::RelayError;
use laminarmq_broker_node::limits::api::RESPONSE_WAIT_MAX;
use laminarmq_kafka::messages::produce::{
    DuplicateJob, PartitionProduceData, PartitionProduceResponse, TopicProduceData,
};
use laminarmq_kafka::messages::{ProduceRequest, ProduceResponse};
use laminarmq_kafka::{ErrorCode, Uuid};
use std::time::Duration;
use tokio::time::timeout;

/// A queue does not take the jobs of this client for duplicates: they have the ids of the jobs that have failed.
pub(crate) const REDRIVE_CLIENT_ID: &str = "laminarmq-redrive";

const ACKS_ALL: i16 = -1;

/// A leader's rejection of a batch, or its report that the batch was not confirmed in time.
#[derive(Debug, thiserror::Error)]
#[error("{}", message.clone().unwrap_or_else(|| code.to_string()))]
pub struct Rejection {
    pub code: ErrorCode,
    pub message: Option<String>,
}

#[derive(Debug)]
pub(crate) enum AppendError {
    NoResponse(RelayError),
    Rejected(Rejection),
}

/// Batches for partitions of one topic that have the same leader.
#[derive(Debug)]
pub struct Append<Batches> {
    pub topic: Uuid,
    /// Pairs of a partition and its batch.
    pub batches: Batches,
    /// How long the leader waits for the commit.
    pub wait: Duration,
}

impl<Batches: IntoIterator<Item = (i32, Bytes)>> Append<Batches> {
    pub fn into_request(self) -> ProduceRequest {
        let partition_data = self
            .batches
            .into_iter()
            .map(|(index, batch)| PartitionProduceData {
                index,
                records: Some(batch),
            });
        ProduceRequest {
            acks: ACKS_ALL,
            timeout_ms: i32::try_from(self.wait.as_millis()).expect("some seconds"),
            topic_data: vec![TopicProduceData {
                topic_id: self.topic,
                partition_data: partition_data.collect(),
                ..Default::default()
            }],
            ..Default::default()
        }
    }
}

/// A batch that is committed.
#[derive(Debug, Clone)]
pub struct Stored {
    pub base_offset: i64,
    /// In the order of the batch.
    pub duplicates: Vec<DuplicateJob>,
}

/// Each partition of a response, with its result.
pub fn results(
    response: ProduceResponse,
) -> impl Iterator<Item = (i32, Result<Stored, Rejection>)> {
    let result = |partition: PartitionProduceResponse| match partition.error_code {
        ErrorCode::NONE => Ok(Stored {
            base_offset: partition.base_offset,
            duplicates: partition.duplicate_jobs,
        }),
        code => Err(Rejection {
            code,
            message: partition.error_message,
        }),
    };
    response
        .responses
        .into_iter()
        .flat_map(|topic| topic.partition_responses)
        .map(move |partition| (partition.index, result(partition)))
}

impl RequestContext<'_> {
    /// As [`Self::send`], for a request from [`Append::into_request`]. A single batch for this node is not encoded.
    pub async fn produce(
        self,
        leader: i32,
        request: &ProduceRequest,
    ) -> Result<ProduceResponse, RelayError> {
        if leader == self.node.node_id
            && let [topic] = request.topic_data.as_slice()
            && let [batch] = topic.partition_data.as_slice()
        {
            let serving =
                self.node
                    .handlers
                    .serve_batch(self, topic.topic_id, batch, request.timeout_ms);
            let served = timeout(RESPONSE_WAIT_MAX, serving).await;
            return served.unwrap_or(Err(RelayError::Unconfirmed));
        }
        self.send(leader, request).await
    }

    /// Makes one attempt, and succeeds once the batch is committed. After an error, it may be stored too.
    pub(crate) async fn append(
        self,
        leader: i32,
        append: Append<[(i32, Bytes); 1]>,
    ) -> Result<Stored, AppendError> {
        let response = self.produce(leader, &append.into_request()).await;
        let (_, result) = results(response.map_err(AppendError::NoResponse)?)
            .next()
            .ok_or(AppendError::NoResponse(RelayError::Unconfirmed))?;
        result.map_err(AppendError::Rejected)
    }
}
