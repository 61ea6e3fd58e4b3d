//! Waits for the feature level that security needs.
//!
//! Only a new cluster is finalized here. Any other one could no longer return to its previous version, which is for the operator
//! to decide.

use crate::startup::blocking::blocking;
use crate::startup::{StartError, secured};
use laminarmq_broker_engine::controller::{LevelError, LevelRequest};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::Supervisor;
use laminarmq_broker_node::config::{BrokerConfig, Certificates};
use laminarmq_broker_node::disk::data_dir::{DataDir, FirstStart};
use laminarmq_broker_node::limits::{FEATURE_CHECK_EVERY, PROPOSE_RETRY_WAIT};
use laminarmq_broker_services::NodeContext;
use laminarmq_types::features::{Feature, FeatureLevel};
use std::sync::Arc;
use std::time::Duration;

const REMINDER_INTERVAL: Duration = FEATURE_CHECK_EVERY.saturating_mul(10);

const NOT_FINALIZED: &str = "security needs an upgrade that is not finalized, so that earlier versions can still use the data; \
    start without --secure and the other flags of security, run `laminarmq cluster finalize-upgrade` once all nodes have this \
    version, and then start with them again";

const ONLY_ON_REQUEST: &str = "security needs the latest feature level, and with --finalize-upgrade-delay none even a new cluster \
    does not finalize it; remove that setting for the first start, or start without --secure and the other flags of security, run \
    `laminarmq cluster finalize-upgrade`, and then start with them again";

pub(super) async fn prepare(
    tasks: &mut Supervisor,
    node: &Arc<NodeContext>,
    dir: &Arc<DataDir>,
) -> Result<(), StartError> {
    wait_for_level(node).await?;
    secured::prepare(tasks, node, dir).await
}

async fn wait_for_level(node: &NodeContext) -> Result<(), StartError> {
    let is_finalized = || node.image().level().has(Feature::Security);
    if !needs_level(&node.config) || is_finalized() {
        return Ok(());
    }
    let root = node.config.data_dir.clone();
    let is_first_start = blocking(move || Ok(FirstStart::is_marked(&root))).await?;
    let mut remind_at = node.env.monotonic() + FEATURE_CHECK_EVERY;
    loop {
        let level = node.image().level();
        if level.has(Feature::Security) {
            return Ok(());
        }
        if !is_first_start || level > FeatureLevel::FIRST {
            return Err(StartError::Security(NOT_FINALIZED.to_owned()));
        }
        if node.config.finalize_upgrade_delay.is_none() {
            return Err(StartError::Security(ONLY_ON_REQUEST.to_owned()));
        }
        match node.controller.finalize_level(request(node)).await {
            Ok(_) | Err(LevelError::Lower(_)) if is_finalized() => return Ok(()),
            Ok(_) | Err(LevelError::TooHigh { .. } | LevelError::Lower(_)) => {
                return Err(StartError::Security(NOT_FINALIZED.to_owned()));
            }
            Err(error) if node.env.monotonic() >= remind_at => {
                remind_at = node.env.monotonic() + REMINDER_INTERVAL;
                tracing::info!(%error, "a new secured cluster begins once all of its nodes run; waiting");
            }
            Err(_) => {}
        }
        if let Some(failure) = node.failure.get() {
            return Err(failure.into());
        }
        pause(PROPOSE_RETRY_WAIT).await;
    }
}

/// A single node with certificates of its own and without logins keeps nothing in the metadata.
fn needs_level(config: &BrokerConfig) -> bool {
    let is_managed = matches!(
        config.security.certificates,
        Some(Certificates::Managed { .. })
    );
    config.has_logins() || is_managed || (config.is_secured() && config.cluster.is_some())
}

/// After an interrupted first start, the controller no longer takes the cluster for new. It still is if it has no topics.
fn request(node: &NodeContext) -> LevelRequest {
    let image = node.image();
    if image.topics().all(|it| it.topic.name.starts_with("__")) {
        LevelRequest::Finalize(FeatureLevel::SUPPORTED)
    } else {
        LevelRequest::FinalizeIfNew(FeatureLevel::SUPPORTED)
    }
}
