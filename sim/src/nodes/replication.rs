//! Checks the replication factors that follow the cluster, against what the operator has chosen.

use std::collections::BTreeSet;

use laminarmq_kafka::Uuid;
use laminarmq_metadata::MetadataState;
use laminarmq_metadata::topics::ReplicationOrigin;
use laminarmq_types::ids::NodeId;
use laminarmq_types::moves::MoveCommand;
use laminarmq_types::registry::NodeState;

use super::topics::TOPIC;
use super::world::{Changes, World};

/// The default replication factor of the cluster.
pub(super) const DEFAULT: usize = 3;

/// Exists in the scenario in which topics grow and shrink with the cluster.
#[derive(Debug, Default)]
pub(super) struct FollowedReplication {
    /// The topics whose factor the operator has ever tried to choose.
    chosen: BTreeSet<Uuid>,
    /// Whether the operator has confirmed that topics lose replicas. Until they have, they may have more than there are nodes.
    pub(super) has_shrunk: bool,
}

impl World {
    /// Whether a cluster that began with too few nodes for the default has its topic now, and has yet to get more nodes.
    pub(super) fn awaits_growth(&self, id: NodeId) -> bool {
        let has_topic = |state: &MetadataState| state.topic(TOPIC).is_some();
        self.replication.is_some()
            && self.changes == Changes::Any
            && self.nodes.len() < DEFAULT
            && self.state_of(id).is_some_and(has_topic)
    }

    /// Sometimes makes the number of replicas of a requested move a choice. Otherwise the topic keeps following the cluster.
    pub(super) fn choose_replication(&mut self, id: NodeId, topic: Uuid) {
        if self.replication.is_none() || !self.random.per_mille(100) {
            return;
        }
        let state = self.running(id).metadata.state();
        let command =
            (state.topic_by_id(topic)).and_then(|topic| ReplicationOrigin::Client.command(topic));
        if let Some((command, replication)) = command.zip(self.replication.as_mut()) {
            replication.chosen.insert(topic);
            self.request(id, &command);
        }
    }

    /// Counts the moves of the balancer of a node that change the number of replicas of a user's topic.
    ///
    /// # Panics
    ///
    /// If the factor was chosen, or is lowered further than the nodes require.
    pub(super) fn check_resized(&mut self, id: NodeId, moves: &[MoveCommand]) {
        let (mut grown, mut lowered) = (0, 0);
        let state = self.running(id).metadata.state();
        let active = state.registry().in_state(NodeState::Active).count();
        for MoveCommand { of, step } in moves {
            let topic = state
                .topic_by_id(of.topic)
                .expect("the plan is for this state");
            let before = topic.partitions[of.partition as usize].target_nodes().len();
            let after = step.requested_nodes().map_or(before, <[u32]>::len);
            if topic.is_internal() || after == before {
                continue;
            }
            let is_chosen = ReplicationOrigin::of(topic) == Some(ReplicationOrigin::Client);
            let expected = if after > before { DEFAULT } else { active };
            assert!(
                !is_chosen && after == expected,
                "with {active} active nodes, node {id} plans {after} replicas for {topic:x?}"
            );
            grown += u64::from(after > before);
            lowered += u64::from(after < before);
        }
        self.counts.grown_partitions += grown;
        self.counts.lowered_partitions += lowered;
    }

    /// Returns the reason unless each topic without an explicit factor has the default, if there are enough nodes.
    pub(super) fn lacking_replicas(&self, state: &MetadataState) -> Option<String> {
        let chosen = &self.replication.as_ref()?.chosen;
        let active = state.registry().in_state(NodeState::Active).count();
        let unchosen =
            (state.topics()).filter(|topic| !topic.is_internal() && !chosen.contains(&topic.id));
        let mut partitions = unchosen.flat_map(|topic| &topic.partitions);
        let short =
            partitions.find(|partition| active >= DEFAULT && partition.nodes.len() < DEFAULT);
        short.map(|partition| format!("too few replicas: {partition:x?}"))
    }
}
