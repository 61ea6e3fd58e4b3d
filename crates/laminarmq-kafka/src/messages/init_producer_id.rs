//! InitProducerId: the producer id of an idempotent or transactional producer.

use crate::ErrorCode;
use crate::schema::schema;

schema! {
    /// Requests a producer id, or a new epoch of one.
    InitProducerIdRequest {
        /// The transactional id, or null if the producer is only idempotent.
        transactional_id: Option<String>, in 0.., nullable 0..;
        /// Timeout after which an open transaction is aborted, in milliseconds.
        transaction_timeout_ms: i32, in 0..;
        /// Its current producer id, or -1.
        producer_id: i64 = -1, in 3..;
        /// Its epoch, or -1.
        producer_epoch: i16 = -1, in 3..;
    }

    /// The producer id.
    InitProducerIdResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, ignorable 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The id, or -1.
        producer_id: i64 = -1, in 0..;
        /// Its epoch.
        producer_epoch: i16, in 0..;
    }
}
