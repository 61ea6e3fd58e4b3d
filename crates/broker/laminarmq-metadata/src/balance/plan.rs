//! Plans moves. The plans are pure functions of a [`ClusterView`].

use super::layout::{Layout, Role};
use super::view::{ClusterView, Condition};
use crate::TopicPartition;
use laminarmq_kafka::Uuid;
use laminarmq_types::limits::{MOVES_PER_NODE_MAX, REPLICATION_DEFAULT};
use laminarmq_types::moves::{MoveCommand, MoveStep, PartitionRevision, Placement, Voting};
use laminarmq_types::registry::NodeState;
use laminarmq_types::topic_names::is_internal;
use std::collections::BTreeMap;

/// What a plan does. Each scope includes the previous ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// Empties nodes that are draining or leaving, and adapts internal topics, and default replication factors, to the nodes.
    Required,
    /// Replaces lost nodes, moves stranded partitions, spreads replicas over racks, and evens out the load.
    Balance,
    /// Includes pinned partitions, and unpins them.
    All,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedMove {
    pub of: PartitionRevision,
    /// The target of the move in progress, if there is one.
    pub from: Vec<u32>,
    pub to: Vec<u32>,
    pub bytes: u64,
    pub voting: Voting,
    placement: Placement,
    replaces_move: bool,
}

impl PlannedMove {
    pub fn into_command(self) -> MoveCommand {
        MoveCommand {
            of: self.of,
            step: MoveStep::request(self.to, self.placement, self.voting),
        }
    }
}

/// The nodes that gain or lose a replica.
fn affected<'a>(from: &'a [u32], to: &'a [u32]) -> impl Iterator<Item = u32> + Clone + 'a {
    from.iter()
        .chain(to)
        .copied()
        .filter(|it| from.contains(it) != to.contains(it))
}

pub fn plan(view: &ClusterView<'_>, scope: Scope) -> Vec<PlannedMove> {
    let is_free = |it: &TopicPartition| scope == Scope::All || it.placement == Placement::Automatic;
    let mut layout = Layout::new(view, |partition| {
        partition.moving.is_none() && is_free(partition) && view.is_available(partition)
    });
    let mut active = view.registry.in_state(NodeState::Active);
    let nodes = active.clone().count();
    // A node that restarts must not cause moves.
    let balances =
        scope > Scope::Required && active.all(|it| view.condition(it.number()) != Condition::Down);
    let due = Vec::from_iter(view.topics.iter().map(|topic| view.due_replicas(topic)));
    for at in 0..layout.partitions.len() {
        let it = &layout.partitions[at];
        if !view.is_available(it.partition) {
            continue;
        }
        if is_internal(&view.topics[it.topic].name) {
            let least = if is_free(it.partition) {
                REPLICATION_DEFAULT
            } else {
                1
            };
            layout.adapt_internal(at, it.nodes.len().max(least).min(nodes), scope);
        } else {
            layout.adapt_unchosen(at, due[it.topic]);
            layout.evacuate(at, scope);
        }
        if balances {
            layout.spread_over_racks(at);
        }
    }
    if scope > Scope::Required {
        layout.move_stranded();
    }
    if balances {
        layout.even_out(Role::Replica);
        layout.even_out(Role::Leader);
    }
    layout.into_moves(scope)
}

/// Plans to give each partition of a topic this many replicas. The error is the number of nodes that are available for one.
pub fn plan_replication(
    view: &ClusterView<'_>,
    topic: Uuid,
    replicas: usize,
) -> Result<Vec<PlannedMove>, usize> {
    let mut layout = Layout::new(view, |_| false);
    let active = view.registry.in_state(NodeState::Active).count();
    for at in 0..layout.partitions.len() {
        let it = &layout.partitions[at];
        if it.of.topic != topic {
            continue;
        }
        // Replicas on nodes that are being emptied need another node later.
        if replicas > it.nodes.len().max(active) {
            return Err(active);
        }
        if layout.resize(at, replicas) != replicas {
            return Err(layout.partitions[at].nodes.len());
        }
    }
    Ok(layout.into_moves(Scope::Required))
}

