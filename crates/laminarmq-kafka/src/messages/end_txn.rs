//! EndTxn: commits or aborts a transaction.

use crate::ErrorCode;
use crate::schema::schema;

schema! {
    /// The end of the open transaction of a producer.
    EndTxnRequest {
        /// The transactional id.
        transactional_id: String, in 0..;
        /// Id of the producer.
        producer_id: i64, in 0..;
        /// Epoch of the producer.
        producer_epoch: i16, in 0..;
        /// True to commit, false to abort.
        committed: bool, in 0..;
    }

    /// The result.
    EndTxnResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The producer id for the next transaction, or -1.
        producer_id: i64 = -1, ignorable 5..;
        /// Its epoch, or -1.
        producer_epoch: i16 = -1, ignorable 5..;
    }
}
