//! Finds out why a node that drains or leaves cannot be emptied.

use super::view::{ClusterView, Condition};
use crate::{NodeError, Topic, TopicPartition, check_nodes_left};
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::NodeState;
use laminarmq_types::topic_names::is_internal;

/// What keeps a drain or a removal from ending. The text names the next step.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    /// The request would be rejected now.
    #[error(transparent)]
    Invalid(#[from] NodeError),
    #[error(
        "partition {partition} of topic `{topic}` has to move to node {to}, which is down, has a full disk, lacks its data \
         directory, or cannot reach the store of the backup; repair that node, or add another one"
    )]
    Receiver {
        topic: String,
        partition: u32,
        to: u32,
    },
    #[error("all nodes that could take over its vote are down; start them")]
    NoVoter,
}

impl Obstacle {
    /// Whether it stays even if all nodes work.
    pub fn is_permanent(&self) -> bool {
        matches!(
            self,
            Self::Invalid(
                NodeError::TooFewNodes { .. }
                    | NodeError::BelowMinInSync { .. }
                    | NodeError::Last(_)
            )
        )
    }
}

/// Returns the nodes that drain or leave and cannot be emptied now, each with the first reason.
pub fn obstacles(view: &ClusterView<'_>) -> Vec<(NodeId, Obstacle)> {
    let registry = view.registry;
    let draining = registry.in_state(NodeState::Draining);
    draining
        .chain(registry.in_state(NodeState::Leaving))
        .filter_map(|node| Some((node, check(view, node).err()?)))
        .collect()
}

fn check(view: &ClusterView<'_>, node: NodeId) -> Result<(), Obstacle> {
    let all = view.topics.iter().flat_map(|topic| {
        let numbered = (0..).zip(&topic.partitions);
        numbered.map(move |(number, partition)| (*topic, number, partition))
    });
    let mut held = all.filter(|(_, _, it)| it.needs(node));
    if let Some((topic, partition, _)) = held.clone().find(|(_, _, it)| !view.is_available(it)) {
        let topic = topic.name.clone();
        return Err(NodeError::Unavailable { topic, partition }.into());
    }
    let is_held = |topic: &&Topic| {
        topic
            .partitions
            .iter()
            .any(|partition| partition.needs(node))
    };
    let topics = view.topics.iter().copied().filter(is_held);
    let chosen = (topics.clone()).filter(|topic| !topic.has_unchosen_replication());
    check_nodes_left(view.registry, chosen, node)?;
    view.lowered_without(topics, node)?;
    let is_down = |it: NodeId| view.condition(it.number()) >= Condition::Down;
    if view.registry.voters.contains(&node)
        && view.registry.in_state(NodeState::Active).all(is_down)
    {
        return Err(Obstacle::NoVoter);
    }
    held.try_for_each(|(topic, partition, held)| {
        awaited_receiver(view, topic, held, node).map_or(Ok(()), |to| {
            Err(Obstacle::Receiver {
                topic: topic.name.clone(),
                partition,
                to,
            })
        })
    })
}

/// The node that would take the replica of `node`, if it cannot do so now.
fn awaited_receiver(
    view: &ClusterView<'_>,
    topic: &Topic,
    partition: &TopicPartition,
    node: NodeId,
) -> Option<u32> {
    let is_up = |node: &u32| view.condition(*node) == Condition::Up;
    let target = partition.target_nodes();
    if !target.contains(&node.number()) {
        let is_added = |it: &u32| !partition.source_nodes().contains(it);
        return target.iter().copied().find(|it| is_added(it) && !is_up(it));
    }
    let active = view.registry.in_state(NodeState::Active);
    if is_internal(&topic.name) && target.len() > active.clone().count() {
        // It loses a replica instead.
        return None;
    }
    if topic.has_unchosen_replication() && target.len() > active.clone().count() {
        // It loses a replica once the remaining ones can elect a leader.
        let mut remaining = active.map(NodeId::number);
        return remaining.find(|other| view.condition(*other) >= Condition::Down);
    }
    let mut free = active.map(NodeId::number).filter(|it| !target.contains(it));
    let has_receiver = free.clone().any(|it| is_up(&it));
    free.next().filter(|_| !has_receiver)
}
