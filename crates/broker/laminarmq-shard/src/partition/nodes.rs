//! Ticks, unreachable nodes, and transfers of the leadership.

use super::{Outputs, Partition};
use crate::ShardTypeConfig;
use laminarmq_replica::{GroupId, ReplicaId, Role};
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::NODE_TIMEOUT_TICKS;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

impl<O: ShardTypeConfig> Partition<O> {
    /// Prepares for closing the partition. Returns whether work remains.
    pub(crate) fn prepare_close(&mut self) -> bool {
        if let Some(successor) = self.successor(|_| true) {
            // It takes over immediately instead of after an election timeout.
            self.replica.transfer_leadership(successor);
            return true;
        }
        self.replica.prepare_close()
    }

    /// See [`Input::TransferLeader`](crate::Input::TransferLeader). The partition rejects writes during a transfer, so none
    /// is started that would take long or be undone.
    pub(crate) fn transfer_leadership(&mut self, to: NodeId) {
        if let Some(successor) = self.ready_voter_on(to)
            && !self
                .share_groups
                .as_mut()
                .is_some_and(|it| it.delays_handover(to))
        {
            self.replica.transfer_leadership(successor);
        }
    }

    /// Starts a transfer that has waited for the workers of share groups. Returns whether that wait has ended.
    pub(crate) fn hand_over_if_drained(&mut self) -> bool {
        let due = self.share_groups.as_mut().and_then(|it| it.tick());
        if let Some(successor) = due.and_then(|to| self.ready_voter_on(to)) {
            self.replica.transfer_leadership(successor);
        }
        due.is_some()
    }

    fn ready_voter_on(&self, to: NodeId) -> Option<ReplicaId> {
        // The next leader could not withdraw batches that wait for full disks.
        let is_blocked = !self.quorum_has_room() && self.replica.has_uncommitted_data();
        if is_blocked || self.replica.members().is_joint() || self.space.full_nodes().contains(&to)
        {
            return None;
        }
        let is_ready = |id: &ReplicaId| {
            NodeId::of(*id) == Some(to) && self.in_sync.contains(*id) && self.is_fit(*id)
        };
        self.replica.members().voters.iter().copied().find(is_ready)
    }

    /// Returns the active voter with the longest matching log among those that `may` accepts, a fit one if possible. `None` if
    /// this replica is not the leader.
    pub(super) fn successor(&self, may: impl Fn(ReplicaId) -> bool) -> Option<ReplicaId> {
        let voters = self.replica.members().voters.iter();
        let voters = voters.filter(|voter| may(**voter));
        let known = voters.filter_map(|voter| Some((self.replica.progress(*voter)?, *voter)));
        let active = known.filter(|(progress, _)| progress.active);
        let best = active.max_by_key(|(progress, voter)| {
            (
                self.is_fit(*voter),
                progress.matched,
                rank(self.group, *voter),
            )
        });
        best.map(|(_, voter)| voter)
    }

    /// Handles a tick. Returns whether the partition has work to do.
    pub(crate) fn tick(&mut self, unreachable: &[NodeId], out: &mut Outputs<O>) -> bool {
        let has_room = self.make_room_for_backlog(out);
        let was_leader = self.replica.is_leader();
        if self.has_members_on(unreachable) {
            self.replica.unquiesce(NODE_TIMEOUT_TICKS);
            self.replica
                .suspect(|id| NodeId::of(id).is_some_and(|node| unreachable.contains(&node)));
        }
        let has_work = self.replica.tick() || has_room;
        let has_lost_quorum = was_leader && !self.replica.is_leader();
        if has_lost_quorum || self.replica.role() == Role::PreCandidate {
            self.refuse_uncommitted(out);
        }
        let replica = &self.replica;
        let all_told =
            self.in_sync.len() == replica.members().voters.len() + self.non_voting().count();
        if !replica.is_leader() || (replica.is_quiesced() || replica.is_only_member()) && all_told {
            // In such a group all replicas are in sync.
            return has_work;
        }
        let before = self.in_sync();
        let is_news = self.see_in_sync();
        self.isr_shrank |= self.in_sync() < before;
        is_news || has_work
    }

    /// Reports to the replica that the messages last sent to this node may be lost.
    pub(crate) fn unreachable(&mut self, node: NodeId) {
        let there = |member: &ReplicaId| NodeId::of(*member) == Some(node);
        let there: Vec<_> = self.members().filter(there).collect();
        for member in there {
            self.replica.report_unreachable(member);
        }
    }

    /// Reports to the replica that the process of this node has ended.
    pub(crate) fn node_down(&mut self, node: NodeId) {
        let is_there = |id: &ReplicaId| NodeId::of(*id) == Some(node);
        if let Some(leader) = self.replica.leader().filter(is_there) {
            self.replica.report_down(leader);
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
