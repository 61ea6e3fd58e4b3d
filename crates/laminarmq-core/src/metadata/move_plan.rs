//! Validates the requests of operators to move partitions and to take nodes out of the cluster.

use super::{Image, NodeCommand, NodeState, Registry, Topic, TopicPartition};
use crate::ids::NodeId;
use crate::limits::REPLICAS_MAX;
use crate::moves::{MoveCommand, MoveStep, PartitionRevision, Placement};
use crate::shard::ShardError;
use crate::topics::is_internal;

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
        "partitions move only in a cluster whose upgrade is finalized; see `laminarmq cluster info`"
    )]
    NoRegistry,
    #[error("the partition was changed at the same time; try again")]
    Conflict,
    #[error(transparent)]
    Refused(#[from] ShardError),
}

/// Why the state of a node does not change.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    #[error("the cluster has no node {0}; see `laminarmq cluster info`")]
    Unknown(NodeId),
    #[error("node {0} is the last one that takes partitions; add another node first")]
    Last(NodeId),
    #[error(
        "topic `{topic}` has {replicas} replicas, and only {nodes} of the nodes would be left for them; add a node first, or run \
         `laminarmq topic alter-replication {topic} -r {nodes}`"
    )]
    TooFewNodes {
        topic: String,
        replicas: usize,
        nodes: usize,
    },
    #[error(
        "partition {partition} of topic `{topic}` cannot move, because no majority of its replicas is available; start their nodes, \
         or delete the topic if they are lost"
    )]
    Unavailable { topic: String, partition: u32 },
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
    let is_usable = |node: u32| {
        partition.nodes.contains(&node) || registry.state_of(node) == Some(NodeState::Active)
    };
    if let Some(node) = to.iter().find(|node| !is_usable(**node)) {
        return Err(MoveError::Node(node.cast_signed()));
    }
    Ok(Some(MoveCommand {
        of: PartitionRevision {
            topic: topic.id,
            partition: number.cast_unsigned(),
            revision: partition.revision,
        },
        // Also after a cancellation, or the balancer would start its move again.
        step: MoveStep::Request {
            to,
            placement: Placement::Pinned,
        },
    }))
}

/// Plans a change of the state of a node. `is_available`: whether a partition can have a leader.
pub fn plan_node_state(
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
    let nodes = registry
        .in_state(NodeState::Active)
        .filter(|it| *it != node)
        .count();
    if nodes == 0 {
        return Err(NodeError::Last(node));
    }
    for topic in topics {
        for (partition, it) in (0..).zip(&topic.partitions) {
            let replicas = it.target_nodes().len();
            if replicas > nodes && !is_internal(&topic.name) {
                return Err(NodeError::TooFewNodes {
                    topic: topic.name.clone(),
                    replicas,
                    nodes,
                });
            }
            if it.is_on(node) && !is_available(it) {
                return Err(NodeError::Unavailable {
                    topic: topic.name.clone(),
                    partition,
                });
            }
        }
    }
    Ok(NodeCommand::SetState(node, state))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::CreateTopic;
    use laminarmq_kafka::Uuid;
    use std::collections::BTreeMap;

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
