//! ShareFetch: acknowledges records, and acquires further ones for a member of a share group.

pub use super::share_acknowledge::{AcknowledgementBatch, LeaderIdAndEpoch, NodeEndpoint};
use crate::schema::schema;
use crate::{ErrorCode, Records, Uuid};

/// Acquire mode: the rest of the last batch may exceed `max_records`.
pub const BATCH_OPTIMIZED: i8 = 0;
/// Acquire mode: `max_records` is exact.
pub const RECORD_LIMIT: i8 = 1;

schema! {
    /// Acknowledges records, requests further ones, and waits for them if necessary.
    ShareFetchRequest {
        /// Id of the group.
        group_id: Option<String>, in 0.., nullable 0..;
        /// Id of the member.
        member_id: Option<String>, in 0.., nullable 0..;
        /// Number of the request within its session: 0 opens the session, and -1 closes it.
        share_session_epoch: i32, in 0..;
        /// Maximum time to wait for records, in milliseconds.
        max_wait_ms: i32, in 0..;
        /// Size of the response in bytes that is worth waiting for.
        min_bytes: i32, in 0..;
        /// Maximum size of the response in bytes. A first batch that is larger is still returned.
        max_bytes: i32 = i32::MAX, in 0..;
        /// Maximum number of records to acquire.
        max_records: i32, in 1..;
        /// Number of records that the client prefers to acknowledge together.
        batch_size: i32, in 1..;
        /// [`BATCH_OPTIMIZED`] or [`RECORD_LIMIT`].
        share_acquire_mode: i8, ignorable 2..;
        /// Whether some acknowledgements renew their locks. Such a request acquires nothing.
        is_renew_ack: bool, in 2..;
        /// Partitions to add to the session, and those with acknowledgements.
        topics: Vec<FetchTopic>, in 0..;
        /// Partitions to remove from the session.
        forgotten_topics_data: Vec<ForgottenTopic>, in 0..;
    }

    /// A topic of the request.
    FetchTopic {
        /// Id of the topic.
        topic_id: Uuid, in 0..;
        /// The partitions.
        partitions: Vec<FetchPartition>, in 0..;
    }

    /// A partition of the request.
    FetchPartition {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// Outcomes of records, by ascending offset.
        acknowledgement_batches: Vec<AcknowledgementBatch>, in 0..;
    }

    /// Partitions of one topic to remove from the session.
    ForgottenTopic {
        /// Id of the topic.
        topic_id: Uuid, in 0..;
        /// Their partition numbers.
        partitions: Vec<i32>, in 0..;
    }

    /// The acquired records, and the results of the acknowledgements.
    ShareFetchResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
        /// Duration of a lock in milliseconds.
        acquisition_lock_timeout_ms: i32, in 1..;
        /// The topics.
        responses: Vec<ShareFetchableTopicResponse>, in 0..;
        /// Addresses of the leaders that the partitions name.
        node_endpoints: Vec<NodeEndpoint>, in 0..;
    }

    /// The result for one topic.
    ShareFetchableTopicResponse {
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
        /// Error code of the acknowledgements; 0 if there is none.
        acknowledge_error_code: ErrorCode, in 0..;
        /// Their error message, or null.
        acknowledge_error_message: Option<String>, in 0.., nullable 0..;
        /// The leader, if the error says that it is another broker.
        current_leader: LeaderIdAndEpoch, in 0..;
        /// The batches. They may also have records that were not acquired.
        records: Records, in 0..;
        /// The offsets that are now locked for the member, ascending.
        acquired_records: Vec<AcquiredRecords>, in 0..;
    }

    /// Consecutive offsets with the same delivery count.
    AcquiredRecords {
        /// The first offset.
        first_offset: i64, in 0..;
        /// The last offset (inclusive).
        last_offset: i64, in 0..;
        /// Number of their deliveries, including this one.
        delivery_count: i16, in 0..;
    }
}
