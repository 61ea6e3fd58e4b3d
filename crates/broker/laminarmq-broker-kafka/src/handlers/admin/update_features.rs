//! UpdateFeatures: finalizes the feature level of the cluster.

use super::Refused;
use crate::handlers::change_wait_of;
use crate::handlers::error_codes::{change_code, denied};
use laminarmq_broker_engine::controller::{LevelError, LevelRequest};
use laminarmq_broker_node::limits::CHANGE_WAIT_MAX;
use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::security::access::{Cluster, Permit, op};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::update_features::{FeatureUpdateKey, UpdatableFeatureResult};
use laminarmq_kafka::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use laminarmq_types::features::{self, FeatureLevel};
use tokio::time::timeout;

/// The upgrade type that only raises a level.
const UPGRADE: i8 = 1;

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    let permit = match context.permit_for(
        op::Alter,
        Cluster,
        &format!("validate_only={}", request.validate_only),
    ) {
        Ok(permit) => permit,
        Err(error) => {
            return UpdateFeaturesResponse {
                error_code: denied(&error),
                error_message: Some(error.to_string()),
                ..UpdateFeaturesResponse::default()
            };
        }
    };
    let wait = change_wait_of(request.timeout_ms, CHANGE_WAIT_MAX);
    let mut results = Vec::new();
    for update in &request.feature_updates {
        let updating = timeout(
            wait,
            finalize(context, permit, update, request.validate_only),
        );
        let refused = updating.await.unwrap_or_else(|_| {
            let why = "timed out; the level may still be finalized".to_owned();
            Err((ErrorCode::REQUEST_TIMED_OUT, why))
        });
        let (error_code, error_message) = match refused {
            Ok(()) => (ErrorCode::NONE, None),
            Err((code, why)) => (code, Some(why)),
        };
        results.push(UpdatableFeatureResult {
            feature: update.feature.clone(),
            error_code,
            error_message,
        });
    }
    // Clients look at the error of the whole request first.
    let failed = results.iter().find(|result| !result.error_code.is_none());
    UpdateFeaturesResponse {
        error_code: failed.map_or(ErrorCode::NONE, |result| result.error_code),
        error_message: failed.and_then(|result| result.error_message.clone()),
        results,
        ..UpdateFeaturesResponse::default()
    }
}

async fn finalize(
    context: RequestContext<'_>,
    _: Permit<op::Alter, Cluster>,
    update: &FeatureUpdateKey,
    validate_only: bool,
) -> Result<(), Refused> {
    let invalid = |why: String| Err((ErrorCode::INVALID_UPDATE_VERSION, why));
    if update.feature != features::NAME {
        return invalid(format!(
            "unknown feature {:?}; the only one is {}",
            update.feature,
            features::NAME
        ));
    }
    if update.allow_downgrade || update.upgrade_type != UPGRADE {
        return invalid("the feature level cannot be lowered".to_owned());
    }
    let level = match u16::try_from(update.max_version_level) {
        Ok(level @ 1..) => FeatureLevel(level),
        _ => {
            return invalid(format!(
                "level {}; the first is 1",
                update.max_version_level
            ));
        }
    };
    let requested = if validate_only {
        LevelRequest::Validate(level)
    } else {
        LevelRequest::Finalize(level)
    };
    match context.node.controller.finalize_level(requested).await {
        Ok(_) => Ok(()),
        Err(LevelError::Refused(refusal)) => Err((change_code(&refusal), refusal.to_string())),
        Err(error) => Err((ErrorCode::FEATURE_UPDATE_FAILED, error.to_string())),
    }
}
