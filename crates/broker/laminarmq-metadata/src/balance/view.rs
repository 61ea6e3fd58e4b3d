//! The input of placement: committed metadata, and what one node observes.

use crate::{Topic, TopicPartition};
use laminarmq_replica::GroupId;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::Registry;
use std::collections::{BTreeMap, BTreeSet};

/// See the module's documentation.
#[derive(Debug)]
pub struct ClusterView<'a> {
    pub level: FeatureLevel,
    pub registry: &'a Registry,
    pub topics: Vec<&'a Topic>,
    /// The nodes that are not [`Condition::Up`].
    pub conditions: BTreeMap<u32, Condition>,
    /// The size of each partition in bytes, if it is known.
    pub sizes: BTreeMap<GroupId, u64>,
    /// The tiered partitions that no node could lead and upload. See [`Self::avoid_cut_off`].
    pub stranded: BTreeSet<GroupId>,
}

/// Ordered from good to bad.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    Up,
    /// It takes no partitions: its disk is full, it waits for its previous data directory, or it is cut off from the store.
    Closed,
    Down,
    /// It has been down for so long that other nodes replace it.
    Lost,
}

impl ClusterView<'_> {
    pub fn condition(&self, node: u32) -> Condition {
        match self.registry.state_of(node) {
            Some(_) => self.conditions.get(&node).copied().unwrap_or(Condition::Up),
            None => Condition::Lost,
        }
    }

    /// Notes the nodes that cannot reach the store of the backup. A tiered partition that has no voter elsewhere would fill their disks.
    pub fn avoid_cut_off(&mut self, nodes: &[NodeId], is_tiered: impl Fn(&Topic) -> bool) {
        for node in nodes {
            let condition = self.conditions.entry(node.number());
            condition.or_insert(Condition::Closed);
        }
        let is_cut_off = |number: &u32| nodes.iter().any(|node| node.number() == *number);
        let tiered = self.topics.iter().filter(|topic| is_tiered(topic));
        self.stranded = tiered
            .flat_map(|topic| &topic.partitions)
            .filter(|partition| partition.target_voters().iter().all(is_cut_off))
            .map(|partition| partition.group)
            .collect();
    }

    /// Whether a partition can have a leader, without which it does not move.
    pub fn is_available(&self, partition: &TopicPartition) -> bool {
        let has_majority = |nodes: &[u32]| {
            nodes
                .iter()
                .filter(|node| self.condition(**node) < Condition::Down)
                .count()
                * 2
                > nodes.len()
        };
        has_majority(partition.source_voters())
            || (!partition.is_stable() && has_majority(partition.target_voters()))
    }
}
