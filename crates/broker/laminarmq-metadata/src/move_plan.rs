//! Validates the requests of operators to move partitions and to take nodes out of the cluster.

use super::{Image, NodeError, Topic, TopicPartition};
use laminarmq_types::ShardError;
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::REPLICAS_MAX;
use laminarmq_types::moves::{MoveCommand, MoveStep, PartitionRevision, Placement, Voting};
use laminarmq_types::registry::{NodeCommand, NodeState, Registry};
use laminarmq_types::topic_names::is_internal;

/// Why a partition does not move.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MoveError {
    #[error("there is no such partition")]
    Unknown,
    #[error("the partition is not being moved")]
    NotMoving,
    #[error("a partition needs 1 to {REPLICAS_MAX} different nodes")]
    Count,
    #[error("the request may not change the replication factor")]
    ReplicationFactor,
    #[error("node {0} is unknown, or takes no partitions; see `laminarmq cluster info`")]
    Node(i32),
    #[error(
        "{replicas} replicas need as many nodes, and only {nodes} take partitions; add a node, or cancel a drain or a removal; see \
         `laminarmq cluster info`"
    )]
    TooFewNodes { replicas: usize, nodes: usize },
    #[error("partitions move only between the nodes of a cluster; see `laminarmq cluster info`")]
    NoRegistry,
    #[error("the partition was changed at the same time; try again")]
    Conflict,
    #[error(transparent)]
    Refused(#[from] ShardError),
}

/// Plans a move to `nodes`, or with `None` its cancellation. Returns `None` if there is nothing to do.
pub fn plan_move(
    image: &Image,
    topic: &str,
    number: i32,
    nodes: Option<&[i32]>,
) -> Result<Option<MoveCommand>, MoveError> {
    let topic = &image.topic(topic).ok_or(MoveError::Unknown)?.topic;
    let partition = topic.partition(number).ok_or(MoveError::Unknown)?;
    let to = match nodes {
        None => partition
            .moving
            .as_ref()
            .ok_or(MoveError::NotMoving)?
            .from
            .clone(),
        Some(nodes) => nodes.iter().map(|it| it.cast_unsigned()).collect(),
    };
    if !(1..=REPLICAS_MAX).contains(&to.len()) || (0..to.len()).any(|at| to[..at].contains(&to[at]))
    {
        return Err(MoveError::Count);
    }
    let registry = image.registry();
    if !registry.is_founded() {
        return if to == partition.nodes {
            Ok(None)
        } else {
            Err(MoveError::NoRegistry)
        };
    }
    check_target(registry, topic, partition, &to)?;
    let voting = match nodes {
        None => partition.voting,
        Some(_) if to.len() == 2 => partition.target_voting(),
        Some(_) => Voting::All,
    };
    Ok(Some(MoveCommand {
        of: PartitionRevision {
            topic: topic.id,
            partition: number.cast_unsigned(),
            revision: partition.revision,
        },
        // Also after a cancellation, or the balancer would start its move again.
        step: MoveStep::request(to, Placement::Pinned, voting),
    }))
}

/// Plans a change of the state of a node, without regard to default replication factors. `is_available`: whether a
/// partition can have a leader.
pub(crate) fn plan_node_state(
    registry: &Registry,
    topics: &[&Topic],
    (node, state): (NodeId, NodeState),
    is_available: impl Fn(&TopicPartition) -> bool,
) -> Result<NodeCommand, NodeError> {
    if !registry.nodes.contains_key(&node) {
        return Err(NodeError::Unknown(node));
    }
    // An operator repeats a command to wait for its end, also while other nodes are unreachable.
    if state == NodeState::Active || registry.nodes[&node].state == state {
        return Ok(NodeCommand::SetState(node, state));
    }
    // This comes first: the advice for too few nodes does not help a partition that cannot move.
    for topic in topics {
        for (partition, it) in (0..).zip(&topic.partitions) {
            if it.is_on(node) && !is_available(it) {
                return Err(NodeError::Unavailable {
                    topic: topic.name.clone(),
                    partition,
                });
            }
        }
    }
    let chosen = (topics.iter().copied()).filter(|topic| !topic.has_unchosen_replication());
    check_nodes_left(registry, chosen, node)?;
    Ok(NodeCommand::SetState(node, state))
}

/// The number of active nodes other than `node`.
pub(crate) fn nodes_left(registry: &Registry, node: NodeId) -> usize {
    let active = registry.in_state(NodeState::Active);
    active.filter(|other| *other != node).count()
}

/// Checks that the active nodes other than `node` are enough for all replicas. Internal topics adapt to the nodes.
pub fn check_nodes_left<'a>(
    registry: &Registry,
    topics: impl Iterator<Item = &'a Topic>,
    node: NodeId,
) -> Result<(), NodeError> {
    let nodes = nodes_left(registry, node);
    if nodes == 0 {
        return Err(NodeError::Last(node));
    }
    for topic in topics.filter(|it| !is_internal(&it.name)) {
        let replicas = topic.replicas();
        if replicas > nodes {
            return Err(NodeError::TooFewNodes {
                topic: topic.name.clone(),
                replicas,
                nodes,
            });
        }
    }
    Ok(())
}

/// Checks that a move to the nodes `to` keeps no node from being emptied.
pub(super) fn check_target(
    registry: &Registry,
    topic: &Topic,
    partition: &TopicPartition,
    to: &[u32],
) -> Result<(), MoveError> {
    let is_usable = |node: &u32| {
        partition.nodes.contains(node)
            || partition.target_nodes().contains(node)
            || registry.state_of(*node) == Some(NodeState::Active)
    };
    if let Some(node) = to.iter().find(|node| !is_usable(node)) {
        return Err(MoveError::Node(node.cast_signed()));
    }
    let nodes = registry.in_state(NodeState::Active).count();
    if to.len() > partition.target_nodes().len().max(nodes) && !is_internal(&topic.name) {
        return Err(MoveError::TooFewNodes {
            replicas: to.len(),
            nodes,
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CreateTopic;
    use laminarmq_kafka::Uuid;
    use std::collections::BTreeMap;

    #[test]
    fn removal_of_a_lost_voter_points_to_recovery() {
        let registry = Registry::of_founders((1..=2).filter_map(NodeId::new));
        let topic = Topic::planned(&CreateTopic {
            topic_id: Uuid([1; 16]),
            name: "t".to_owned(),
            replicas: vec![vec![1, 2]],
            settings: BTreeMap::new(),
        });
        let leaving = (NodeId::ALONE, NodeState::Leaving);
        let error = plan_node_state(&registry, &[&topic], leaving, |_| false).unwrap_err();
        let text = error.to_string();
        assert!(
            text.contains("cluster recover") && !text.contains("delete"),
            "{text}"
        );
    }

    #[test]
    fn removal_needs_available_partitions_only_to_begin() {
        let node = NodeId::ALONE;
        let mut registry = Registry::of_founders((1..=4).filter_map(NodeId::new));
        let topic = Topic::planned(&CreateTopic {
            topic_id: Uuid([1; 16]),
            name: "t".to_owned(),
            replicas: vec![vec![1, 2, 3]],
            settings: BTreeMap::new(),
        });
        let remove = |registry: &Registry| {
            plan_node_state(registry, &[&topic], (node, NodeState::Leaving), |_| false)
        };
        assert!(matches!(
            remove(&registry),
            Err(NodeError::Unavailable { .. })
        ));
        registry.nodes.get_mut(&node).unwrap().state = NodeState::Leaving;
        assert_eq!(
            remove(&registry),
            Ok(NodeCommand::SetState(node, NodeState::Leaving))
        );
    }
}
