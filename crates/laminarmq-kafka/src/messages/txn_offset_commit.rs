//! TxnOffsetCommit: commits offsets of a consumer group within a transaction.

use crate::ErrorCode;
use crate::schema::schema;

schema! {
    /// The offsets, which take effect when the transaction commits.
    TxnOffsetCommitRequest {
        /// The transactional id.
        transactional_id: String, in 0..;
        /// Id of the group.
        group_id: String, in 0..;
        /// Id of the producer.
        producer_id: i64, in 0..;
        /// Epoch of the producer.
        producer_epoch: i16, in 0..;
        /// The group's generation, or -1 if the client is not a member.
        generation_id: i32 = -1, in 3..;
        /// Id of the member, or empty if the client is not a member.
        member_id: String, in 3..;
        /// The member's `group.instance.id`, if it has one (static membership).
        group_instance_id: Option<String>, in 3.., nullable 3..;
        /// The topics.
        topics: Vec<TxnOffsetCommitRequestTopic>, in 0..;
    }

    /// Offsets of one topic.
    TxnOffsetCommitRequestTopic {
        /// Its name.
        name: String, in 0..;
        /// The partitions.
        partitions: Vec<TxnOffsetCommitRequestPartition>, in 0..;
    }

    /// The offset of one partition.
    TxnOffsetCommitRequestPartition {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// The committed offset: the next one to read.
        committed_offset: i64, in 0..;
        /// Leader epoch of the last record that was read, or -1.
        committed_leader_epoch: i32 = -1, ignorable 2..;
        /// Metadata that the client stores with the offset.
        committed_metadata: Option<String>, in 0.., nullable 0..;
    }

    /// The results.
    TxnOffsetCommitResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// The topics.
        topics: Vec<TxnOffsetCommitResponseTopic>, in 0..;
    }

    /// The results for one topic.
    TxnOffsetCommitResponseTopic {
        /// Its name.
        name: String, in 0..;
        /// The partitions.
        partitions: Vec<TxnOffsetCommitResponsePartition>, in 0..;
    }

    /// The result for one partition.
    TxnOffsetCommitResponsePartition {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
    }
}
