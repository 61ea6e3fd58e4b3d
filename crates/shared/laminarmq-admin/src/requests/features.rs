//! The feature level of the cluster.

use laminarmq_kafka::messages::update_features::FeatureUpdateKey;
use laminarmq_kafka::messages::{ApiVersionsRequest, ApiVersionsResponse, UpdateFeaturesRequest};

use super::topics::millis;
use crate::{Admin, CLIENT_ID, ClientError, Feature};

/// Name of the level in the protocol.
const LEVEL: &str = "laminarmq.level";

/// Feature levels, as a broker reports them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FeatureLevels {
    /// The level of the cluster.
    pub finalized: i16,
    /// The highest level that the broker supports.
    pub supported: i16,
}

impl Admin {
    /// Returns the feature levels. `None`: the broker has none.
    pub async fn feature_levels(&self) -> Result<Option<FeatureLevels>, ClientError> {
        let response = self.features().await?;
        let finalized = response.finalized_features.iter().find(|f| f.name == LEVEL);
        let supported = response.supported_features.iter().find(|f| f.name == LEVEL);
        Ok(finalized
            .zip(supported)
            .map(|(finalized, supported)| FeatureLevels {
                finalized: finalized.max_version_level,
                supported: supported.max_version,
            }))
    }

    /// Whether the cluster has finalized the level of this feature. Kafka has none of them.
    pub async fn has_feature(&self, feature: Feature) -> Result<bool, ClientError> {
        let levels = self.feature_levels().await?;
        Ok(levels.is_some_and(|levels| levels.finalized >= feature.level().0.cast_signed()))
    }

    /// Whether the end of a transaction can raise the epoch of its producer (KIP-890).
    pub async fn bumps_epochs(&self) -> Result<bool, ClientError> {
        let finalized = self.features().await?.finalized_features;
        Ok(finalized
            .iter()
            .any(|it| it.name == "transaction.version" && it.max_version_level >= 2))
    }

    async fn features(&self) -> Result<ApiVersionsResponse, ClientError> {
        let request = ApiVersionsRequest {
            client_software_name: String::from(CLIENT_ID),
            client_software_version: String::from(env!("CARGO_PKG_VERSION")),
        };
        self.ask(&request).await
    }

    /// Finalizes a feature level. With `dry_run` the broker only validates the request.
    pub async fn finalize_level(&self, level: i16, dry_run: bool) -> Result<(), ClientError> {
        let request = UpdateFeaturesRequest {
            timeout_ms: millis(self.options().request_timeout),
            feature_updates: vec![FeatureUpdateKey {
                feature: LEVEL.to_owned(),
                max_version_level: level,
                ..FeatureUpdateKey::default()
            }],
            validate_only: dry_run,
        };
        let response = self.ask(&request).await?;
        if response.error_code.is_none() {
            return Ok(());
        }
        let what = format!("cannot finalize feature level {level}");
        Err(ClientError::refused(
            what,
            response.error_code,
            response.error_message,
        ))
    }
}
