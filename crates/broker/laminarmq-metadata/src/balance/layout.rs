//! The assignments of all partitions while a plan is made, with the load of each node.

use super::view::{ClusterView, Condition};
use crate::{TopicPartition, weights};
use laminarmq_types::moves::{PartitionRevision, Voting};
use laminarmq_types::registry::NodeState;
use std::collections::{BTreeMap, BTreeSet};

/// What is spread over the nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Replica,
    /// The first node of a partition.
    Leader,
}

pub(super) struct Placed<'a> {
    pub(super) of: PartitionRevision,
    pub(super) partition: &'a TopicPartition,
    /// Position of its topic in the view.
    pub(super) topic: usize,
    /// The planned nodes.
    pub(super) nodes: Vec<u32>,
    pub(super) voting: Voting,
    pub(super) bytes: i128,
    /// Whether it may move only to even out the load.
    pub(super) is_movable: bool,
}

#[derive(Default)]
pub(super) struct Load {
    /// Positions in [`Layout::partitions`].
    pub(super) partitions: BTreeSet<usize>,
    pub(super) bytes: i128,
    pub(super) weight: i128,
    by_topic: BTreeMap<usize, i64>,
}

pub(super) struct Layout<'a> {
    pub(super) view: &'a ClusterView<'a>,
    pub(super) partitions: Vec<Placed<'a>>,
    /// By role, the load of each node that takes partitions.
    loads: [BTreeMap<u32, Load>; 2],
    /// By node that takes partitions, the bytes that are left for partitions that grow.
    pub(super) space: BTreeMap<u32, u64>,
}

/// Resolution of loads per weight.
const SCALE: i128 = 1 << 20;

impl Load {
    /// The number of partitions per weight, with `more` of them.
    pub(super) fn count_level(&self, more: usize) -> i128 {
        (self.partitions.len() + more) as i128 * SCALE / self.weight
    }

    pub(super) fn byte_level(&self) -> i128 {
        self.bytes * SCALE / self.weight
    }

    pub(super) fn of_topic(&self, topic: usize) -> i64 {
        self.by_topic.get(&topic).copied().unwrap_or(0)
    }
}

