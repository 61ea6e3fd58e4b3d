//! Reacts to other nodes: unreachable ones, and those that lost their data directories.

use super::{Partition, next};
use crate::ids::{Incarnations, NodeId};
use crate::limits::NODE_TIMEOUT_TICKS;
use crate::shard::{ShardTypeConfig, replica_replacement};
use laminarmq_replica::{GroupId, ReplicaId, Token};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

impl<O: ShardTypeConfig> Partition<O> {
    /// Prepares for closing the partition. Returns whether work remains.
    pub(in crate::shard) fn prepare_close(&mut self) -> bool {
        if let Some(successor) = self.successor(|_| true) {
            // It takes over immediately instead of after an election timeout.
            self.replica.transfer_leadership(successor);
            return true;
        }
        self.replica.prepare_close()
    }

    /// See [`Input::TransferLeader`](crate::shard::Input::TransferLeader). The partition rejects writes during a transfer, so none
    /// is started that would take long or be undone.
    pub(in crate::shard) fn transfer_leadership(&mut self, to: NodeId) {
        if self.replica.members().is_joint() || self.space.full_nodes().contains(&to) {
            return;
        }
        let is_ready = |id: &ReplicaId| NodeId::of(*id) == Some(to) && self.in_sync.contains(*id);
        if let Some(successor) = self.replica.members().voters.iter().copied().find(is_ready) {
            self.replica.transfer_leadership(successor);
        }
    }

    /// Returns the active voter with the longest matching log among those that `may` accepts. `None` if
    /// this replica is not the leader.
    pub(super) fn successor(&self, may: impl Fn(ReplicaId) -> bool) -> Option<ReplicaId> {
        let voters = self.replica.members().voters.iter();
        let voters = voters.filter(|voter| may(**voter));
        let known = voters.filter_map(|voter| Some((self.replica.progress(*voter)?, *voter)));
        let active = known.filter(|(progress, _)| progress.active);
        let best =
            active.max_by_key(|(progress, voter)| (progress.matched, rank(self.group, *voter)));
        best.map(|(_, voter)| voter)
    }

    /// Handles a tick. Returns whether the partition has work to do.
    pub(in crate::shard) fn tick(&mut self, unreachable: &[NodeId]) -> bool {
        if self.replica.is_quiesced() && self.has_members_on(unreachable) {
            self.replica.unquiesce(NODE_TIMEOUT_TICKS);
        }
        let has_work = self.replica.tick();
        let replica = &self.replica;
        let all_told = self.in_sync.len() == replica.members().voters.len();
        if !replica.is_leader() || replica.is_quiesced() && all_told {
            // In a quiesced group all replicas are in sync.
            return has_work;
        }
        let before = self.in_sync();
        let is_news = self.see_in_sync();
        self.isr_shrank |= self.in_sync() < before;
        is_news || has_work
    }

    /// Proposes the next membership change that replaces replicas lost with their nodes' data directories.
    /// Returns whether the partition has work to do.
    pub(in crate::shard) fn replace_lost(
        &mut self,
        incarnations: &Incarnations,
        token: &mut Token,
    ) -> bool {
        let replica = &self.replica;
        if !replica.leads_in_full() {
            return false;
        }
        let caught_up = |learner| replica.is_caught_up(learner);
        let members = replica.members();
        let Some(step) =
            replica_replacement::next_step(members, incarnations, replica.id(), caught_up)
        else {
            return false;
        };
        // Rejected while the previous change is in progress; the next tick retries.
        let proposed = self.replica.propose_membership(&step, next(token));
        if proposed.is_ok() {
            tracing::info!(group = %self.group, ?step, "replacing a lost replica");
        }
        proposed.is_ok()
    }

    /// Reports to the replica that the messages last sent to this node may be lost.
    pub(in crate::shard) fn unreachable(&mut self, node: NodeId) {
        let there = |member: &ReplicaId| NodeId::of(*member) == Some(node);
        let there: Vec<_> = self.members().filter(there).collect();
        for member in there {
            self.replica.report_unreachable(member);
        }
    }

    fn has_members_on(&self, nodes: &[NodeId]) -> bool {
        let is_there = |node: NodeId| nodes.contains(&node);
        !nodes.is_empty()
            && self
                .members()
                .any(|id| NodeId::of(id).is_some_and(is_there))
    }

    fn members(&self) -> impl Iterator<Item = ReplicaId> {
        let members = self.replica.members();
        let all = [&members.voters, &members.learners, &members.outgoing];
        all.into_iter().flatten().copied()
    }
}

/// Orders equally good successors differently in each group, so that the leaderships of a node are spread over the others.
fn rank(group: GroupId, voter: ReplicaId) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((group.get(), voter.get()))
}
