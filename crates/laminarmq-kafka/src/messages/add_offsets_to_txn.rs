//! AddOffsetsToTxn: adds the offsets of a consumer group to a transaction.

use crate::ErrorCode;
use crate::schema::schema;

schema! {
    /// The group for which a producer is going to commit offsets.
    AddOffsetsToTxnRequest {
        /// The transactional id.
        transactional_id: String, in 0..;
        /// Id of the producer.
        producer_id: i64, in 0..;
        /// Epoch of the producer.
        producer_epoch: i16, in 0..;
        /// Id of the group.
        group_id: String, in 0..;
    }

    /// The result.
    AddOffsetsToTxnResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
    }
}
