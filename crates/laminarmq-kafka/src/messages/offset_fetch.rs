//! OffsetFetch: returns committed offsets of consumer groups.

use crate::schema::schema;
use crate::{ErrorCode, Uuid};

schema! {
    /// Requests the offsets of one group, or of several from version 8.
    OffsetFetchRequest {
        /// Id of the group.
        group_id: String, in 0..=7;
        /// Its topics; null for all.
        topics: Option<Vec<OffsetFetchRequestTopic>> = Some(Vec::new()), in 0..=7, nullable 2..=7;
        /// The groups.
        groups: Vec<OffsetFetchRequestGroup>, in 8..;
        /// Whether to return an error while pending transactions may still change the offsets.
        require_stable: bool, in 7..;
    }

    /// The requested partitions of one topic.
    OffsetFetchRequestTopic {
        /// Its name.
        name: String, in 0..=7;
        /// Partition numbers.
        partition_indexes: Vec<i32>, in 0..=7;
    }

    /// The requested offsets of one group.
    OffsetFetchRequestGroup {
        /// Id of the group.
        group_id: String, in 8..;
        /// Id of the member, if the client is one.
        member_id: Option<String>, ignorable 9.., nullable 9..;
        /// Its epoch, or -1.
        member_epoch: i32 = -1, ignorable 9..;
        /// The topics; null for all.
        topics: Option<Vec<OffsetFetchRequestTopics>> = Some(Vec::new()), in 8.., nullable 8..;
    }

    /// The requested partitions of one topic of a group.
    OffsetFetchRequestTopics {
        /// Its name.
        name: String, ignorable 8..=9;
        /// Its id.
        topic_id: Uuid, ignorable 10..;
        /// Partition numbers.
        partition_indexes: Vec<i32>, in 8..;
    }

    /// The offsets.
    OffsetFetchResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, ignorable 3..;
        /// The group's topics.
        topics: Vec<OffsetFetchResponseTopic>, in 0..=7;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, ignorable 2..=7;
        /// The groups.
        groups: Vec<OffsetFetchResponseGroup>, in 8..;
    }

    /// Offsets of one topic.
    OffsetFetchResponseTopic {
        /// Its name.
        name: String, in 0..=7;
        /// The partitions.
        partitions: Vec<OffsetFetchResponsePartition>, in 0..=7;
    }

    /// The offset of one partition.
    OffsetFetchResponsePartition {
        /// Its number within the topic.
        partition_index: i32, in 0..=7;
        /// The committed offset: the next one to read, or -1 if there is none.
        committed_offset: i64, in 0..=7;
        /// Leader epoch of the last record that was read, or -1.
        committed_leader_epoch: i32 = -1, ignorable 5..=7;
        /// Metadata that the client stored with the offset.
        metadata: Option<String>, in 0..=7, nullable 0..=7;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..=7;
    }

    /// Offsets of one group.
    OffsetFetchResponseGroup {
        /// Id of the group.
        group_id: String, in 8..;
        /// The topics.
        topics: Vec<OffsetFetchResponseTopics>, in 8..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 8..;
    }

    /// Offsets of one topic of a group.
    OffsetFetchResponseTopics {
        /// Its name.
        name: String, ignorable 8..=9;
        /// Its id.
        topic_id: Uuid, ignorable 10..;
        /// The partitions.
        partitions: Vec<OffsetFetchResponsePartitions>, in 8..;
    }

    /// The offset of one partition of a group.
    OffsetFetchResponsePartitions {
        /// Its number within the topic.
        partition_index: i32, in 8..;
        /// The committed offset: the next one to read, or -1 if there is none.
        committed_offset: i64, in 8..;
        /// Leader epoch of the last record that was read, or -1.
        committed_leader_epoch: i32 = -1, ignorable 8..;
        /// Metadata that the client stored with the offset.
        metadata: Option<String>, in 8.., nullable 8..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 8..;
    }
}
