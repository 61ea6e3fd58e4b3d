//! Produce: appends record batches.

use bytes::Bytes;

use crate::schema::schema;
use crate::{ErrorCode, Uuid};

schema! {
    /// Batches for some partitions.
    ProduceRequest {
        /// The transactional id, if the batches belong to a transaction.
        transactional_id: Option<String>, in 3.., nullable 3..;
        /// Acknowledgements to wait for before the response: 0 = none (and no response is sent), 1 = the leader, -1
        /// = all in-sync replicas.
        acks: i16, in 0..;
        /// Timeout in milliseconds.
        timeout_ms: i32, in 0..;
        /// The topics.
        topic_data: Vec<TopicProduceData>, in 0..;
    }

    /// Batches for one topic.
    TopicProduceData {
        /// Its name.
        name: String, ignorable 0..=12;
        /// Its id.
        topic_id: Uuid, ignorable 13..;
        /// The partitions.
        partition_data: Vec<PartitionProduceData>, in 0..;
    }

    /// Batches for one partition.
    PartitionProduceData {
        /// Its number within the topic.
        index: i32, in 0..;
        /// The batches in their wire format.
        records: Option<Bytes>, in 0.., nullable 0..;
    }

    /// One result per batch.
    ProduceResponse {
        /// The topics.
        responses: Vec<TopicProduceResponse>, in 0..;
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, ignorable 1..;
        /// Addresses of the leaders named below.
        node_endpoints: Vec<NodeEndpoint>, ignorable 10.., tag 0;
    }

    /// The results for one topic.
    TopicProduceResponse {
        /// The topic's name.
        name: String, ignorable 0..=12;
        /// Its id.
        topic_id: Uuid, ignorable 13..;
        /// The partitions.
        partition_responses: Vec<PartitionProduceResponse>, in 0..;
    }

    /// The result for one partition.
    PartitionProduceResponse {
        /// Number of the partition within the topic.
        index: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// Offset of the batch's first record, or -1.
        base_offset: i64, in 0..;
        /// The log append time in milliseconds, or -1 if the producer's timestamps were kept.
        log_append_time_ms: i64 = -1, ignorable 2..;
        /// Log start offset, or -1.
        log_start_offset: i64 = -1, ignorable 5..;
        /// The records that caused the batch to be rejected.
        record_errors: Vec<BatchIndexAndErrorMessage>, ignorable 8..;
        /// The error message, or null.
        error_message: Option<String>, ignorable 8.., nullable 8..;
        /// The current leader.
        current_leader: LeaderIdAndEpoch, ignorable 10.., tag 0;
        /// The jobs that a queue has not stored, because of their ids. Only laminarmq has this field; other clients skip it.
        duplicate_jobs: Vec<DuplicateJob>, ignorable 9.., tag 10_000;
    }

    /// A job whose id an earlier one has.
    DuplicateJob {
        /// Index of its record within the batch, from 0.
        batch_index: i32, in 9..;
        /// Offset of the earlier job, or -1 if that is no longer known.
        original_offset: i64, in 9..;
        /// Whether that job was cancelled.
        is_cancelled: bool, in 9..;
        /// Whether it was purged.
        is_purged: bool, in 9..;
    }

    /// A record that caused its batch to be rejected.
    BatchIndexAndErrorMessage {
        /// Index of the record within the batch, from 0.
        batch_index: i32, in 8..;
        /// The error message, or null.
        batch_index_error_message: Option<String>, in 8.., nullable 8..;
    }

    /// A partition's leader.
    LeaderIdAndEpoch {
        /// Id of the broker, or -1.
        leader_id: i32 = -1, in 10..;
        /// Its epoch, or -1.
        leader_epoch: i32 = -1, in 10..;
    }

    /// A broker and its address.
    NodeEndpoint {
        /// Id of the broker.
        node_id: i32, in 10..;
        /// Host name or IP address.
        host: String, in 10..;
        /// Port.
        port: i32, in 10..;
        /// Its rack, if it has one.
        rack: Option<String>, in 10.., nullable 10..;
    }
}
