//! DeleteShareGroupOffsets: makes a share group that has no members forget topics.

use crate::schema::schema;
use crate::{ErrorCode, Uuid};

schema! {
    /// The topics to forget.
    DeleteShareGroupOffsetsRequest {
        /// Id of the group.
        group_id: String, in 0..;
        /// The topics.
        topics: Vec<DeleteShareGroupOffsetsRequestTopic>, in 0..;
    }

    /// A topic of the request.
    DeleteShareGroupOffsetsRequestTopic {
        /// Name of the topic.
        topic_name: String, in 0..;
    }

    /// The result for each topic.
    DeleteShareGroupOffsetsResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
        /// The topics.
        responses: Vec<DeleteShareGroupOffsetsResponseTopic>, in 0..;
    }

    /// The result for one topic.
    DeleteShareGroupOffsetsResponseTopic {
        /// Name of the topic.
        topic_name: String, in 0..;
        /// Id of the topic.
        topic_id: Uuid, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
    }
}