impl<'a> Layout<'a> {
    /// Moves in progress count as finished.
    pub(super) fn new(
        view: &'a ClusterView<'a>,
        is_movable: impl Fn(&TopicPartition) -> bool,
    ) -> Self {
        let active = view.registry.in_state(NodeState::Active);
        let open: Vec<_> = active
            .filter(|it| view.condition(it.number()) == Condition::Up)
            .collect();
        // Leading takes processor time and bandwidth, not disk space.
        let loads = [weights(view.registry, &open), vec![1; open.len()]].map(|weights| {
            let loads = weights.into_iter().map(|weight| Load {
                weight: weight.into(),
                ..Load::default()
            });
            open.iter().map(|node| node.number()).zip(loads).collect()
        });
        let mut partitions = Vec::new();
        for (topic, it) in view.topics.iter().enumerate() {
            partitions.extend(it.revisions().map(|(of, partition)| {
                Placed {
                    of,
                    partition,
                    topic,
                    nodes: partition.target_nodes().to_vec(),
                    voting: partition.target_voting(),
                    bytes: view
                        .sizes
                        .get(&partition.group)
                        .copied()
                        .unwrap_or(0)
                        .into(),
                    is_movable: is_movable(partition),
                }
            }));
        }
        // Fibonacci hashing: any run of them is a sample of all topics.
        partitions.sort_by_key(|it| it.partition.group.0.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let space_of = |node: u32| (node, view.space_for_copies(node));
        let mut layout = Self {
            space: open.iter().map(|node| space_of(node.number())).collect(),
            view,
            partitions,
            loads,
        };
        (0..layout.partitions.len()).for_each(|at| layout.count(at, 1));
        layout
    }

    pub(super) fn loads(&self, role: Role) -> &BTreeMap<u32, Load> {
        &self.loads[role as usize]
    }

    /// Adds a partition to the loads of its nodes, or subtracts it.
    fn count(&mut self, at: usize, sign: i64) {
        let Placed {
            nodes,
            bytes,
            topic,
            voting,
            ..
        } = &self.partitions[at];
        // Sole voters are all on one node. Counting them would move the leaders of users' topics to the other one.
        let leaders = usize::from(*voting == Voting::All);
        for (loads, count) in self.loads.iter_mut().zip([nodes.len(), leaders]) {
            for node in nodes.iter().take(count) {
                let Some(load) = loads.get_mut(node) else {
                    continue;
                };
                load.bytes += bytes * i128::from(sign);
                *load.by_topic.entry(*topic).or_default() += sign;
                if sign > 0 {
                    load.partitions.insert(at);
                } else {
                    load.partitions.remove(&at);
                }
            }
        }
    }

    pub(super) fn edit(&mut self, at: usize, change: impl FnOnce(&mut Vec<u32>)) {
        self.count(at, -1);
        change(&mut self.partitions[at].nodes);
        self.count(at, 1);
    }

    pub(super) fn set_voting(&mut self, at: usize, voting: Voting) {
        self.count(at, -1);
        self.partitions[at].voting = voting;
        self.count(at, 1);
    }

    /// Exchanges two nodes in a partition: `to` gets the position of `from`, and `from` that of `to`, if it has one.
    pub(super) fn shift(&mut self, at: usize, from: u32, to: u32) {
        self.edit(at, |nodes| {
            for node in nodes.iter_mut().filter(|node| [from, to].contains(node)) {
                *node = if *node == from { to } else { from };
            }
        });
    }

    pub(super) fn may_shift(&self, role: Role, at: usize, from: u32, to: u32) -> bool {
        let Placed {
            nodes, is_movable, ..
        } = &self.partitions[at];
        *is_movable
            && match role {
                Role::Leader => nodes.contains(&to),
                Role::Replica => {
                    !nodes.contains(&to)
                        && self.in_rack(at, to, Some(from)) <= self.in_rack(at, from, None)
                }
            }
    }

    /// The number of other replicas of a partition in the rack of `node`, without the one that is leaving.
    pub(super) fn in_rack(&self, at: usize, node: u32, leaving: Option<u32>) -> usize {
        let rack_of = |node: u32| self.view.registry.rack_of(node.cast_signed());
        let Some(rack) = rack_of(node) else { return 0 };
        let others = self.partitions[at]
            .nodes
            .iter()
            .filter(|it| **it != node && Some(**it) != leaving);
        others.filter(|it| rack_of(**it) == Some(rack)).count()
    }

    /// The best node for another replica of a partition.
    pub(super) fn receiver(&self, at: usize, leaving: Option<u32>) -> Option<u32> {
        self.receiver_among(at, leaving, |_| true)
    }

    /// As [`Self::receiver`], among the nodes that are eligible.
    pub(super) fn receiver_among(
        &self,
        at: usize,
        leaving: Option<u32>,
        is_eligible: impl Fn(u32) -> bool,
    ) -> Option<u32> {
        let Placed {
            nodes,
            partition,
            topic,
            ..
        } = &self.partitions[at];
        let free = self
            .loads(Role::Replica)
            .iter()
            .filter(|(node, _)| !nodes.contains(node) && is_eligible(**node));
        let best = free.min_by_key(|(node, load)| {
            let needs_copy = !partition.nodes.contains(node);
            (
                self.in_rack(at, **node, leaving),
                needs_copy,
                load.count_level(1),
                load.of_topic(*topic),
                load.byte_level(),
            )
        });
        best.map(|(node, _)| *node)
    }

    /// The replica that a partition can spare best.
    pub(super) fn spare(&self, at: usize) -> Option<u32> {
        self.partitions[at]
            .nodes
            .iter()
            .copied()
            .max_by_key(|node| {
                let level = self
                    .loads(Role::Replica)
                    .get(node)
                    .map(|load| load.count_level(0));
                (level.is_none(), self.in_rack(at, *node, None), level)
            })
    }
}
