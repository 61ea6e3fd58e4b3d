//! Stops the upgrade of a single node of a cluster whose data must be migrated, while the previous program can still open its
//! directory as it left it.

use super::Discovery;
use futures_util::future::join_all;
use laminarmq_broker_node::base::env::Env;
use laminarmq_broker_node::base::node_id::NodeId;
use laminarmq_broker_node::cluster::BootstrapError;
use laminarmq_broker_node::cluster::peer::runs_older_program;
use laminarmq_broker_node::config::{BrokerConfig, HostPort};
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids;
use std::collections::BTreeMap;

impl Discovery {
    /// Fails if the data is outdated, and another node runs an earlier version. One that starts later is noticed when it connects.
    pub(super) async fn check_other_programs(
        &self,
        config: &BrokerConfig,
        env: &Env,
    ) -> Result<(), BootstrapError> {
        let is_outdated = self
            .level
            .is_some_and(|level| level < FeatureLevel::PREVIOUS);
        let Some(meta) = self.stored.meta.as_ref().filter(|_| is_outdated) else {
            return Ok(());
        };
        let others = self.other_addresses(config);
        let asking = (others.iter())
            .map(|(node, address)| runs_older_program(meta, &self.trust, env, (*node, address)));
        let mut results = others.keys().zip(join_all(asking).await);
        match results.find(|(_, is_older)| *is_older) {
            Some((node, _)) => Err(BootstrapError::OlderProgram {
                node: NodeId(*node),
            }),
            None => Ok(()),
        }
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
