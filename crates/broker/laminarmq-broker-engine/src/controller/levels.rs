//! Finalizes feature levels.

use super::level_request::{LevelError, LevelRequest};
use super::service::Controller;
use laminarmq_broker_node::cluster::common_level;
use laminarmq_metadata::{Applied, Command};
use laminarmq_types::ShardError;
use laminarmq_types::features::{Feature, FeatureLevel};
use std::sync::Arc;

impl Controller {
    /// Finalizes a feature level. Returns the level of the cluster afterwards.
    pub(super) async fn finalize_level(
        &mut self,
        requested: LevelRequest,
    ) -> Result<FeatureLevel, LevelError> {
        let (LevelRequest::Validate(wanted)
        | LevelRequest::Finalize(wanted)
        | LevelRequest::FinalizeIfNew(wanted)) = requested;
        let present = self.metadata.state().level();
        if wanted < present {
            return Err(LevelError::Lower(present));
        }
        let cluster = &self.wiring.cluster;
        let common = common_level(cluster).map_err(LevelError::Unreachable)?;
        if wanted > common {
            return Err(LevelError::TooHigh { wanted, common });
        }
        let is_due = match requested {
            LevelRequest::Validate(_) => false,
            LevelRequest::Finalize(_) => true,
            LevelRequest::FinalizeIfNew(_) => self.is_new(),
        };
        if wanted == present || !is_due {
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

    /// Whether every node runs for the first time, so that none has run an earlier version.
    fn is_new(&self) -> bool {
        let cluster = &self.wiring.cluster;
        match cluster.others().len() {
            // A single node may have run without a port for nodes, and has then not registered.
            0 => self.wiring.local.opener.dir().is_new(),
            others => self.metadata.state().registrations() <= others + 1,
        }
    }

    /// Publishes the finalized level: nodes that do not support it are disconnected.
    pub(super) fn publish_level(&self) {
        let level = self.metadata.state().level();
        let cluster = &self.wiring.cluster;
        cluster.peers.require_level(level.0);
        if level.has(Feature::ForwardLane) {
            cluster.peers.open_forward_lane();
        }
        if level.has(Feature::Repair)
            && let Err(error) = self.wiring.local.opener.dir().protect_files()
        {
            tracing::warn!(%error, "cannot write a copy of meta.json; the next start tries again");
        }
        // Only then is a journal missed, which may have the only copy of a record that is written behind.
        let write_behind = self.wiring.local.opener.write_behind();
        write_behind.set_enabled(level.has(Feature::LostPartitions));
        if level.has(Feature::Journal) {
            self.wiring.local.flusher.enable_journal();
        }
        let image = &self.wiring.image;
        image.send_modify(|image| Arc::make_mut(image).set_level(level));
    }
}
