//! AlterShareGroupOffsets: sets the start offsets of a share group that has no members.

use crate::schema::schema;
use crate::{ErrorCode, Uuid};

schema! {
    /// The new start offsets.
    AlterShareGroupOffsetsRequest {
        /// Id of the group.
        group_id: String, in 0..;
        /// The topics.
        topics: Vec<AlterShareGroupOffsetsRequestTopic>, in 0..;
    }

    /// A topic of the request.
    AlterShareGroupOffsetsRequestTopic {
        /// Name of the topic.
        topic_name: String, in 0..;
        /// The partitions.
        partitions: Vec<AlterShareGroupOffsetsRequestPartition>, in 0..;
    }

    /// A partition of the request.
    AlterShareGroupOffsetsRequestPartition {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// The first offset that the group has not finished.
        start_offset: i64, in 0..;
    }

    /// The result for each partition.
    AlterShareGroupOffsetsResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
        /// The topics.
        responses: Vec<AlterShareGroupOffsetsResponseTopic>, in 0..;
    }

    /// The result for one topic.
    AlterShareGroupOffsetsResponseTopic {
        /// Name of the topic.
        topic_name: String, in 0..;
        /// Id of the topic.
        topic_id: Uuid, in 0..;
        /// The partitions.
        partitions: Vec<AlterShareGroupOffsetsResponsePartition>, in 0..;
    }

    /// The result for one partition.
    AlterShareGroupOffsetsResponsePartition {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
    }
}
