//! Adapts default replication factors to the nodes.
//!
//! - A partition gets further replicas only on nodes that have space for a copy.
//! - It loses replicas only if there are too few active nodes, which takes a confirmed [`NodeCommand::Shrink`], and keeps its
//!   `min.insync.replicas`.

use super::layout::Layout;
use super::view::{ClusterView, Condition};
use crate::move_plan::{nodes_left, plan_node_state};
use crate::topics::ReplicationOrigin;
use crate::{NodeError, Topic, TopicPartition};
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::REPLICATION_DEFAULT;
use laminarmq_types::moves::{Placement, Voting};
use laminarmq_types::registry::{NodeCommand, NodeState};
use std::cmp::Reverse;

/// The fewest replicas of which one may fail. With two, a partition would stop with either node, so none grows to two by default.
const TOLERANT_REPLICAS: usize = 3;

/// Copies leave this part of a disk to producers, or [`HEADROOM_BYTES_MAX`] if that is less.
const HEADROOM_PERCENT: u64 = 10;
const HEADROOM_BYTES_MAX: u64 = 4 << 30;

/// A partition that has fewer replicas than it is due.
#[derive(Debug, PartialEq, Eq)]
pub struct Shortage<'a> {
    pub topic: &'a Topic,
    pub bytes: u64,
    /// The nodes that it waits for, because they lack space or take no partitions now. Empty: nothing keeps it from being copied.
    pub awaited: Vec<u32>,
}

/// A valid change of the state of a node.
#[derive(Debug)]
pub struct NodeChange<'a> {
    pub command: NodeCommand,
    /// The topics that lose replicas. An operator must confirm that.
    pub lowered: Vec<&'a Topic>,
    /// The number of replicas that these topics keep.
    pub replicas: usize,
}

impl<'a> ClusterView<'a> {
    pub(super) fn active_count(&self) -> usize {
        self.registry.in_state(NodeState::Active).count()
    }

    /// The default replication factor for the present nodes. 0: there are too few nodes for any topic to grow.
    fn default_replicas(&self) -> usize {
        match self.active_count() {
            ..TOLERANT_REPLICAS => 0,
            nodes => self.replication.default.min(nodes),
        }
    }

    /// The number of replicas to which the partitions of a user's topic grow. 0: they do not grow.
    pub(super) fn due_replicas(&self, topic: &Topic) -> usize {
        let by_default = |topic: &Topic| match ReplicationOrigin::of(topic) {
            Some(ReplicationOrigin::Default) => self.default_replicas(),
            _ => 0,
        };
        let follows_queues = ReplicationOrigin::of(topic) != Some(ReplicationOrigin::Client);
        match self.replication.queues.get(&topic.id) {
            Some(queues) if follows_queues => {
                let of_queue = |queue: &&Topic| queue.replicas().max(by_default(queue));
                let highest = queues.iter().map(of_queue).max().unwrap_or(0);
                highest.min(self.active_count())
            }
            _ => by_default(topic),
        }
    }

    /// The bytes that new replicas may take on a node.
    pub(super) fn space_for_copies(&self, node: u32) -> u64 {
        let spare = self.replication.spare_bytes.get(&node);
        let headroom = (self.disk_bytes(node) / 100 * HEADROOM_PERCENT).min(HEADROOM_BYTES_MAX);
        spare.map_or(u64::MAX, |spare| spare.saturating_sub(headroom))
    }

