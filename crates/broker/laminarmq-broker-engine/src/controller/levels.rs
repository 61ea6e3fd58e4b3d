//! Finalizes feature levels.

use super::level_request::{LevelError, LevelRequest};
use super::service::Controller;
use laminarmq_broker_node::cluster::common_level;
use laminarmq_metadata::{Applied, Command};
use laminarmq_types::ShardError;
use laminarmq_types::features::FeatureLevel;
use std::sync::Arc;

impl Controller {
    /// Finalizes a feature level. Returns the level of the cluster afterwards.
    pub(super) async fn finalize_level(
        &mut self,
        requested: LevelRequest,
    ) -> Result<FeatureLevel, LevelError> {
        let (LevelRequest::Validate(wanted) | LevelRequest::Finalize(wanted)) = requested;
        let present = self.metadata.state().level();
        if wanted < present {
            return Err(LevelError::Lower(present));
        }
        let cluster = &self.wiring.cluster;
        let common = common_level(cluster).map_err(LevelError::Unreachable)?;
        if wanted > common {
            return Err(LevelError::TooHigh { wanted, common });
        }
        if wanted == present || requested == LevelRequest::Validate(wanted) {
            return Ok(present);
        }
        let level = wanted.0;
        let outcome = self.propose(vec![Command::FinalizeLevel { level }]).await;
        self.publish_changes().await;
        match outcome.into_iter().next().expect("one per command")? {
            Applied::LevelFinalized(level) => Ok(level),
            // The other node returned a wrong log index.
            _ => Err(ShardError::Unconfirmed.into()),
        }
    }

    /// Publishes the finalized level: nodes that do not support it are disconnected.
    pub(super) fn publish_level(&self) {
        let level = self.metadata.state().level();
        self.wiring.cluster.peers.require_level(level.0);
        let image = &self.wiring.image;
        image.send_modify(|image| Arc::make_mut(image).set_level(level));
    }
}
