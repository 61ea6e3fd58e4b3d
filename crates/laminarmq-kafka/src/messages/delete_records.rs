//! DeleteRecords: deletes the oldest records of partitions.

use crate::ErrorCode;
use crate::schema::schema;

/// The client id with which `laminarmq topic trim` sends the request. With any other one, laminarmq rejects it for topics with
/// `cleanup.policy=compact`, as Kafka does. Unlike a new field, it is harmless for every other broker.
pub const TRIM_CLIENT_ID: &str = "laminarmq-trim-any-cleanup-policy";

schema! {
    /// The new log start offsets.
    DeleteRecordsRequest {
        /// The topics.
        topics: Vec<DeleteRecordsTopic>, in 0..;
        /// Timeout in milliseconds.
        timeout_ms: i32, in 0..;
    }

    /// New log start offsets of one topic.
    DeleteRecordsTopic {
        /// The topic's name.
        name: String, in 0..;
        /// The partitions.
        partitions: Vec<DeleteRecordsPartition>, in 0..;
    }

    /// New log start offset of one partition.
    DeleteRecordsPartition {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// The first offset to retain; -1 for the high watermark.
        offset: i64, in 0..;
    }

    /// The current log start offsets.
    DeleteRecordsResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, ignorable 0..;
        /// The topics.
        topics: Vec<DeleteRecordsTopicResult>, in 0..;
    }

    /// Current log start offsets of one topic.
    DeleteRecordsTopicResult {
        /// The topic's name.
        name: String, in 0..;
        /// The partitions.
        partitions: Vec<DeleteRecordsPartitionResult>, in 0..;
    }

    /// Current log start offset of one partition.
    DeleteRecordsPartitionResult {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// First offset that is available on every replica, or -1.
        low_watermark: i64, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
    }
}
