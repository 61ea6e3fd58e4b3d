//! AddPartitionsToTxn: adds partitions to a transaction. Later versions than these are for brokers.

use crate::ErrorCode;
use crate::schema::schema;

schema! {
    /// The partitions that a producer is going to write to.
    AddPartitionsToTxnRequest {
        /// The transactional id.
        v3_and_below_transactional_id: String, in 0..=3;
        /// Id of the producer.
        v3_and_below_producer_id: i64, in 0..=3;
        /// Epoch of the producer.
        v3_and_below_producer_epoch: i16, in 0..=3;
        /// The topics.
        v3_and_below_topics: Vec<AddPartitionsToTxnTopic>, in 0..=3;
    }

    /// Partitions of one topic.
    AddPartitionsToTxnTopic {
        /// Its name.
        name: String, in 0..;
        /// Their partition numbers.
        partitions: Vec<i32>, in 0..;
    }

    /// The results.
    AddPartitionsToTxnResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// The topics.
        results_by_topic_v3_and_below: Vec<AddPartitionsToTxnTopicResult>, in 0..=3;
    }

    /// The results for one topic.
    AddPartitionsToTxnTopicResult {
        /// Its name.
        name: String, in 0..;
        /// The partitions.
        results_by_partition: Vec<AddPartitionsToTxnPartitionResult>, in 0..;
    }

    /// The result for one partition.
    AddPartitionsToTxnPartitionResult {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// Error code; 0 if there is none.
        partition_error_code: ErrorCode, in 0..;
    }
}
