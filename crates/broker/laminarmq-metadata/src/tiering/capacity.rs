//! Limits the tiered partitions of each node to what its disk can hold. The files of a partition take space even when all its
//! records are evicted, so too many of them would fill the disk permanently.

use crate::command::{Command, CreateTopic};
use crate::state::{MetadataState, Topic};
use crate::topics::settings::is_tiered;
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::TIERED_REPLICA_DISK_BYTES;
use std::collections::BTreeMap;

/// A node would have too many tiered partitions.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "node {node} would have {wanted} tiered partitions, but its disk holds at most {max}, because each needs {} KiB; use fewer \
     partitions, or a larger disk",
    TIERED_REPLICA_DISK_BYTES >> 10
)]
pub struct TierCapacityError {
    pub node: u32,
    pub wanted: u64,
    pub max: u64,
}

/// The number of replicas on each node.
type Counts = BTreeMap<u32, u64>;

/// Admits the commands of one request.
#[derive(Debug)]
pub struct TierCapacity<'a> {
    state: &'a MetadataState,
    /// The sizes of the disks in bytes. A node whose size is unknown has no entry, and no limit.
    disks: BTreeMap<u32, u64>,
    /// The tiered replicas, including those that were admitted. They are counted when a command first adds some.
    tiered: Option<Counts>,
}

impl<'a> TierCapacity<'a> {
    /// `own_disk_bytes` is the size of the disk of `own_node`, which the registry may lack.
    pub fn new(state: &'a MetadataState, own_node: NodeId, own_disk_bytes: u64) -> Self {
        let nodes = state.registry().nodes.iter();
        let mut disks =
            BTreeMap::from_iter(nodes.map(|(id, node)| (id.number(), node.profile.disk_bytes)));
        disks.insert(own_node.number(), own_disk_bytes);
        disks.retain(|_, bytes| *bytes > 0);
        Self {
            state,
            disks,
            tiered: None,
        }
    }

    /// Checks and counts the replicas of a new topic.
    pub fn admit_topic(&mut self, topic: &CreateTopic) -> Result<(), TierCapacityError> {
        if !is_tiered(&topic.settings) {
            return Ok(());
        }
        self.admit(count(topic.replicas.iter().flatten()))
    }

    /// Checks and counts the replicas that a planned change of this topic adds to its tiers.
    pub fn admit_change(&mut self, name: &str, change: &Command) -> Result<(), TierCapacityError> {
        let topic = self
            .state
            .topic(name)
            .expect("a planned change has a topic");
        match (is_tiered(&topic.settings), change) {
            (true, Command::AddPartitions { replicas, .. }) => {
                self.admit(count(replicas.iter().flatten()))
            }
            (false, Command::AlterTopic { settings, .. }) if is_tiered(settings) => {
                self.admit(count(replicas_of(topic)))
            }
            _ => Ok(()),
        }
    }

    fn admit(&mut self, added: Counts) -> Result<(), TierCapacityError> {
        let tiered = self.tiered.get_or_insert_with(|| {
            let topics = self.state.topics();
            let tiered = topics.filter(|topic| is_tiered(&topic.settings));
            count(tiered.flat_map(|topic| replicas_of(topic)))
        });
        let mut totals = added;
        for (&node, wanted) in &mut totals {
            *wanted += tiered.get(&node).copied().unwrap_or(0);
            let disk_bytes = self.disks.get(&node).copied().unwrap_or(u64::MAX);
            let wanted = *wanted;
            let max = disk_bytes / TIERED_REPLICA_DISK_BYTES;
            if wanted > max {
                return Err(TierCapacityError { node, wanted, max });
            }
        }
        tiered.append(&mut totals);
        Ok(())
    }
}

fn replicas_of(topic: &Topic) -> impl Iterator<Item = &u32> {
    let partitions = topic.partitions.iter();
    partitions.flat_map(|partition| &partition.nodes)
}

fn count<'n>(nodes: impl Iterator<Item = &'n u32>) -> Counts {
    let mut counts = Counts::new();
    for node in nodes {
        *counts.entry(*node).or_default() += 1;
    }
    counts
}
