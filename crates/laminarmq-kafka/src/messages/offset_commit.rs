//! OffsetCommit: commits offsets of a consumer group.

use crate::schema::schema;
use crate::{ErrorCode, Uuid};

schema! {
    /// The offsets to commit.
    OffsetCommitRequest {
        /// Id of the group.
        group_id: String, in 0..;
        /// The group's generation, or -1 if the client is not a member.
        generation_id_or_member_epoch: i32 = -1, ignorable 1..;
        /// Id of the member, or empty if the client is not a member.
        member_id: String, ignorable 1..;
        /// The member's `group.instance.id`, if it has one (static membership).
        group_instance_id: Option<String>, in 7.., nullable 7..;
        /// Retention time of the offsets in milliseconds, or -1 for the broker's default.
        retention_time_ms: i64 = -1, ignorable 2..=4;
        /// The topics.
        topics: Vec<OffsetCommitRequestTopic>, in 0..;
    }

    /// Offsets of one topic.
    OffsetCommitRequestTopic {
        /// Its name.
        name: String, ignorable 0..=9;
        /// Its id.
        topic_id: Uuid, ignorable 10..;
        /// The partitions.
        partitions: Vec<OffsetCommitRequestPartition>, in 0..;
    }

    /// The offset of one partition.
    OffsetCommitRequestPartition {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// The committed offset: the next one to read.
        committed_offset: i64, in 0..;
        /// Leader epoch of the last record that was read, or -1.
        committed_leader_epoch: i32 = -1, ignorable 6..;
        /// Metadata that the client stores with the offset.
        committed_metadata: Option<String>, in 0.., nullable 0..;
    }

    /// The results.
    OffsetCommitResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, ignorable 3..;
        /// The topics.
        topics: Vec<OffsetCommitResponseTopic>, in 0..;
    }

    /// The results for one topic.
    OffsetCommitResponseTopic {
        /// Its name.
        name: String, ignorable 0..=9;
        /// Its id.
        topic_id: Uuid, ignorable 10..;
        /// The partitions.
        partitions: Vec<OffsetCommitResponsePartition>, in 0..;
    }

    /// The result for one partition.
    OffsetCommitResponsePartition {
        /// Number of the partition within the topic.
        partition_index: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
    }
}
