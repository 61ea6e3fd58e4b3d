//! Errors of produce requests and trims.

use super::keys::MissingKeys;
use super::schema_ids::InvalidSchemaIds;
use super::timestamps::InvalidTimestamps;
use crate::schemas;
use laminarmq_kafka::batch::{BatchError, HEADERS_MAX};
use laminarmq_kafka::messages::produce::BatchIndexAndErrorMessage;
use laminarmq_replica::queues::IDS_MAX;
use laminarmq_types::ShardError;
use laminarmq_types::queues::delay::InvalidDelay;
use laminarmq_types::queues::ids::{ID_BATCH_BYTES_MAX, InvalidId};
use laminarmq_types::queues::partitioning::Misplaced;

/// Why a batch was rejected.
#[derive(Debug, thiserror::Error)]
pub enum ProduceError {
    #[error("there is no such topic or partition")]
    UnknownPartition,
    #[error("there is no topic with this id")]
    UnknownTopicId,
    #[error(
        "this node may have begun a second cluster, because its data directory was empty; see `laminarmq cluster health`"
    )]
    SecondCluster,
    #[error("the user lacks the right Write on the topic; see `laminarmq acl explain`")]
    Denied,
    #[error("invalid acks={0}: must be -1, 0 or 1")]
    RequiredAcks(i16),
    #[error("the user lacks the right Write on the transactional id; see `laminarmq acl explain`")]
    TransactionDenied,
    #[error("a batch of a transaction needs acks=all")]
    TransactionAcks,
    #[error("the request has no records for the partition")]
    NoRecords,
    #[error(
        "a record has {0} headers, more than the maximum of {HEADERS_MAX}; move their data into the value"
    )]
    TooManyHeaders(u32),
    #[error("the producer id {0} is reserved for the broker; use one that InitProducerId returns")]
    ReservedProducer(i64),
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error(transparent)]
    Keys(#[from] MissingKeys),
    #[error(transparent)]
    Timestamps(#[from] InvalidTimestamps),
    #[error(transparent)]
    SchemaIds(#[from] InvalidSchemaIds),
    #[error(transparent)]
    Jobs(#[from] InvalidJobs),
    #[error(transparent)]
    Misplaced(#[from] Misplaced),
    #[error(transparent)]
    Schemas(#[from] schemas::Unavailable),
    #[error(
        "request timed out before the batch was acknowledged by the replicas; it may still be committed"
    )]
    TimedOut,
    #[error(transparent)]
    Refused(#[from] ShardError),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidJob {
    #[error(transparent)]
    Delay(#[from] InvalidDelay),
    #[error(transparent)]
    Id(#[from] InvalidId),
    #[error(
        "a batch of several jobs with ids has at most {IDS_MAX} ids, and {ID_BATCH_BYTES_MAX} bytes before compression; send smaller batches"
    )]
    TooManyIds,
    #[error(
        "the job is too large for `queue work` and HTTP workers, which receive about 2.9 MiB before compression; send a smaller one, or, if all workers are Kafka share consumers, set max.message.bytes of the queue to at least {0}"
    )]
    TooLarge(usize),
}

/// The records that are no valid jobs, by their indexes. It has at least one.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}", .0[0].1)]
pub struct InvalidJobs(pub(crate) Vec<(i32, InvalidJob)>);

impl InvalidJobs {
    /// The records in the format of the response.
    pub fn records(&self) -> Vec<BatchIndexAndErrorMessage> {
        let record = |(index, why): &(i32, InvalidJob)| BatchIndexAndErrorMessage {
            batch_index: *index,
            batch_index_error_message: Some(why.to_string()),
        };
        self.0.iter().map(record).collect()
    }
}

/// Why a trim was rejected.
#[derive(Debug, thiserror::Error)]
pub enum TrimError {
    #[error(
        "the topic has cleanup.policy=compact; add `delete` to it, or use `laminarmq topic trim`"
    )]
    OnlyCompacted,
    #[error(transparent)]
    Rejected(#[from] ShardError),
}
