//! UpdateFeatures: enables features in the whole cluster.

use crate::ErrorCode;
use crate::schema::schema;

schema! {
    /// The features and their new levels.
    UpdateFeaturesRequest {
        /// Timeout in milliseconds.
        timeout_ms: i32 = 60_000, in 0..;
        /// The features.
        feature_updates: Vec<FeatureUpdateKey>, in 0..;
        /// Only validate the request, without changing anything.
        validate_only: bool, in 1..;
    }

    /// The new level of one feature.
    FeatureUpdateKey {
        /// Its name.
        feature: String, in 0..;
        /// The new level.
        max_version_level: i16, in 0..;
        /// Whether the level may be lowered.
        allow_downgrade: bool, in 0..=0;
        /// 1 = only raise the level, 2 = lower it if no data is lost, 3 = lower it.
        upgrade_type: i8 = 1, in 1..;
    }

    /// The result.
    UpdateFeaturesResponse {
        /// Time in milliseconds for which the request was throttled because of a quota.
        throttle_time_ms: i32, in 0..;
        /// Error code of the whole request; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
        /// The features.
        results: Vec<UpdatableFeatureResult>, ignorable 0..=1;
    }

    /// The result for one feature.
    UpdatableFeatureResult {
        /// Its name.
        feature: String, in 0..;
        /// Error code; 0 if there is none.
        error_code: ErrorCode, in 0..;
        /// The error message, or null.
        error_message: Option<String>, in 0.., nullable 0..;
    }
}
