//! Fetch: reads record batches, starting at given offsets.

use crate::schema::schema;
use crate::{ErrorCode, Records, Uuid};

schema! {
    /// Requests batches, and waits for them if necessary.
    FetchRequest {
        /// Id of the cluster that the sender expects.
        cluster_id: Option<String>, ignorable 12.., nullable 12.., tag 0;
        /// The sender's broker id, or -1 for a consumer.
        replica_id: i32 = -1, in 0..=14;
        /// The sender, if it is a broker.
        replica_state: ReplicaState, ignorable 15.., tag 1;
        /// Maximum time to wait for `min_bytes`, in milliseconds.
        max_wait_ms: i32, in 0..;
        /// Minimum size of the response in bytes; the broker waits until this much is available.
        min_bytes: i32, in 0..;
        /// Maximum size of the response in bytes. A first batch that is larger is still returned.
        max_bytes: i32 = i32::MAX, ignorable 3..;
        /// Isolation level: 0 = read uncommitted, 1 = read committed (without aborted and open transactions).
        isolation_level: i8, in 4..;
        /// Id of the fetch session, or 0.
        session_id: i32, ignorable 7..;
        /// Epoch of the fetch session, or -1 for a request without session.
        session_epoch: i32 = -1, ignorable 7..;
        /// The topics.
        topics: Vec<FetchTopic>, in 0..;
        /// Partitions to remove from the fetch session.
        forgotten_topics_data: Vec<ForgottenTopic>, in 7..;
        /// The sender's rack, or empty.
        rack_id: String, ignorable 11..;
    }

    /// A broker that fetches.
    ReplicaState {
        /// Id of the broker, or -1 for a consumer.
        replica_id: i32 = -1, in 15..;
        /// Epoch of the broker, or -1.
        replica_epoch: i64 = -1, in 15..;
    }

    /// The partitions of one topic to fetch.
    FetchTopic {
        /// Its name.
        topic: String, ignorable 0..=12;
        /// Its id.
        topic_id: Uuid, ignorable 13..;
        /// The partitions.
        partitions: Vec<FetchPartition>, in 0..;
    }

    /// A partition to fetch.
    FetchPartition {
        /// Its number within the topic.
        partition: i32, in 0..;
        /// The leader epoch that the sender knows, or -1.
        current_leader_epoch: i32 = -1, ignorable 9..;
        /// The offset to start at.
        fetch_offset: i64, in 0..;
        /// Leader epoch of the last record that the sender has, or -1.
        last_fetched_epoch: i32 = -1, in 12..;
        /// The sender's log start offset if it is a broker, otherwise -1.
        log_start_offset: i64 = -1, ignorable 5..;
        /// Maximum number of bytes from this partition.
        partition_max_bytes: i32, in 0..;
        /// Id of the sender's directory, if it is a broker.
        replica_directory_id: Uuid, ignorable 17.., tag 0;
        /// The high watermark that the sender knows, if it is a broker.
        high_watermark: i64 = i64::MAX, ignorable 18.., tag 1;
    }

    /// Partitions of one topic to remove from the fetch session.
    ForgottenTopic {
        /// Its name.
        topic: String, ignorable 7..=12;
        /// Its id.
        topic_id: Uuid, ignorable 13..;
        /// Their partition numbers.
        partitions: Vec<i32>, in 7..;
    }

    /// The batches.
    FetchResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, ignorable 1..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, ignorable 7..;
        /// Id of the fetch session, or 0.
        session_id: i32, in 7..;
        /// The topics.
        responses: Vec<FetchableTopicResponse>, in 0..;
        /// Addresses of the leaders that the partitions name.
        node_endpoints: Vec<NodeEndpoint>, ignorable 16.., tag 0;
    }

    /// A broker and its address.
    NodeEndpoint {
        /// Id of the broker.
        node_id: i32, in 16..;
        /// Host name or IP address.
        host: String, in 16..;
        /// Port.
        port: i32, in 16..;
        /// Its rack, if it has one.
        rack: Option<String>, in 16.., nullable 16..;
    }

    /// Batches of one topic.
    FetchableTopicResponse {
        /// Its name.
        topic: String, ignorable 0..=12;
        /// Its id.
        topic_id: Uuid, ignorable 13..;
        /// The partitions.
        partitions: Vec<PartitionData>, in 0..;
    }

    /// Batches of one partition.
    PartitionData {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// High watermark: the first offset that is not committed yet.
        high_watermark: i64, in 0..;
        /// Last stable offset: the first offset of an open transaction, or the high watermark; -1 if unknown.
        last_stable_offset: i64 = -1, ignorable 4..;
        /// Log start offset, or -1.
        log_start_offset: i64 = -1, ignorable 5..;
        /// The point at which the sender's log diverges from the leader's.
        diverging_epoch: EpochEndOffset, ignorable 12.., tag 0;
        /// The current leader.
        current_leader: LeaderIdAndEpoch, ignorable 12.., tag 1;
        /// Id of the snapshot to fetch instead.
        snapshot_id: SnapshotId, ignorable 12.., tag 2;
        /// Aborted transactions in the batches.
        aborted_transactions: Option<Vec<AbortedTransaction>>, ignorable 4.., nullable 4..;
        /// Id of the preferred read replica, or -1.
        preferred_read_replica: i32 = -1, in 11..;
        /// The batches, starting with the one that contains the requested offset.
        records: Records, in 0.., nullable 0..;
    }

    /// The end offset of a leader epoch.
    EpochEndOffset {
        /// The epoch, or -1.
        epoch: i32 = -1, in 12..;
        /// End offset of the epoch (exclusive), or -1.
        end_offset: i64 = -1, in 12..;
    }

    /// A partition's leader.
    LeaderIdAndEpoch {
        /// Id of the broker, or -1.
        leader_id: i32 = -1, in 12..;
        /// Its epoch, or -1.
        leader_epoch: i32 = -1, in 12..;
    }

    /// Id of a snapshot: the end of the log that it replaces.
    SnapshotId {
        /// End offset of the epoch (exclusive), or -1.
        end_offset: i64 = -1, in 0..;
        /// Epoch of its last record, or -1.
        epoch: i32 = -1, in 0..;
    }

    /// An aborted transaction.
    AbortedTransaction {
        /// Id of its producer.
        producer_id: i64, in 4..;
        /// Its first offset.
        first_offset: i64, in 4..;
    }
}
