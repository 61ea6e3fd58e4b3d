//! Finds pairs of nodes that both run, but do not reach each other.

use super::Observation;
use std::collections::{BTreeMap, BTreeSet};

impl Observation {
    /// Each pair has the lower id first.
    pub fn broken_links(&self) -> BTreeSet<(i32, i32)> {
        let unreachable =
            BTreeMap::from_iter(self.facts().map(|(node, facts)| (node, &facts.unreachable)));
        let mut broken = BTreeSet::new();
        for (&node, &others) in &unreachable {
            for &other in others
                .iter()
                .filter(|other| !self.silent.contains_key(other))
            {
                let is_mutual = unreachable
                    .get(&other)
                    .is_some_and(|nodes| nodes.contains(&node));
                // A node whose shard is blocked sends no heartbeats to anyone, although its links work.
                let is_heard = (unreachable.iter())
                    .any(|(third, nodes)| *third != other && !nodes.contains(&other));
                if self.nodes.contains_key(&other) && (is_mutual || is_heard) {
                    broken.insert((node.min(other), node.max(other)));
                }
            }
        }
        broken
    }
}
