//! DescribeShareGroupOffsets: the start offsets and the lag of share groups.

use crate::schema::schema;
use crate::{ErrorCode, Uuid};

schema! {
    /// Requests the offsets of groups.
    DescribeShareGroupOffsetsRequest {
        /// The groups.
        groups: Vec<DescribeShareGroupOffsetsRequestGroup>, in 0..;
    }

    /// A group.
    DescribeShareGroupOffsetsRequestGroup {
        /// Id of the group.
        group_id: String, in 0..;
        /// The topics; null for all that the group has offsets for.
        topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic>>, in 0.., nullable 0..;
    }

    /// A topic of the request.
    DescribeShareGroupOffsetsRequestTopic {
        /// Name of the topic.
        topic_name: String, in 0..;
        /// Their partition numbers.
        partitions: Vec<i32>, in 0..;
    }

    /// The offsets.
    DescribeShareGroupOffsetsResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// The groups.
        groups: Vec<DescribeShareGroupOffsetsResponseGroup>, in 0..;
    }

    /// The result for one group.
    DescribeShareGroupOffsetsResponseGroup {
        /// Id of the group.
        group_id: String, in 0..;
        /// The topics.
        topics: Vec<DescribeShareGroupOffsetsResponseTopic>, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
    }

    /// The result for one topic.
    DescribeShareGroupOffsetsResponseTopic {
        /// Name of the topic.
        topic_name: String, in 0..;
        /// Id of the topic.
        topic_id: Uuid, in 0..;
        /// The partitions.
        partitions: Vec<DescribeShareGroupOffsetsResponsePartition>, in 0..;
    }

    /// The result for one partition.
    DescribeShareGroupOffsetsResponsePartition {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// The first offset that the group has not finished, or -1.
        start_offset: i64, in 0..;
        /// Epoch of the leader.
        leader_epoch: i32, in 0..;
        /// Number of unfinished records, or -1.
        lag: i64 = -1, ignorable 1..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
    }
}
