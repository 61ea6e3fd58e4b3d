//! Gives a new cluster its feature level, raises older data to that of the previous release, and founds the registry of the nodes.
//!
//! Each step is one command of the metadata log, and follows from the state of that log alone. So any node may propose it, a repeated
//! one has no effect, and an interrupted start continues where it was.

use super::error::ControllerError;
use super::service::Controller;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::node_id;
use laminarmq_broker_node::cluster::{BootstrapError, common_level};
use laminarmq_broker_node::limits::{FEATURE_CHECK_EVERY, PROPOSE_RETRY_WAIT};
use laminarmq_metadata::Command;
use laminarmq_types::ShardError;
use laminarmq_types::features::{FeatureLevel, PREVIOUS_RELEASE};
use laminarmq_types::ids::NodeId;
use std::time::Duration;

const REMINDER_INTERVAL: Duration = FEATURE_CHECK_EVERY.saturating_mul(10);

enum Step {
    Propose(Command),
    WaitFor(NodeId),
}

impl Controller {
    /// Returns once the node may open its partitions. The metadata log must have been replayed.
    pub(super) async fn migrate(&mut self) -> Result<(), ControllerError> {
        let state = self.metadata.state();
        let older =
            Some(state.level()).filter(|level| *level < FeatureLevel::PREVIOUS && !state.is_new());
        let mut remind_at = self.wiring.env.monotonic() + FEATURE_CHECK_EVERY;
        while let Some(step) = self.next_step()? {
            let now = self.wiring.env.monotonic();
            let reminds = now >= remind_at;
            if reminds {
                remind_at = now + REMINDER_INTERVAL;
            }
            match step {
                Step::Propose(command) => match self.propose(vec![command]).await.remove(0) {
                    Ok(_) => continue,
                    Err(error @ (ShardError::Closing | ShardError::Failed)) => {
                        return Err(error.into());
                    }
                    Err(error) if reminds => {
                        tracing::warn!(%error, "cannot prepare the cluster metadata for this version, retrying");
                    }
                    Err(_) => {}
                },
                Step::WaitFor(node) if reminds => self.remind_of(node),
                Step::WaitFor(_) => {}
            }
            self.wiring.events.during(pause(PROPOSE_RETRY_WAIT)).await;
            self.apply_received()?;
            if self.wiring.failure.is_set() {
                return Err(ShardError::Failed.into());
            }
        }
        if let Some(from) = older {
            let to = self.metadata.state().level();
            tracing::info!(%from, %to, "migrated the data to a later feature level: versions before {PREVIOUS_RELEASE} cannot open it");
        }
        Ok(())
    }

    fn next_step(&self) -> Result<Option<Step>, ControllerError> {
        let state = self.metadata.state();
        let cluster = &self.wiring.cluster;
        if state.level() >= FeatureLevel::PREVIOUS {
            let found =
                || (cluster.directories).found(cluster.me, &cluster.nodes.with(Clone::clone));
            let is_due = cluster.has_port && !state.registry().is_founded();
            return Ok(is_due.then(|| Step::Propose(Command::Nodes(found()))));
        }
        let level = if state.is_new() {
            common_level(cluster).map(|common| common.min(self.wiring.first_level))
        } else {
            // A connection suffices: a node with a new disk sends no heartbeats before the others serve.
            let others = (cluster.others()).map(|node| (node, cluster.peers.feature_level(node)));
            let absent = find_absent(others).map_err(ControllerError::Migration)?;
            absent.map_or(Ok(FeatureLevel::PREVIOUS), Err)
        };
        let finalize =
            |level: FeatureLevel| Step::Propose(Command::FinalizeLevel { level: level.0 });
        Ok(Some(level.map_or_else(Step::WaitFor, finalize)))
    }

    fn remind_of(&self, node: NodeId) {
        if self.metadata.state().is_new() {
            tracing::info!(%node, "a new cluster begins once all of its nodes run; waiting for the node");
        } else {
            tracing::warn!(
                %node,
                "the data is from an earlier version, and is migrated once all nodes run this one; start the node with this version, \
                 or, if it or its disk is lost, stop all nodes and use `laminarmq cluster recover`"
            );
        }
    }
}

/// Returns a node that is not connected. Each of `others` comes with the highest level of its program, if it is connected.
///
/// An earlier program is an error, even that of the previous release, which supports the level of the migration: the operator
/// evidently upgrades node by node, and expects a way back. Both checks use the same reading, so no node can connect between them.
fn find_absent(
    others: impl IntoIterator<Item = (NodeId, Option<u16>)>,
) -> Result<Option<NodeId>, BootstrapError> {
    let mut absent = None;
    for (node, supported) in others {
        match supported {
            None => absent = absent.or(Some(node)),
            Some(level) if level < FeatureLevel::SUPPORTED.0 => {
                let node = node_id::NodeId(node);
                return Err(BootstrapError::OlderProgram { node });
            }
            Some(_) => {}
        }
    }
    Ok(absent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_migration_begins_beside_the_previous_release() {
        let [two, three] = [2, 3].map(|id| NodeId::new(id).unwrap());
        let present = Some(FeatureLevel::SUPPORTED.0);
        let previous = Some(FeatureLevel::PREVIOUS.0);
        assert_eq!(find_absent([(two, present)]).unwrap(), None);
        let absent = find_absent([(two, present), (three, None)]);
        assert_eq!(absent.unwrap(), Some(three));
        let error = find_absent([(two, None), (three, previous)]).unwrap_err();
        let text = error.to_string();
        assert!(
            text.starts_with("node 3 ") && text.contains("cluster finalize-upgrade"),
            "{text}"
        );
    }
}