/// Returns the moves of a plan that can start now, within [`MOVES_PER_NODE_MAX`].
pub fn startable(view: &ClusterView<'_>, mut plan: Vec<PlannedMove>) -> Vec<MoveCommand> {
    let mut busy = BTreeMap::<u32, usize>::new();
    for it in view.topics.iter().flat_map(|topic| &topic.partitions) {
        if it.moving.is_some() && view.is_available(it) {
            affected(it.source_nodes(), it.target_nodes())
                .for_each(|node| *busy.entry(node).or_default() += 1);
        }
    }
    let mut is_whole = true;
    plan.retain(|planned| {
        let nodes = affected(&planned.from, &planned.to);
        let starts = planned.replaces_move
            || nodes.clone().all(|node| {
                busy.get(&node)
                    .is_none_or(|moves| *moves < MOVES_PER_NODE_MAX)
            });
        nodes
            .filter(|_| starts)
            .for_each(|node| *busy.entry(node).or_default() += 1);
        is_whole &= starts;
        starts
    });
    // Leaders change last, or each later plan would change them again.
    plan.retain(|it| is_whole || affected(&it.from, &it.to).next().is_some());
    plan.into_iter().map(PlannedMove::into_command).collect()
}

impl Layout<'_> {
    /// Plans a partition of an internal topic. With two nodes, it has its only voter where the metadata has it: as two voters, it
    /// would stop with either node.
    fn adapt_internal(&mut self, at: usize, replicas: usize, scope: Scope) {
        let registry = self.view.registry;
        let has_one_voter = registry.voters_wanted() == 1;
        let voter = registry.sole_voter().filter(|_| has_one_voter);
        if has_one_voter && voter.is_none() {
            // The voter of the metadata is being chosen, and the partition would have to move again.
            self.partitions[at].is_movable = false;
            return;
        }
        self.resize(at, replicas);
        self.evacuate(at, scope);
        if let (Some(voter), &[first, second]) = (voter, &self.partitions[at].nodes[..])
            && [first, second].contains(&voter.number())
        {
            self.shift(at, first, voter.number());
            self.set_voting(at, Voting::First);
        }
        let it = &mut self.partitions[at];
        it.is_movable &= voter.is_none() && it.voting == Voting::All;
    }

    /// Adds or removes replicas of a partition. Returns their number, which is lower if there are too few nodes.
    fn resize(&mut self, at: usize, replicas: usize) -> usize {
        while self.partitions[at].nodes.len() < replicas
            && let Some(node) = self.receiver(at, None)
        {
            self.edit(at, |nodes| nodes.push(node));
        }
        while self.partitions[at].nodes.len() > replicas.max(1) {
            let spare = self.spare(at);
            self.edit(at, |nodes| nodes.retain(|node| Some(*node) != spare));
        }
        let replicas = self.partitions[at].nodes.len();
        if replicas != 2 {
            self.set_voting(at, Voting::All);
        }
        replicas
    }

    /// Replaces the nodes on which a partition cannot stay.
    fn evacuate(&mut self, at: usize, scope: Scope) {
        let partition = self.partitions[at].partition;
        for position in 0..self.partitions[at].nodes.len() {
            let node = self.partitions[at].nodes[position];
            let is_added = !partition.source_nodes().contains(&node);
            let must_go = match self.view.condition(node) {
                _ if self.view.registry.state_of(node) != Some(NodeState::Active) => true,
                Condition::Lost => is_added || scope > Scope::Required,
                Condition::Closed => is_added && partition.placement == Placement::Automatic,
                Condition::Up | Condition::Down => false,
            };
            if must_go && let Some(to) = self.receiver(at, Some(node)) {
                self.shift(at, node, to);
            }
        }
    }

    fn spread_over_racks(&mut self, at: usize) {
        while self.partitions[at].is_movable
            && let Some(from) = self
                .spare(at)
                .filter(|from| self.in_rack(at, *from, None) > 0)
            && let Some(to) = self.receiver(at, Some(from))
            && self.in_rack(at, to, Some(from)) < self.in_rack(at, from, None)
        {
            self.shift(at, from, to);
        }
    }

    fn into_moves(self, scope: Scope) -> Vec<PlannedMove> {
        let moves = self.partitions.into_iter().filter_map(|placed| {
            let placement = if scope == Scope::All {
                Placement::Automatic
            } else {
                placed.partition.placement
            };
            let from = placed.partition.target_nodes();
            let is_changed = placed.nodes != from
                || placed.voting != placed.partition.target_voting()
                || placement != placed.partition.placement;
            is_changed.then(|| PlannedMove {
                of: placed.of,
                from: from.to_vec(),
                to: placed.nodes,
                bytes: u64::try_from(placed.bytes).expect("it was a u64"),
                voting: placed.voting,
                placement,
                replaces_move: placed.partition.moving.is_some(),
            })
        });
        moves.collect()
    }
}
