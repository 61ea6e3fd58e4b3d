//! Passes the registry between nodes, and runs the balancer of each.

use std::collections::BTreeMap;
use std::time::Duration;

use super::controller::settings_of;
use laminarmq_metadata::Command;
use laminarmq_metadata::balance::{
    BalanceSettings, Balancer, ClusterView, Condition, Replication, Tiers,
};
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use laminarmq_types::registry::{NodeProfile, Registry};

use super::engine::{Engine, Requester};
use super::replication;
use super::world::{Changes, World};

const BALANCE_TICKS: u64 = 5;

/// Short enough for the faults of a run to exceed them.
const SETTINGS: BalanceSettings = BalanceSettings {
    delay: Some(Duration::from_secs(1)),
    node_timeout: Some(Duration::from_secs(5)),
};

impl Engine {
    pub(super) fn view(&self) -> ClusterView<'_> {
        let state = self.metadata.state();
        let mut view = ClusterView {
            registry: state.registry(),
            topics: state.topics().map(|it| &**it).collect(),
            conditions: self
                .liveness
                .unreachable_nodes()
                .iter()
                .map(|it| (it.number(), Condition::Down))
                .collect(),
            sizes: BTreeMap::new(),
            tiers: Tiers::default(),
            replication: Replication::default(),
        };
        if let Some(process) = &self.backup {
            let is_tiered = |topic: &_| settings_of(topic).tiering.is_enabled;
            view.avoid_cut_off(&process.agent.cut_off_nodes(), is_tiered);
        }
        view
    }
}

impl World {
    pub(super) fn learn(&mut self, id: NodeId, registry: &Registry) {
        if self.node(id).directory.book.learn(registry) {
            self.follow_nodes(id);
        }
    }

    pub(super) fn follow_nodes(&mut self, id: NodeId) {
        let node = self.node(id);
        let registry = &node.directory.book.registry;
        node.known.iter().for_each(|it| it.add_joined(registry));
        if let Some(engine) = &mut node.engine {
            engine.liveness.set_others(registry.others(id));
            engine
                .confirmed
                .retain(|it| registry.nodes.contains_key(it));
        }
    }

    /// Exchanges the registry with the nodes that `id` knows and reaches. Returns false if it was removed, and has stopped.
    pub(super) fn exchange_nodes(&mut self, id: NodeId) -> bool {
        for other in self.others(id) {
            let [own, theirs] = [id, other].map(|it| &self.nodes[&it].directory.book.registry);
            if own.revision != theirs.revision && self.reaches(id, other) {
                let (own, theirs) = (own.clone(), theirs.clone());
                self.learn(other, &own);
                self.learn(id, &theirs);
            }
        }
        let was_removed = self.nodes[&id]
            .directory
            .book
            .registry
            .removed
            .contains(&id);
        if was_removed {
            self.counts.removed_nodes += 1;
            self.retire(id, "it was removed");
        }
        !was_removed
    }

    /// Ends a node permanently.
    pub(super) fn retire(&mut self, id: NodeId, why: &str) {
        self.kill(id, why);
        self.ids.retain(|it| *it != id);
    }

    /// The command with which the leader of the metadata founds the registry, once the cluster has its level.
    fn founding(&self, id: NodeId) -> Option<Command> {
        let (node, engine) = (&self.nodes[&id], self.engine(id)?);
        let state = engine.metadata.state();
        let stays_alone = self.changes == Changes::None && self.ids.len() == 1;
        if stays_alone
            || state.registry().is_founded()
            || state.level() < FeatureLevel::PREVIOUS
            || !engine.shard.replica(METADATA_GROUP)?.is_leader()
        {
            return None;
        }
        let directories = node.known.as_ref()?;
        let registry = &node.directory.book.registry;
        Some(Command::Nodes(directories.found(id, registry)))
    }

    pub(super) fn balance(&mut self, id: NodeId, ticks: u64) {
        if !ticks.is_multiple_of(BALANCE_TICKS) || !self.running(id).is_ready {
            return;
        }
        if let Some(command) = self.founding(id) {
            return self.request(id, &command);
        }
        if self.changes == Changes::None {
            return;
        }
        if !self.is_calm() && self.random.per_mille(15) {
            self.running(id).busy_until = ticks + self.random.below(50);
        }
        let mut balancer = self.running(id).balancer.take();
        let engine = self.engine(id).expect("it runs");
        let state = engine.metadata.state();
        let profile = NodeProfile {
            address: id.to_string(),
            rack: (id.get() % 3).to_string(),
            disk_bytes: 1,
        };
        let leader = engine
            .shard
            .replica(METADATA_GROUP)
            .filter(|it| it.is_leader() && state.registry().is_founded());
        let commands = match (state.registry().describe(id, &profile), leader) {
            (Some(command), _) => vec![Command::Nodes(command)],
            (None, None) => return,
            (None, Some(leader)) => {
                let members = leader.may_change_members().then(|| leader.members());
                let delay = SETTINGS.delay.filter(|_| self.changes != Changes::Pair);
                let settings = BalanceSettings { delay, ..SETTINGS };
                let mut view = engine.view();
                if self.replication.is_some() {
                    view.replication.default = replication::DEFAULT;
                }
                balancer.get_or_insert(Balancer::new(settings)).step(
                    view,
                    members,
                    Duration::from_micros(self.clock.now().0),
                )
            }
        };
        self.running(id).balancer = balancer;
        for command in &commands {
            if let Command::Moves(moves) = command {
                self.check_resized(id, moves);
            }
        }
        for command in &commands {
            self.request(id, command);
        }
    }

    pub(super) fn request(&mut self, id: NodeId, command: &Command) {
        let command = command.clone().guarded();
        self.note(format_args!("{id} proposes {command:?}"));
        self.propose(id, &command.encode().into(), Requester::Administrator);
    }
}
