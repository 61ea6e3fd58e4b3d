//! What the caller reports about the nodes of the other members. A wrong report may cause an election, and nothing else.

use laminarmq::LogEnv;

use crate::replica::Replica;
use crate::{ReplicaId, Role};

impl<E: LogEnv> Replica<E> {
    /// Reports that the connection to a peer was lost: messages in flight to it count as lost.
    pub fn report_unreachable(&mut self, peer: ReplicaId) {
        if !self.ended && self.install.is_none() && self.halt.is_none() {
            self.record_activity();
            self.consensus.unreachable(peer);
        }
    }

    /// Reports that the process of a peer has ended. If that was the leader, the election starts without the minimum timeout.
    pub fn report_down(&mut self, peer: ReplicaId) {
        if self.takes_part() && self.role() == Role::Follower && self.leader() == Some(peer) {
            self.record_activity();
            self.consensus.end_lease();
        }
    }

    /// Reports the members whose nodes send no heartbeats, before each tick while there are any. An isolated leader then steps down
    /// sooner, and the others replace it sooner.
    pub fn suspect(&mut self, is_unreachable: impl Fn(ReplicaId) -> bool) {
        if self.takes_part() {
            self.consensus
                .suspect(&self.members.members, is_unreachable);
        }
    }

    /// Sets whether this replica should not lead, for instance because its disk is slow. It then campaigns only if no other replica
    /// has won an election for several timeouts.
    pub fn set_reluctant(&mut self, is_reluctant: bool) {
        self.is_reluctant = is_reluctant;
    }

    /// As leader: becomes a follower without a successor, so that the others elect one.
    pub fn step_down(&mut self) {
        if !self.ended && self.is_leader() {
            self.record_activity();
            self.consensus.become_follower();
        }
    }

    /// Whether the replica has timers.
    pub(super) fn takes_part(&self) -> bool {
        !self.ended && !self.uninitialized && self.install.is_none() && self.halt.is_none()
    }
}
