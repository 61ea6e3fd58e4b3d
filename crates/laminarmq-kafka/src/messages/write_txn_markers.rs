//! WriteTxnMarkers: ends transactions in single partitions. Administrators abort transactions with it.

use crate::ErrorCode;
use crate::schema::schema;

schema! {
    /// The markers to write.
    WriteTxnMarkersRequest {
        /// One per transaction.
        markers: Vec<WritableTxnMarker>, in 0..;
    }

    /// The marker of one transaction.
    WritableTxnMarker {
        /// Id of the producer.
        producer_id: i64, in 0..;
        /// Epoch of the producer.
        producer_epoch: i16, in 0..;
        /// True to commit, false to abort.
        transaction_result: bool, in 0..;
        /// The topics.
        topics: Vec<WritableTxnMarkerTopic>, in 0..;
        /// Epoch of the transaction's coordinator.
        coordinator_epoch: i32, in 0..;
        /// The `transaction.version` of the transaction.
        transaction_version: i8, ignorable 2..;
    }

    /// Partitions of one topic.
    WritableTxnMarkerTopic {
        /// Its name.
        name: String, in 0..;
        /// Their partition numbers.
        partition_indexes: Vec<i32>, in 0..;
    }

    /// The results.
    WriteTxnMarkersResponse {
        /// One per transaction.
        markers: Vec<WritableTxnMarkerResult>, in 0..;
    }

    /// The results for one transaction.
    WritableTxnMarkerResult {
        /// Id of the producer.
        producer_id: i64, in 0..;
        /// The topics.
        topics: Vec<WritableTxnMarkerTopicResult>, in 0..;
    }

    /// The results for one topic.
    WritableTxnMarkerTopicResult {
        /// Its name.
        name: String, in 0..;
        /// The partitions.
        partitions: Vec<WritableTxnMarkerPartitionResult>, in 0..;
    }

    /// The result for one partition.
    WritableTxnMarkerPartitionResult {
        /// Its number within the topic.
        partition_index: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
    }
}
