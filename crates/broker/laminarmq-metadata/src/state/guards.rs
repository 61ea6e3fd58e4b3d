//! Validates commands again when they are applied. A node validates a request against its own state, which lacks the commands that
//! are in flight: two requests can each be valid, and not both.
//!
//! Guarded commands keep these invariants:
//!
//! - No partition of a user's topic is to have more replicas than there are active nodes, so every removal can end. After a
//!   confirmed `Shrink`, a topic with a default replication factor has more until the balancer has lowered it.
//! - Only active nodes get new replicas.
//! - The voters of the metadata group are chosen for the present nodes.
//!
//! The guards are part of the format: every node must reach the same result, so a change of them needs a new feature level.

use super::{Applied, MetadataState};
use crate::move_plan::{check_nodes_left, check_target};
use crate::{Command, CreateTopic, GuardError, NodeError, Topic};
use laminarmq_types::ids::NodeId;
use laminarmq_types::moves::MoveCommand;
use laminarmq_types::registry::{NodeCommand, NodeState};
use laminarmq_types::topic_names::is_internal;

impl MetadataState {
    pub(super) fn apply_guarded(&mut self, command: Command) -> Applied {
        let checked = match command {
            Command::Moves(moves) => return self.reassign(moves, Self::allows_move),
            Command::CreateTopic(ref create) => self.check_new_topic(create),
            Command::AddPartitions { ref replicas, .. } => self.check_active(replicas),
            Command::Nodes(NodeCommand::SetState(node, state)) => {
                self.check_state(node, state, |_| true)
            }
            Command::Nodes(NodeCommand::Shrink(node, state)) => {
                self.check_state(node, state, |topic| !topic.has_unchosen_replication())
            }
            Command::Nodes(NodeCommand::SetVoters(ref voters)) => self.check_voters(voters),
            _ => Ok(()),
        };
        match checked {
            Ok(()) => self.apply(command),
            Err(error) => Applied::Rejected(error),
        }
    }

    fn allows_move(&self, MoveCommand { of, step }: &MoveCommand) -> bool {
        let Some(to) = step.requested_nodes() else {
            return true;
        };
        self.topic_by_id(of.topic).is_some_and(|topic| {
            let partition = topic.partitions.get(of.partition as usize);
            partition
                .is_some_and(|partition| check_target(&self.registry, topic, partition, to).is_ok())
        })
    }

    fn check_new_topic(&self, create: &CreateTopic) -> Result<(), GuardError> {
        if self.topic(&create.name).is_some() {
            // The command has no effect, and its own result says why.
            return Ok(());
        }
        match self.lookalike(&create.name) {
            Some(other) if !is_internal(&create.name) => {
                Err(GuardError::Lookalike(other.name.clone()))
            }
            _ => self.check_active(&create.replicas),
        }
    }

    fn check_active(&self, replicas: &[Vec<u32>]) -> Result<(), GuardError> {
        let is_inactive = |node: &&u32| {
            self.registry.is_founded() && self.registry.state_of(**node) != Some(NodeState::Active)
        };
        let inactive = replicas.iter().flatten().find(is_inactive);
        inactive.map_or(Ok(()), |node| Err(GuardError::Inactive(*node)))
    }

    fn check_state(
        &self,
        node: NodeId,
        state: NodeState,
        keeps_replicas: fn(&Topic) -> bool,
    ) -> Result<(), GuardError> {
        let present = self.registry.state_of(node.number());
        let present = present.ok_or(NodeError::Unknown(node))?;
        if state == NodeState::Active || state == present {
            return Ok(());
        }
        let topics = self
            .topics()
            .map(|it| &**it)
            .filter(|topic| keeps_replicas(topic));
        Ok(check_nodes_left(&self.registry, topics, node)?)
    }

    fn check_voters(&self, voters: &[NodeId]) -> Result<(), GuardError> {
        let stays = |voter: &NodeId| self.registry.staying().any(|node| node == *voter);
        if voters.len() == self.registry.voters_wanted() && voters.iter().all(stays) {
            Ok(())
        } else {
            Err(GuardError::Voters)
        }
    }
}

#[cfg(test)]
mod tests;
