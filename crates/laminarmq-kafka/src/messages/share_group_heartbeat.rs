//! ShareGroupHeartbeat: joins a share group (KIP-932), stays in it, and leaves it.

pub use super::consumer_group_heartbeat::{Assignment, TopicPartitions};
use crate::ErrorCode;
use crate::schema::schema;

schema! {
    /// The state of a member. A field that is null has not changed since its last heartbeat.
    ShareGroupHeartbeatRequest {
        /// Id of the group.
        group_id: String, in 0..;
        /// Id of the member.
        member_id: String, in 0..;
        /// Epoch of the member: 0 to join, -1 to leave.
        member_epoch: i32, in 0..;
        /// Its rack, if it has one.
        rack_id: Option<String>, in 0.., nullable 0..;
        /// The topics that it is subscribed to.
        subscribed_topic_names: Option<Vec<String>>, in 0.., nullable 0..;
    }

    /// The epoch and the assignment of the member.
    ShareGroupHeartbeatResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
        /// Id of the member.
        member_id: Option<String>, in 0.., nullable 0..;
        /// Epoch of the member.
        member_epoch: i32, in 0..;
        /// Time in milliseconds until the next heartbeat.
        heartbeat_interval_ms: i32, in 0..;
        /// The partitions to fetch from; null if they have not changed.
        assignment: Option<Assignment>, in 0.., nullable 0..;
    }
}