    /// Returns the partitions that have fewer replicas than they are due, those of internal topics included.
    pub fn shortages(&self) -> Vec<Shortage<'a>> {
        let has_enough_nodes = self.active_count() >= TOLERANT_REPLICAS;
        let mut shortages = Vec::new();
        for topic in self.topics.iter().copied() {
            let of_topic = self.due_replicas(topic);
            for partition in &topic.partitions {
                let is_automatic = partition.placement == Placement::Automatic;
                let due = if topic.is_internal() && is_automatic && has_enough_nodes {
                    REPLICATION_DEFAULT
                } else {
                    of_topic
                };
                if partition.replication() < due {
                    let bytes = self.sizes.get(&partition.group).copied().unwrap_or(0);
                    let awaited = self.awaited_nodes(partition, due, bytes);
                    shortages.push(Shortage {
                        topic,
                        bytes,
                        awaited,
                    });
                }
            }
        }
        shortages
    }

    fn awaited_nodes(&self, partition: &TopicPartition, due: usize, bytes: u64) -> Vec<u32> {
        let is_up = |node: u32| self.condition(node) == Condition::Up;
        let target = partition.target_nodes();
        if target.len() >= due {
            return partition
                .added_nodes()
                .filter(|node| !is_up(*node))
                .collect();
        }
        let active = self.registry.in_state(NodeState::Active);
        let (able, unable): (Vec<_>, Vec<_>) = (active.map(NodeId::number))
            .filter(|node| !target.contains(node))
            .partition(|node| is_up(*node) && self.space_for_copies(*node) > bytes);
        if target.len() + able.len() >= due {
            return Vec::new();
        }
        unable
    }

    /// Returns the topics that survive the loss of no node although the default would, possibly without anyone's choice, and that default.
    pub fn older_intolerant_topics(&self) -> (Vec<&'a Topic>, usize) {
        let replicas = self.default_replicas();
        let enough = replicas.min(TOLERANT_REPLICAS);
        let is_named = |topic: &&Topic| {
            let mut partitions = topic.partitions.iter();
            !topic.is_internal()
                && ReplicationOrigin::of(topic).is_none()
                && self.due_replicas(topic) == 0
                && partitions.any(|partition| partition.target_nodes().len() < enough)
        };
        let topics = self.topics.iter().copied().filter(is_named);
        (topics.collect(), replicas)
    }

    /// Plans a change of the state of a node.
    pub fn plan_node_change(
        &self,
        node: NodeId,
        state: NodeState,
    ) -> Result<NodeChange<'a>, NodeError> {
        let is_available = |partition: &TopicPartition| self.is_available(partition);
        let mut change = NodeChange {
            command: plan_node_state(self.registry, &self.topics, (node, state), is_available)?,
            lowered: Vec::new(),
            replicas: nodes_left(self.registry, node),
        };
        if state != NodeState::Active && self.registry.state_of(node.number()) != Some(state) {
            change.lowered = self.lowered_without(self.topics.iter().copied(), node)?;
        }
        if !change.lowered.is_empty() {
            change.command = NodeCommand::Shrink(node, state);
        }
        Ok(change)
    }

    /// Returns those of `topics` that lose replicas if `node` takes no partitions.
    pub(super) fn lowered_without(
        &self,
        topics: impl Iterator<Item = &'a Topic>,
        node: NodeId,
    ) -> Result<Vec<&'a Topic>, NodeError> {
        let nodes = nodes_left(self.registry, node);
        let lowered =
            topics.filter(|topic| topic.has_unchosen_replication() && topic.replicas() > nodes);
        let check = |topic: &'a Topic| match self.replication.min_in_sync(topic) {
            min_in_sync if min_in_sync > nodes => Err(NodeError::BelowMinInSync {
                topic: topic.name.clone(),
                min_in_sync,
                nodes,
            }),
            _ => Ok(topic),
        };
        lowered.map(check).collect()
    }
}

impl Layout<'_> {
    /// Plans the number of replicas of a partition of a user's topic, which is `due` this many.
    pub(super) fn adapt_unchosen(&mut self, at: usize, due: usize) {
        let view = self.view;
        let placed = &self.partitions[at];
        let topic = view.topics[placed.topic];
        let source = placed.partition.source_nodes();
        let limit = view.active_count().max(view.replication.min_in_sync(topic));
        let is_closed = |node: u32| view.condition(node) == Condition::Closed;
        if source.len() < due && placed.partition.added_nodes().any(is_closed) {
            // The disk may have filled during the copy, which would keep it full.
            self.edit(at, |nodes| source.clone_into(nodes));
        } else if placed.nodes.len() < due {
            self.grow(at, due);
        } else if placed.nodes.len() > limit && topic.has_unchosen_replication() {
            self.lower(at, limit);
        } else {
            return;
        }
        // Evening out the load does not consider the free space.
        self.partitions[at].is_movable = false;
    }

    fn grow(&mut self, at: usize, due: usize) {
        let present = self.partitions[at].nodes.len();
        let bytes = u64::try_from(self.partitions[at].bytes).expect("it was a u64");
        while self.partitions[at].nodes.len() < due
            && let Some(node) = self.receiver_among(at, None, |node| self.space[&node] > bytes)
        {
            self.edit(at, |nodes| nodes.push(node));
        }
        if self.partitions[at].nodes.len() < due.min(TOLERANT_REPLICAS) {
            return self.edit(at, |nodes| nodes.truncate(present));
        }
        for node in &self.partitions[at].nodes[present..] {
            *self.space.get_mut(node).expect("it takes partitions") -= bytes;
        }
        self.set_voting(at, Voting::All);
    }

    /// Drops replicas on nodes that are being emptied, unless the others could not elect a leader now.
    fn lower(&mut self, at: usize, replicas: usize) {
        let view = self.view;
        let mut kept = self.partitions[at].nodes.clone();
        let mut dropped = kept.clone();
        dropped.retain(|node| view.registry.state_of(*node) != Some(NodeState::Active));
        dropped.sort_by_key(|node| Reverse(view.condition(*node)));
        dropped.truncate(kept.len() - replicas);
        kept.retain(|node| !dropped.contains(node));
        if view.has_majority(&kept) {
            self.edit(at, |nodes| *nodes = kept);
        }
    }
}

#[cfg(test)]
mod tests;
