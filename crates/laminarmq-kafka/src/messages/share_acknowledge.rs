//! ShareAcknowledge: reports the outcomes of records that a member of a share group has acquired.

use crate::schema::schema;
use crate::{ErrorCode, Uuid};

/// Type of an acknowledgement: the offset has no record.
pub const GAP: i8 = 0;
/// Type of an acknowledgement: the record is finished.
pub const ACCEPT: i8 = 1;
/// Type of an acknowledgement: the record is to be delivered again.
pub const RELEASE: i8 = 2;
/// Type of an acknowledgement: the record cannot be processed.
pub const REJECT: i8 = 3;
/// Type of an acknowledgement: the lock starts again.
pub const RENEW: i8 = 4;

schema! {
    /// Acknowledges records.
    ShareAcknowledgeRequest {
        /// Id of the group.
        group_id: Option<String>, in 0.., nullable 0..;
        /// Id of the member.
        member_id: Option<String>, in 0.., nullable 0..;
        /// Number of the request within its session: 0 opens the session, and -1 closes it.
        share_session_epoch: i32, in 0..;
        /// Whether some acknowledgements renew their locks.
        is_renew_ack: bool, in 2..;
        /// The topics.
        topics: Vec<AcknowledgeTopic>, in 0..;
    }

    /// A topic of the request.
    AcknowledgeTopic {
        /// Id of the topic.
        topic_id: Uuid, in 0..;
        /// The partitions.
        partitions: Vec<AcknowledgePartition>, in 0..;
    }

    /// A partition of the request.
    AcknowledgePartition {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// Outcomes of records, by ascending offset.
        acknowledgement_batches: Vec<AcknowledgementBatch>, in 0..;
    }

    /// Outcomes of consecutive offsets.
    AcknowledgementBatch {
        /// The first offset.
        first_offset: i64, in 0..;
        /// The last offset (inclusive).
        last_offset: i64, in 0..;
        /// One for all offsets, or one for each: 0 = gap, 1 = accept, 2 = release, 3 = reject, 4 = renew.
        acknowledge_types: Vec<i8>, in 0..;
    }

    /// The result for each partition.
    ShareAcknowledgeResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
        /// Duration of a lock in milliseconds.
        acquisition_lock_timeout_ms: i32, ignorable 2..;
        /// The topics.
        responses: Vec<ShareAcknowledgeTopicResponse>, in 0..;
        /// Addresses of the leaders that the partitions name.
        node_endpoints: Vec<NodeEndpoint>, in 0..;
    }

    /// The result for one topic.
    ShareAcknowledgeTopicResponse {
        /// Id of the topic.
        topic_id: Uuid, in 0..;
        /// The partitions.
        partitions: Vec<PartitionData>, in 0..;
    }

    /// The result for one partition.
    PartitionData {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
        /// The leader, if the error says that it is another broker.
        current_leader: LeaderIdAndEpoch, in 0..;
    }

    /// A partition's leader.
    LeaderIdAndEpoch {
        /// Id of the broker, or -1.
        leader_id: i32, in 0..;
        /// Epoch of the leader.
        leader_epoch: i32, in 0..;
    }

    /// A broker and its address.
    NodeEndpoint {
        /// Id of the broker.
        node_id: i32, in 0..;
        /// Host name or IP address.
        host: String, in 0..;
        /// Port.
        port: i32, in 0..;
        /// Its rack, if it has one.
        rack: Option<String>, in 0.., nullable 0..;
    }
}
