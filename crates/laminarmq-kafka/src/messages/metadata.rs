//! Metadata: the brokers of the cluster, its topics, and the leaders of their partitions.

use crate::schema::schema;
use crate::{ErrorCode, Uuid};

schema! {
    /// Requests information about the cluster and some or all topics.
    MetadataRequest {
        /// The requested topics. For all topics: null, or an empty list in version 0.
        topics: Option<Vec<MetadataRequestTopic>> = Some(Vec::new()), in 0.., nullable 1..;
        /// Whether missing topics may be created.
        allow_auto_topic_creation: bool = true, in 4..;
        /// Whether to return the client's permissions on the cluster.
        include_cluster_authorized_operations: bool, in 8..=10;
        /// Whether to return the client's permissions on each topic.
        include_topic_authorized_operations: bool, in 8..;
    }

    /// A requested topic, by name or (with a null name) by id.
    MetadataRequestTopic {
        /// The id, or zero.
        topic_id: Uuid, ignorable 10..;
        /// The name.
        name: Option<String> = Some(String::new()), in 0.., nullable 10..;
    }

    /// The cluster and the topics.
    MetadataResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, ignorable 3..;
        /// The brokers.
        brokers: Vec<MetadataResponseBroker>, in 0..;
        /// Id of the cluster.
        cluster_id: Option<String>, ignorable 2.., nullable 2..;
        /// Id of the broker that accepts administrative requests, or -1.
        controller_id: i32 = -1, ignorable 1..;
        /// The requested topics.
        topics: Vec<MetadataResponseTopic>, in 0..;
        /// The client's permissions on the cluster as a bit field; `i32::MIN` if not requested.
        cluster_authorized_operations: i32 = i32::MIN, in 8..=10;
        /// Error code of the whole request; 0 if there is none.
        error_code: ErrorCode, ignorable 13..;
    }

    /// A broker and its address.
    MetadataResponseBroker {
        /// Id of the broker.
        node_id: i32, in 0..;
        /// Host name or IP address.
        host: String, in 0..;
        /// Port.
        port: i32, in 0..;
        /// Its rack, if it has one.
        rack: Option<String>, ignorable 1.., nullable 1..;
    }

    /// A topic and its partitions.
    MetadataResponseTopic {
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The name; null if the request had an unknown id.
        name: Option<String> = Some(String::new()), in 0.., nullable 12..;
        /// The id, or zero.
        topic_id: Uuid, ignorable 10..;
        /// Whether the topic is internal.
        is_internal: bool, ignorable 1..;
        /// The partitions.
        partitions: Vec<MetadataResponsePartition>, in 0..;
        /// The client's permissions on the topic as a bit field; `i32::MIN` if not requested.
        topic_authorized_operations: i32 = i32::MIN, in 8..;
    }

    /// A partition, its leader and its replicas.
    MetadataResponsePartition {
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// Broker id of the leader, or -1.
        leader_id: i32, in 0..;
        /// The leader epoch, or -1.
        leader_epoch: i32 = -1, ignorable 7..;
        /// Broker ids of the replicas.
        replica_nodes: Vec<i32>, in 0..;
        /// Broker ids of the in-sync replicas (ISR).
        isr_nodes: Vec<i32>, in 0..;
        /// Broker ids of the offline replicas.
        offline_replicas: Vec<i32>, ignorable 5..;
    }
}
