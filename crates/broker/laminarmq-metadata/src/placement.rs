//! Assigns partitions to nodes with rendezvous hashing, so that a change of the nodes moves as few partitions as possible.
//!
//! The weight of a node for a partition depends only on the two. Among the nodes that hold the fewest partitions of a topic
//! for the size of their disks, the next partition goes to those with the highest weight, in as many racks as possible.

use laminarmq_kafka::Uuid;
use laminarmq_types::ids::NodeId;
use laminarmq_types::registry::Registry;
use std::collections::BTreeMap;
use std::ops::Range;

/// Returns the `count` nodes of each of these partitions, preferred leader first. The numbers of partitions that two nodes
/// with equal disks lead differ by at most one, so a topic with as many partitions as there are nodes uses all of them.
pub fn spread(
    topic: Uuid,
    partitions: Range<u32>,
    nodes: &[NodeId],
    registry: &Registry,
    count: usize,
) -> Vec<Vec<NodeId>> {
    let mut leads: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut holds: BTreeMap<NodeId, usize> = BTreeMap::new();
    let disks: BTreeMap<_, _> = nodes
        .iter()
        .copied()
        .zip(weights(registry, nodes))
        .collect();
    let load = |of: &BTreeMap<NodeId, usize>, node: &NodeId| {
        (of.get(node).map_or(0, |count| *count as u64) << 20) / disks[node]
    };
    let mut spread = Vec::new();
    for partition in partitions {
        let mut ranked = place(topic, partition, nodes, nodes.len());
        // A stable sort: nodes with the same number of partitions stay ordered by weight.
        ranked.sort_by_cached_key(|node| load(&holds, node));
        let least = ranked.iter().enumerate();
        let least = least.min_by_key(|(_, node)| load(&leads, node));
        if let Some(at) = least.map(|(at, _)| at) {
            ranked[..=at].rotate_right(1);
        }
        let mut in_rack = BTreeMap::new();
        let mut turn = |rack| {
            *in_rack
                .entry(rack)
                .and_modify(|turn| *turn += 1)
                .or_insert(0)
        };
        let mut turns: Vec<(usize, _)> = ranked
            .iter()
            .map(|it| (registry.rack_of(it.get()).map_or(0, &mut turn), *it))
            .collect();
        turns.sort_by_key(|(turn, _)| *turn);
        let ranked: Vec<_> = turns.iter().take(count).map(|(_, node)| *node).collect();
        if let Some(first) = ranked.first() {
            *leads.entry(*first).or_default() += 1;
        }
        for node in &ranked {
            *holds.entry(*node).or_default() += 1;
        }
        spread.push(ranked);
    }
    spread
}

/// Returns the size of each node's disk in percent of the largest one, at least 1. An unknown size counts as the largest.
pub fn weights(registry: &Registry, nodes: &[NodeId]) -> Vec<u64> {
    let sizes = nodes.iter().map(|id| {
        registry
            .nodes
            .get(id)
            .map_or(0, |info| info.profile.disk_bytes)
    });
    let percent = sizes.clone().max().unwrap_or(0).div_ceil(100);
    sizes
        .map(|size| {
            if size == 0 {
                100
            } else {
                size.div_ceil(percent)
            }
        })
        .collect()
}

/// Returns the `count` nodes with the highest weight for a partition, or all nodes if there are fewer.
fn place(topic: Uuid, partition: u32, nodes: &[NodeId], count: usize) -> Vec<NodeId> {
    let mut weighed: Vec<_> = nodes
        .iter()
        .map(|node| (weight(topic, partition, *node), *node))
        .collect();
    weighed.sort_unstable_by(|a, b| b.cmp(a));
    weighed
        .into_iter()
        .map(|(_, node)| node)
        .take(count)
        .collect()
}

fn weight(topic: Uuid, partition: u32, node: NodeId) -> u64 {
    let (high, low) = topic.0.split_at(8);
    let word = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().expect("half of 16 bytes"));
    let mut hash = mix(word(high));
    hash = mix(hash ^ word(low));
    hash = mix(hash ^ u64::from(partition));
    mix(hash ^ u64::from(node.get().unsigned_abs()))
}

/// The finaliser of SplitMix64 (Steele, Lea, Flood: Fast Splittable Pseudorandom Number Generators, 2014): every bit of the
/// result depends on every bit of `x`.
fn mix(x: u64) -> u64 {
    let mut x = x.wrapping_add(0x9e37_79b9_7f4a_7c15);
    x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    x ^ (x >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(numbers: impl IntoIterator<Item = i32>) -> Vec<NodeId> {
        let node = |number| NodeId::new(number).expect("positive");
        numbers.into_iter().map(node).collect()
    }

    #[test]
    fn placement_is_balanced_and_independent_of_node_order() {
        let (there, back) = (nodes(1..=5), nodes((1..=5).rev()));
        let mut held = BTreeMap::<NodeId, [u32; 2]>::new();
        for partition in 0..1000 {
            let placed = place(Uuid([3; 16]), partition, &there, 3);
            assert_eq!(placed, place(Uuid([3; 16]), partition, &back, 3));
            held.entry(placed[0]).or_default()[0] += 1;
            placed
                .iter()
                .for_each(|node| held.entry(*node).or_default()[1] += 1);
        }
        for (node, [leads, holds]) in held {
            assert!((150..250).contains(&leads), "{node} leads {leads} of 1000");
            assert!((540..660).contains(&holds), "{node} holds {holds} of 1000");
        }
    }

    #[test]
    fn partitions_of_a_topic_are_balanced() {
        let nodes = nodes(1..=3);
        for topic in 0..200 {
            for count in 1..=3 {
                let topic = Uuid([topic; 16]);
                let placed = spread(topic, 0..7, &nodes, &Registry::default(), count);
                let number =
                    |of: &dyn Fn(&Vec<NodeId>) -> bool| placed.iter().filter(|p| of(p)).count();
                for node in &nodes {
                    let leads = number(&|placed| placed[0] == *node);
                    assert!((2..=3).contains(&leads), "{node} leads {leads} of 7");
                    let holds = number(&|placed| placed.contains(node));
                    let even = 7 * count / 3;
                    assert!(
                        (even - 1..=even + 2).contains(&holds),
                        "{node} holds {holds} of 7"
                    );
                }
                assert!(placed.iter().all(|placed| placed.len() == count));
            }
        }
        assert_eq!(
            spread(Uuid([1; 16]), 0..2, &nodes[..1], &Registry::default(), 1).concat(),
            [nodes[0]; 2]
        );
    }

    #[test]
    fn added_node_moves_only_its_own_share() {
        let (before, after) = (nodes(1..=4), nodes(1..=5));
        for partition in 0..500 {
            let old = place(Uuid([9; 16]), partition, &before, 2);
            let new = place(Uuid([9; 16]), partition, &after, 2);
            let came = new.iter().filter(|node| !old.contains(node));
            assert!(came.into_iter().all(|node| node.get() == 5));
        }
        assert_eq!(place(Uuid([9; 16]), 0, &before, 9).len(), 4);
    }
}
