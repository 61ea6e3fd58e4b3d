//! Chooses the voters of the metadata group.

use super::view::{ClusterView, Condition};
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::NodeState;

/// Returns one voter below three nodes, three from three, and five from five, in as many racks as possible. `actual` are the nodes
/// that vote now; they stay if they can. `None`: too few nodes are reachable for that.
pub(super) fn choose(view: &ClusterView<'_>, actual: &[NodeId]) -> Option<Vec<NodeId>> {
    let registry = view.registry;
    let mut nodes: Vec<_> = registry.staying().collect();
    let size = registry.voters_wanted();
    let condition = |node: &NodeId| view.condition(node.number());
    nodes.retain(|node| condition(node) < Condition::Down || actual.contains(node));
    // If the group shrinks, it loses the voters that are down. Otherwise they keep their votes until they are lost.
    let unfit = if size < actual.len() {
        Condition::Down
    } else {
        Condition::Lost
    };
    let mut voters: Vec<NodeId> = Vec::new();
    while voters.len() < size {
        let best = nodes
            .iter()
            .filter(|node| !voters.contains(node))
            .min_by_key(|node| {
                let rack = registry.rack_of(node.get());
                let in_rack = voters
                    .iter()
                    .filter(|voter| rack.is_some() && registry.rack_of(voter.get()) == rack)
                    .count();
                let drains = registry.nodes[node].state == NodeState::Draining;
                (
                    condition(node) >= unfit,
                    drains,
                    in_rack,
                    !registry.voters.contains(node),
                    condition(node),
                    **node,
                )
            });
        voters.push(*best?);
    }
    voters.sort_unstable();
    (voters
        .iter()
        .filter(|it| condition(it) < Condition::Down)
        .count()
        * 2
        > size)
        .then_some(voters)
}
