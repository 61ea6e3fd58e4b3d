//! An operator who adds, drains and removes nodes, and moves partitions.

use std::sync::Arc;

use laminarmq_metadata::cluster::AddressBook;
use laminarmq_metadata::{Command, Topic};
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::moves::{MoveCommand, MoveStep, Placement};
use laminarmq_types::registry::{NodeCommand, NodeState, Registry};

use super::directory::Directory;
use super::tiering::is_tiered;
use super::world::{Changes, Event, Node, World, number};

const NODES_MAX: usize = 6;

impl World {
    pub(super) fn operate(&mut self) {
        self.within(2_000, Event::Operate);
        let Some(id) = self.pick_node(METADATA_GROUP) else {
            return;
        };
        let registry = Arc::clone(self.running(id).metadata.state().registry());
        if !registry.is_founded() {
            return;
        }
        self.start_joined(&registry);
        let command = match self.random.below(10) {
            _ if self.awaits_growth(id) => Some(self.join()),
            _ if self.is_calm() => self.repair(id, &registry),
            0..2 if self.ids.len() < NODES_MAX => Some(self.join()),
            2..5 if self.awaits_long_outage() => self.repair(id, &registry),
            2 => self.change_node(id, NodeState::Draining),
            3 => {
                self.race(id);
                self.change_node(id, NodeState::Leaving)
            }
            4 => self
                .repair(id, &registry)
                .or_else(|| self.change_node(id, NodeState::Active)),
            _ => self.move_partition(id),
        };
        command.iter().for_each(|command| self.request(id, command));
    }

    /// A second operator acts at the same time, so that both commands are validated against the same state.
    fn race(&mut self, id: NodeId) {
        let command = match self.random.below(4) {
            0 => self.change_node(id, NodeState::Leaving),
            1 => self.change_node(id, NodeState::Draining),
            2 => self.move_partition(id),
            _ => None,
        };
        command.iter().for_each(|command| self.request(id, command));
    }

    fn replicas_min(&self) -> usize {
        if self.changes == Changes::Redundant {
            3
        } else {
            1
        }
    }

    /// A repeated command has no effect, because it has the same address.
    fn join(&self) -> Command {
        let name = (self.nodes.len() + 1).to_string();
        Command::Nodes(NodeCommand::Join {
            node: None,
            address: name.clone(),
            directory: name,
        })
    }

    fn start_joined(&mut self, registry: &Registry) {
        for id in registry.nodes.keys().copied() {
            if self.nodes.contains_key(&id) {
                continue;
            }
            let mut book = AddressBook::of_founders([id]);
            book.learn(registry);
            self.nodes.insert(
                id,
                Node::new(
                    Directory::new(number(id), self.disk_faults, book),
                    &mut self.random,
                ),
            );
            self.ids.push(id);
            self.counts.joins += 1;
            self.start(id);
        }
        // A removed node is not told so if all nodes that it knows are gone too.
        for id in &registry.removed {
            if self.ids.contains(id)
                && self
                    .others(*id)
                    .iter()
                    .all(|it| registry.removed.contains(it))
            {
                self.retire(*id, "the operator stops it");
            }
        }
    }

    /// The nodes that take partitions, and that no command in flight may take out.
    fn staying(&self, registry: &Registry) -> usize {
        registry
            .in_state(NodeState::Active)
            .filter(|it| self.ids.contains(it) && !self.dismissed.contains(it))
            .count()
    }

    /// Adds a node if too few are left for a partition, and removes those that are lost.
    fn repair(&self, id: NodeId, registry: &Registry) -> Option<Command> {
        let partitions = self
            .engine(id)?
            .metadata
            .state()
            .topics()
            .flat_map(|it| &it.partitions);
        if self.staying(registry)
            < partitions
                .map(|it| it.target_nodes().len())
                .max()?
                .max(self.replicas_min())
        {
            return registry
                .in_state(NodeState::Joining)
                .next()
                .is_none()
                .then(|| self.join());
        }
        let mut lost = registry
            .nodes
            .iter()
            .filter(|(id, it)| !self.ids.contains(id) && it.state != NodeState::Leaving);
        Some(Command::Nodes(NodeCommand::SetState(
            *lost.next()?.0,
            NodeState::Leaving,
        )))
    }

    fn change_node(&mut self, id: NodeId, state: NodeState) -> Option<Command> {
        let node = self.random.pick(&self.ids);
        let view = self.engine(id)?.view();
        let is_new = state != NodeState::Active && !self.dismissed.contains(&node);
        // Only a cluster that loses nodes needs an operator who counts them. In the others, the guards must suffice.
        let counts = self.changes == Changes::Redundant;
        if is_new && counts && self.staying(view.registry) <= self.replicas_min() {
            return None;
        }
        let command = view.plan_node_change(node, state).ok()?.command;
        if matches!(command, NodeCommand::Shrink(..)) {
            self.replication.as_mut()?.has_shrunk = true;
        }
        self.dismissed.extend(is_new.then_some(node));
        self.counts.drains += u64::from(state == NodeState::Draining);
        Some(Command::Nodes(command))
    }

    fn move_partition(&mut self, id: NodeId) -> Option<Command> {
        if self.awaits_long_outage() {
            // Otherwise little would be left to evict in the outage.
            return self.move_partition_of(id, |topic| !is_tiered(&topic.name, &topic.settings));
        }
        self.move_partition_of(id, |_| true)
    }

    pub(super) fn move_partition_of(
        &mut self,
        id: NodeId,
        fits: impl Fn(&Topic) -> bool,
    ) -> Option<Command> {
        let (mut random, view) = (self.random.fork(), self.engine(id)?.view());
        let topics = view.topics.iter().filter(|topic| fits(topic));
        let all: Vec<_> = topics.flat_map(|it| it.revisions()).collect();
        let (of, partition) = (!all.is_empty()).then(|| random.pick(&all))?;
        let mut to: Vec<_> = view
            .registry
            .in_state(NodeState::Active)
            .map(NodeId::number)
            .collect();
        to.sort_by_cached_key(|_| random.next());
        to.truncate(random.pick(&[1, 1, 2, 3, 3, 4]).max(self.replicas_min()));
        if partition.moving.is_some() && random.per_mille(500) {
            to = partition.source_nodes().to_vec();
        }
        self.counts.replaced_moves += u64::from(partition.moving.is_some());
        self.choose_replication(id, of.topic);
        let placement = random.pick(&[Placement::Automatic, Placement::Pinned]);
        (to.len() >= self.replicas_min()).then(|| {
            Command::Moves(vec![MoveCommand {
                of,
                step: MoveStep::Request { to, placement },
            }])
        })
    }
}
