//! Which nodes may stop.

use super::Health;
use laminarmq_control::health::{PartitionView, Severity};
use std::collections::{BTreeMap, BTreeSet};

impl Health {
    pub fn allows_restarts(&self) -> bool {
        self.problems()
            .all(|problem| problem.severity != Severity::Critical)
    }

    /// The partitions whose `min.insync.replicas` needs all of their in-sync replicas, although a majority does not.
    pub fn without_spare_replica(&self) -> impl Iterator<Item = &PartitionView> {
        let minimums =
            BTreeMap::from_iter(self.seen.facts().flat_map(|(_, facts)| &facts.min_in_sync));
        self.seen.partitions.iter().filter(move |partition| {
            let min = minimums.get(&partition.topic);
            let in_sync = partition.in_sync.len();
            in_sync >= 3 && min.is_some_and(|min| **min as usize >= in_sync)
        })
    }

    /// The nodes of which any one may stop now: each partition keeps a majority of its replicas and its `min.insync.replicas`, and
    /// the metadata a majority.
    pub fn may_stop(&self) -> Vec<i32> {
        if !self.allows_restarts() {
            return Vec::new();
        }
        let all = Vec::from_iter(self.seen.nodes.keys().copied());
        let voters = self.seen.voters().unwrap_or_else(|| all.clone());
        let of_partitions = self
            .seen
            .partitions
            .iter()
            .map(|partition| &partition.in_sync);
        let groups = of_partitions.chain([&voters]);
        let mut needed = BTreeSet::from_iter(groups.filter(|nodes| nodes.len() < 3).flatten());
        needed.extend(
            self.without_spare_replica()
                .flat_map(|partition| &partition.in_sync),
        );
        all.into_iter()
            .filter(|node| !needed.contains(node))
            .collect()
    }
}
