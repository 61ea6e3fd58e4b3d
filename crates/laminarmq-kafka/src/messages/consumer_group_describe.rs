//! ConsumerGroupDescribe: the state of groups with the consumer protocol (KIP-848), and of their members.

use crate::schema::schema;
use crate::{ErrorCode, Uuid};

schema! {
    /// Requests a description of groups.
    ConsumerGroupDescribeRequest {
        /// The groups.
        group_ids: Vec<String>, in 0..;
        /// Whether to return the client's permissions on each group.
        include_authorized_operations: bool, in 0..;
    }

    /// The groups.
    ConsumerGroupDescribeResponse {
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
        /// The group epoch for which the target assignment was computed.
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
        /// The member's `group.instance.id`, if it has one (static membership).
        instance_id: Option<String>, in 0.., nullable 0..;
        /// Its rack, if it has one.
        rack_id: Option<String>, in 0.., nullable 0..;
        /// Its epoch.
        member_epoch: i32, in 0..;
        /// The client id of its requests.
        client_id: String, in 0..;
        /// Client address of its requests.
        client_host: String, in 0..;
        /// The topics that it is subscribed to by name.
        subscribed_topic_names: Vec<String>, in 0..;
        /// Its regular expression for topics, if it has one.
        subscribed_topic_regex: Option<String>, in 0.., nullable 0..;
        /// The partitions that it has.
        assignment: Assignment, in 0..;
        /// The partitions that it is to have.
        target_assignment: Assignment, in 0..;
        /// Its protocol: 0 = classic, 1 = consumer, -1 = unknown.
        member_type: i8 = -1, ignorable 1..;
    }

    /// The partitions of a member.
    Assignment {
        /// By topic.
        topic_partitions: Vec<TopicPartitions>, in 0..;
    }

    /// Partitions of one topic.
    TopicPartitions {
        /// Id of the topic.
        topic_id: Uuid, in 0..;
        /// Name of the topic.
        topic_name: String, in 0..;
        /// Their partition numbers.
        partitions: Vec<i32>, in 0..;
    }
}
