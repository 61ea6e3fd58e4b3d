//! The input of placement: committed metadata, and what one node observes.

use crate::{Image, Topic, TopicPartition};
use laminarmq_kafka::Uuid;
use laminarmq_replica::GroupId;
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::Registry;
use std::collections::{BTreeMap, BTreeSet};

/// See the module's documentation.
#[derive(Debug)]
pub struct ClusterView<'a> {
    pub registry: &'a Registry,
    pub topics: Vec<&'a Topic>,
    /// The nodes that are not [`Condition::Up`].
    pub conditions: BTreeMap<u32, Condition>,
    /// The size of each partition in bytes, if it is known.
    pub sizes: BTreeMap<GroupId, u64>,
    pub tiers: Tiers,
    pub replication: Replication<'a>,
}

/// Empty while all nodes reach the store of the backup. See [`ClusterView::avoid_cut_off`].
#[derive(Debug, Default)]
pub struct Tiers {
    /// The tiered partitions that no node can lead and upload, unless a move ends.
    pub(super) stranded: BTreeSet<GroupId>,
    /// The other tiered ones, which free their space when a disk fills.
    pub(super) evictable: BTreeSet<GroupId>,
}

/// What the replication factors depend on, besides the nodes.
#[derive(Debug, Default)]
pub struct Replication<'a> {
    /// The default replication factor, if there are enough nodes.
    pub default: usize,
    /// The `min.insync.replicas` of the topics that have more than 1.
    pub min_in_sync: BTreeMap<Uuid, usize>,
    /// By topic of dead letters, the queues that send them.
    pub queues: BTreeMap<Uuid, Vec<&'a Topic>>,
    /// By node, the free bytes that no move in progress needs. A node without an entry has no limit.
    pub spare_bytes: BTreeMap<u32, u64>,
}

impl<'a> Replication<'a> {
    pub fn new(image: &'a Image, default: usize, spare_bytes: BTreeMap<u32, u64>) -> Self {
        let mut replication = Self {
            default,
            spare_bytes,
            ..Self::default()
        };
        for found in image.topics() {
            let min_in_sync = found.settings.min_insync_replicas as usize;
            if min_in_sync > 1 {
                replication.min_in_sync.insert(found.topic.id, min_in_sync);
            }
            if let Some(letters) = image.dead_letters_of(found) {
                let queues = replication.queues.entry(letters.topic.id).or_default();
                queues.push(&found.topic);
            }
        }
        replication
    }

    pub(super) fn min_in_sync(&self, topic: &Topic) -> usize {
        self.min_in_sync.get(&topic.id).copied().unwrap_or(1)
    }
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
        let tiered = (self.topics.iter()).filter(|topic| !nodes.is_empty() && is_tiered(topic));
        for partition in tiered.flat_map(|topic| &topic.partitions) {
            if partition.source_voters().iter().all(is_cut_off) {
                self.tiers.stranded.insert(partition.group);
            } else {
                self.tiers.evictable.insert(partition.group);
            }
        }
    }

    /// Whether a partition can have a leader, without which it does not move.
    pub fn is_available(&self, partition: &TopicPartition) -> bool {
        self.has_majority(partition.source_voters())
            || (!partition.is_stable() && self.has_majority(partition.target_voters()))
    }

    /// Whether most of these nodes are running.
    pub(super) fn has_majority(&self, nodes: &[u32]) -> bool {
        let is_running = |node: &&u32| self.condition(**node) < Condition::Down;
        nodes.iter().filter(is_running).count() * 2 > nodes.len()
    }

    /// The size of the disk of a node; 0 if the node has not reported it yet.
    pub(super) fn disk_bytes(&self, node: u32) -> u64 {
        let info = NodeId::from_number(node).and_then(|node| self.registry.nodes.get(&node));
        info.map_or(0, |info| info.profile.disk_bytes)
    }
}
