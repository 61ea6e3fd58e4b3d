//! ConsumerGroupHeartbeat: joins a group with the consumer protocol (KIP-848), stays in it, and leaves it.

use crate::schema::{nullable_struct, schema};
use crate::{ErrorCode, Uuid};

schema! {
    /// The state of a member. A field that is null has not changed since its last heartbeat.
    ConsumerGroupHeartbeatRequest {
        /// Id of the group.
        group_id: String, in 0..;
        /// Id of the member. In version 0 it may be empty at first; the coordinator then chooses one.
        member_id: String, in 0..;
        /// Epoch of the member: 0 to join, -1 to leave, -2 for a static member that will return.
        member_epoch: i32, in 0..;
        /// The member's `group.instance.id`, if it has one (static membership).
        instance_id: Option<String>, in 0.., nullable 0..;
        /// Its rack.
        rack_id: Option<String>, in 0.., nullable 0..;
        /// Time in milliseconds within which it releases revoked partitions; -1 if it has not changed.
        rebalance_timeout_ms: i32 = -1, in 0..;
        /// The topics that it is subscribed to.
        subscribed_topic_names: Option<Vec<String>>, in 0.., nullable 0..;
        /// A regular expression for further topics; empty for none.
        subscribed_topic_regex: Option<String>, in 1.., nullable 1..;
        /// Name of the assignor that it prefers.
        server_assignor: Option<String>, in 0.., nullable 0..;
        /// The partitions that it owns.
        topic_partitions: Option<Vec<TopicPartitions>>, in 0.., nullable 0..;
    }

    /// Partitions of one topic.
    TopicPartitions {
        /// Id of the topic.
        topic_id: Uuid, in 0..;
        /// Their partition numbers.
        partitions: Vec<i32>, in 0..;
    }

    /// The epoch and the assignment of the member.
    ConsumerGroupHeartbeatResponse {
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
        /// The partitions that the member may own; null if they have not changed.
        assignment: Option<Assignment>, in 0.., nullable 0..;
    }

    /// The partitions of a member.
    Assignment {
        /// By topic.
        topic_partitions: Vec<TopicPartitions>, in 0..;
    }
}

nullable_struct!(Assignment);
