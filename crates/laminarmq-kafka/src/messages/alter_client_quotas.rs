//! AlterClientQuotas: sets and removes quotas of users and clients.

pub use super::describe_client_quotas::EntityData;
use crate::schema::schema;
use crate::{ErrorCode, Float64};

schema! {
    /// Requests changes of quotas.
    AlterClientQuotasRequest {
        /// The changes, by entity.
        entries: Vec<EntryData>, in 0..;
        /// Whether to check the changes without making them.
        validate_only: bool, in 0..;
    }

    /// An entity and the changes of its quotas.
    EntryData {
        /// The components of the entity.
        entity: Vec<EntityData>, in 0..;
        /// The changes.
        ops: Vec<OpData>, in 0..;
    }

    /// A change of one quota.
    OpData {
        /// Name of the quota, such as `producer_byte_rate`.
        key: String, in 0..;
        /// The new value; ignored in a removal.
        value: Float64, in 0..;
        /// Whether to remove the quota.
        remove: bool, in 0..;
    }

    /// The results.
    AlterClientQuotasResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// The results, by entity.
        entries: Vec<EntryResult>, in 0..;
    }

    /// The result for one entity.
    EntryResult {
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
        /// The components of the entity.
        entity: Vec<EntityData>, in 0..;
    }
}
