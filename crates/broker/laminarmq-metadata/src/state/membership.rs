//! Applies the commands about nodes and moves.

use super::{Applied, MetadataState};
use crate::Topic;
use crate::partition::VOTING_LEVEL;
use crate::topics::ReplicationOrigin;
use laminarmq_types::features::FeatureLevel;
use laminarmq_types::ids::NodeId;
use laminarmq_types::moves::{Goal, MoveCommand, MoveStep, Target};
use laminarmq_types::registry::{NodeCommand, Registry};
use std::sync::Arc;

/// From this level on, the join of a second node changes the topics. A stored join of an earlier level must not.
const ORIGINS_LEVEL: FeatureLevel = FeatureLevel(26);

impl MetadataState {
    pub fn registry(&self) -> &Arc<Registry> {
        &self.registry
    }

    /// What the leader of the metadata group works towards.
    pub fn metadata_target(&self) -> Target {
        let incarnations = self.incarnations();
        let replica = |node: NodeId| incarnations.replica_of(node);
        if !self.registry.is_founded() {
            let replaced = self
                .replaced
                .keys()
                .copied()
                .filter_map(NodeId::from_number);
            return Target::Stable(replaced.map(replica).collect());
        }
        let Registry { voters, nodes, .. } = &*self.registry;
        Target::Metadata(Goal {
            voters: voters.iter().copied().map(replica).collect(),
            learners: nodes
                .keys()
                .copied()
                .filter(|it| !voters.contains(it))
                .map(replica)
                .collect(),
            added: Vec::new(),
        })
    }

    pub(super) fn was_removed(&self, node: u32) -> bool {
        NodeId::from_number(node).is_some_and(|node| self.registry.removed.contains(&node))
    }

    pub(super) fn change_nodes(&mut self, command: NodeCommand) -> Applied {
        let removed = match command {
            NodeCommand::Remove(node) => Some(node),
            _ => None,
        };
        if let Some(node) = removed {
            let mut partitions = self.topics().flat_map(|it| &it.partitions);
            if partitions.any(|it| it.needs(node)) {
                return Applied::NodesUnchanged;
            }
        }
        let was_single = self.registry.nodes.len() == 1;
        if Arc::make_mut(&mut self.registry).apply(command).is_none() {
            return Applied::NodesUnchanged;
        }
        if let Some(node) = removed {
            self.security.remove_node(node);
            self.require_tls_if_due();
        }
        self.nodes
            .retain(|node, _| self.registry.state_of(*node).is_some());
        if was_single && self.registry.nodes.len() > 1 {
            return Applied::SecondNodeJoined(self.unchoose_replication());
        }
        Applied::NodesChanged
    }

    /// Records that the replication factors are defaults, because a single node allows only one. Returns the changed topics.
    fn unchoose_replication(&mut self) -> Vec<Arc<Topic>> {
        let mut changed = Vec::new();
        for topic in self.topics.values_mut() {
            if self.level >= ORIGINS_LEVEL
                && !topic.is_internal()
                && ReplicationOrigin::of(topic) != Some(ReplicationOrigin::Default)
            {
                ReplicationOrigin::Default.store(&mut Arc::make_mut(topic).settings);
                changed.push(Arc::clone(topic));
            }
        }
        changed
    }

    pub(super) fn reassign(
        &mut self,
        moves: Vec<MoveCommand>,
        is_allowed: impl Fn(&Self, &MoveCommand) -> bool,
    ) -> Applied {
        let incarnations = self.incarnations();
        let apply = |command| {
            let MoveCommand { of, step } =
                Some(command).filter(|command| is_allowed(self, command))?;
            let requested = step.requested_nodes().unwrap_or_default();
            // A checkpoint of an earlier level could not store the result.
            let is_early =
                matches!(step, MoveStep::RequestOneVoter { .. }) && self.level < VOTING_LEVEL;
            if is_early || requested.iter().any(|node| self.was_removed(*node)) {
                return None;
            }
            let partition = Arc::make_mut(self.topic_mut(of.topic)?)
                .partitions
                .get_mut(of.partition as usize)?;
            (partition.revision == of.revision && partition.apply(step, &incarnations))
                .then_some(of)
        };
        Applied::Reassigned(moves.into_iter().filter_map(apply).collect())
    }

    pub(super) fn replace_replicas(&mut self, node: u32, incarnation: u32) {
        let Some(node) = NodeId::from_number(node) else {
            return;
        };
        for topic in self.topics.values_mut() {
            for partition in &mut Arc::make_mut(topic).partitions {
                partition.replace(node, incarnation, 1);
            }
        }
    }
}
