//! ShareGroupDescribe: the state of share groups, and of their members.

pub use super::consumer_group_describe::{Assignment, TopicPartitions};
use crate::ErrorCode;
use crate::schema::schema;

schema! {
    /// Requests a description of groups.
    ShareGroupDescribeRequest {
        /// The groups.
        group_ids: Vec<String>, in 0..;
        /// Whether to return the client's permissions on each group.
        include_authorized_operations: bool, in 0..;
    }

    /// The groups.
    ShareGroupDescribeResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// The groups.
        groups: Vec<DescribedGroup>, in 0..;
    }

    /// A group.
    DescribedGroup {
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
        /// Id of the group.
        group_id: String, in 0..;
        /// Name of its state.
        group_state: String, in 0..;
        /// Epoch of its members and subscriptions.
        group_epoch: i32, in 0..;
        /// The group epoch for which the assignment was computed.
        assignment_epoch: i32, in 0..;
        /// Name of its assignor.
        assignor_name: String, in 0..;
        /// Its members.
        members: Vec<Member>, in 0..;
        /// The client's permissions on the group as a bit field; `i32::MIN` if not requested.
        authorized_operations: i32 = i32::MIN, in 0..;
    }

    /// A member.
    Member {
        /// Id of the member.
        member_id: String, in 0..;
        /// Its rack, if it has one.
        rack_id: Option<String>, in 0.., nullable 0..;
        /// Epoch of the member.
        member_epoch: i32, in 0..;
        /// The client id of its requests.
        client_id: String, in 0..;
        /// Client address of its requests.
        client_host: String, in 0..;
        /// The topics that it is subscribed to.
        subscribed_topic_names: Vec<String>, in 0..;
        /// The partitions that it fetches from.
        assignment: Assignment, in 0..;
    }
}
