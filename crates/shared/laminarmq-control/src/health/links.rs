//! Finds pairs of nodes that both run, but do not reach each other.

use super::observation::Observation;
use std::collections::{BTreeMap, BTreeSet};

/// Each pair has the lower id first.
pub(super) fn find_broken(seen: &Observation) -> BTreeSet<(i32, i32)> {
    let reports = seen.reports.iter().filter_map(|(node, report)| {
        let report = report.as_ref().ok().filter(|report| report.node == *node)?;
        Some((*node, &report.unreachable))
    });
    let unreachable = BTreeMap::from_iter(reports);
    let mut broken = BTreeSet::new();
    for (&node, &others) in &unreachable {
        for &other in others
            .iter()
            .filter(|other| !seen.silent.contains_key(other))
        {
            let is_mutual = unreachable
                .get(&other)
                .is_some_and(|nodes| nodes.contains(&node));
            // A node whose shard is blocked sends no heartbeats to anyone, although its links work.
            let is_heard = (unreachable.iter())
                .any(|(third, nodes)| *third != other && !nodes.contains(&other));
            if seen.nodes.contains_key(&other) && (is_mutual || is_heard) {
                broken.insert((node.min(other), node.max(other)));
            }
        }
    }
    broken
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::DiskReport;

    fn broken(unreachable: [&[i32]; 3]) -> Vec<(i32, i32)> {
        let report = |(node, others): (i32, &[i32])| {
            let report = DiskReport {
                node,
                unreachable: others.iter().copied().collect(),
                ..DiskReport::default()
            };
            (node, Ok(report))
        };
        let seen = Observation {
            nodes: (1..=3).map(|node| (node, String::new())).collect(),
            reports: (1..).zip(unreachable).map(report).collect(),
            ..Observation::default()
        };
        find_broken(&seen).into_iter().collect()
    }

    #[test]
    fn link_is_broken_only_if_the_loss_is_mutual_or_a_third_node_gets_heartbeats() {
        assert_eq!(broken([&[2], &[1], &[]]), [(1, 2)]);
        assert_eq!(broken([&[], &[], &[1]]), [(1, 3)]);
        assert_eq!(broken([&[3], &[3], &[]]), []);
        assert_eq!(broken([&[3], &[3], &[1, 2]]), [(1, 3), (2, 3)]);
    }
}
