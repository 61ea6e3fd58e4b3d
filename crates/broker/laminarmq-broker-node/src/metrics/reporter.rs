//! Decides which node reports a `kafka_*` series.
//!
//! Queries for kafka_exporter expect each series once, and add them up. So exactly one node reports it, as long as the nodes agree
//! on which of them are reachable:
//!
//! | series of | reported by |
//! |---|---|
//! | a partition | its leader; without one, the first reachable node with a replica; without that, as for the cluster |
//! | the cluster, a topic | the leader of the metadata; without one, the reachable node with the lowest id |

use laminarmq_shard::PartitionStatus;
use laminarmq_types::ids::NodeId;
use std::collections::BTreeSet;

/// The cluster as this node sees it.
#[derive(Debug)]
pub struct Reporter {
    pub me: u32,
    /// The nodes that have registered an address for clients and send heartbeats, and this one.
    pub reachable: BTreeSet<u32>,
}

impl Reporter {
    /// `metadata` is the status of the local replica of the metadata group.
    pub(super) fn reports_cluster(&self, metadata: &PartitionStatus) -> bool {
        metadata.leads || !self.follows(metadata) && self.reachable.first() == Some(&self.me)
    }

    /// Whether this node reports a partition with replicas on `nodes`. `None`: none of them is reachable. `status` is that of the
    /// local replica; without one, `known_leader` counts.
    pub(super) fn reports_partition(
        &self,
        nodes: &[u32],
        status: Option<&PartitionStatus>,
        known_leader: impl FnOnce() -> Option<u32>,
    ) -> Option<bool> {
        if status.is_some_and(|it| it.leads) {
            return Some(true);
        }
        let first = nodes.iter().find(|it| self.reachable.contains(it))?;
        let has_leader = || match status {
            Some(status) => self.follows(status),
            None => known_leader().is_some_and(|leader| self.reachable.contains(&leader)),
        };
        Some(*first == self.me && !has_leader())
    }

    fn follows(&self, status: &PartitionStatus) -> bool {
        let leader = status.leader.and_then(NodeId::of);
        leader.is_some_and(|it| self.reachable.contains(&it.number()))
    }
}
