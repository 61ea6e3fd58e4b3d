//! The feature levels that the nodes support.

use super::Cluster;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::NodeId;

/// Returns the highest level that all nodes support, or a node that cannot be reached.
pub fn common_level(cluster: &Cluster) -> Result<FeatureLevel, NodeId> {
    let unreachable = cluster.liveness.unreachable_nodes();
    let mut common = FeatureLevel::SUPPORTED;
    for node in cluster.others() {
        let level = cluster.peers.feature_level(node);
        let level = level.filter(|_| !unreachable.contains(&node));
        common = common.min(FeatureLevel(level.ok_or(node)?));
    }
    Ok(common)
}
