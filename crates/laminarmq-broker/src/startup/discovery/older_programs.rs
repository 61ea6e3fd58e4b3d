//! Stops the upgrade of a single node of a cluster whose data must be migrated, while the previous program can still open its
//! directory as it left it.

use super::Discovery;
use crate::startup::blocking::blocking;
use crate::startup::error::StartError;
use futures_util::future::join_all;
use laminarmq_broker_engine::controller::ControllerError;
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::node_id::NodeId;
use laminarmq_broker_node::cluster::peer::program_level;
use laminarmq_broker_node::config::{BrokerConfig, HostPort};
use laminarmq_broker_node::disk::data_dir::outdated_level;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids;
use std::collections::BTreeMap;

impl Discovery {
    /// Fails if the data is outdated, and another node runs an earlier version. The controller notices one that starts later.
    pub(super) async fn check_other_programs(
        &self,
        config: &BrokerConfig,
        env: &Env,
    ) -> Result<(), StartError> {
        let others = self.other_addresses(config);
        let meta = self.stored.meta.as_ref();
        let Some(meta) = meta.filter(|_| self.is_member && !others.is_empty()) else {
            return Ok(());
        };
        let root = config.data_dir.clone();
        let Some(level) = blocking(move || Ok(outdated_level(&root))).await? else {
            return Ok(());
        };
        let asking = (others.iter())
            .map(|(node, address)| program_level(meta, &self.trust, env, (*node, address)));
        for (node, supported) in others.keys().zip(join_all(asking).await) {
            if supported.is_some_and(|supported| supported < FeatureLevel::SUPPORTED) {
                let (node, level) = (NodeId(*node), level.0);
                return Err(ControllerError::OlderProgram { node, level }.into());
            }
        }
        Ok(())
    }

    fn other_addresses(&self, config: &BrokerConfig) -> BTreeMap<ids::NodeId, HostPort> {
        let stored = self.stored.book.iter().flat_map(|book| book.addresses());
        let stored = stored.filter_map(|(node, address)| Some((node, address.parse().ok()?)));
        let listed = config.cluster.iter().flat_map(|cluster| &cluster.members);
        let listed = listed.map(|member| (member.node.0, member.peer.clone()));
        let is_other = |(node, _): &(ids::NodeId, HostPort)| Some(*node) != self.node;
        stored.chain(listed).filter(is_other).collect()
    }
}
