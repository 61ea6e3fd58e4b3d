//! ListOffsets: looks up offsets by timestamp, or the earliest or latest offset.

use crate::ErrorCode;
use crate::schema::schema;

/// Special timestamp: the offset of the next record (log end offset, or high watermark for consumers).
pub const LATEST_TIMESTAMP: i64 = -1;
/// Special timestamp: the log start offset.
pub const EARLIEST_TIMESTAMP: i64 = -2;
/// Special timestamp: the record with the largest timestamp.
pub const MAX_TIMESTAMP: i64 = -3;
/// Special timestamp: the first offset that is stored on the broker, not in remote storage. From version 8.
pub const EARLIEST_LOCAL_TIMESTAMP: i64 = -4;
/// Special timestamp: the last offset in remote storage. From version 9.
pub const LATEST_TIERED_TIMESTAMP: i64 = -5;
/// Special timestamp: the first offset that is not copied to remote storage yet. From version 11.
pub const EARLIEST_PENDING_UPLOAD_TIMESTAMP: i64 = -6;

schema! {
    /// Requests an offset of each partition.
    ListOffsetsRequest {
        /// The sender's broker id, or -1 for a consumer.
        replica_id: i32, in 0..;
        /// Isolation level: 0 = up to the high watermark, 1 = up to the last stable offset.
        isolation_level: i8, in 2..;
        /// The topics.
        topics: Vec<ListOffsetsTopic>, in 0..;
        /// Time in milliseconds to wait for offsets in remote storage.
        timeout_ms: i32, ignorable 10..;
    }

    /// Lookups in one topic.
    ListOffsetsTopic {
        /// Its name.
        name: String, in 0..;
        /// The partitions.
        partitions: Vec<ListOffsetsPartition>, in 0..;
    }

    /// A lookup in one partition.
    ListOffsetsPartition {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// The leader epoch that the sender knows, or -1.
        current_leader_epoch: i32 = -1, ignorable 4..;
        /// The timestamp in milliseconds, or one of the constants of this module.
        timestamp: i64, in 0..;
    }

    /// The offsets.
    ListOffsetsResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, ignorable 2..;
        /// The topics.
        topics: Vec<ListOffsetsTopicResponse>, in 0..;
    }

    /// Offsets of one topic.
    ListOffsetsTopicResponse {
        /// Its name.
        name: String, in 0..;
        /// The partitions.
        partitions: Vec<ListOffsetsPartitionResponse>, in 0..;
    }

    /// The offset of one partition.
    ListOffsetsPartitionResponse {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// Timestamp of the found record in milliseconds, or -1.
        timestamp: i64 = -1, in 1..;
        /// The offset, or -1.
        offset: i64 = -1, in 1..;
        /// Leader epoch of the found record, or -1.
        leader_epoch: i32 = -1, in 4..;
    }
}
