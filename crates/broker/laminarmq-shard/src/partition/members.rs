//! Changes the members of a group towards its [`Target`], while this replica leads it.

use super::{Outputs, Partition, next};
use crate::reconfiguration::{self, Follower, Step};
use crate::{Output, ShardTypeConfig, replica_replacement};
use laminarmq_replica::{Flush, ReplicaId, Token};
use laminarmq_types::limits::MOVE_REPORT_TICKS;
use laminarmq_types::moves::{
    Goal, LeaderReport, MoveCommand, MoveStep, PartitionRevision, Target,
};

impl<O: ShardTypeConfig> Partition<O> {
    pub(crate) fn set_target(&mut self, target: Target) {
        (self.target, self.report_in) = (Some(Box::new(target)), 0);
    }

    /// Takes the next step, at a tick. Returns whether the partition has work to do.
    pub(crate) fn change_members(&mut self, token: &mut Token, out: &mut Outputs<O>) -> bool {
        let replica = &self.replica;
        if !replica.may_change_members() {
            return false;
        }
        let members = replica.members();
        let me = replica.id();
        let towards = |goal| reconfiguration::next_step(members, goal, me, |id| self.follower(id));
        let none = Goal::default();
        let step = match self.target.as_deref() {
            // Any leader completes a joint change.
            Some(Target::Move { goal, .. }) if members.is_joint() => towards(goal),
            _ if members.is_joint() => towards(&none),
            None => Step::Wait,
            Some(Target::Stable(current)) => {
                replica_replacement::next_step(members, current, me, |id| replica.is_caught_up(id))
                    .map_or(Step::Wait, Step::Change)
            }
            Some(Target::Metadata(goal)) => towards(goal),
            Some(Target::Move { of, claimed, .. }) if *claimed != Some(replica.leader_epoch()) => {
                let may_have_lost = members.is_sole_voter(me) && replica.flush() == Flush::Os;
                self.report(
                    *of,
                    if may_have_lost {
                        MoveStep::Restart
                    } else {
                        MoveStep::Claim
                    },
                    out,
                );
                Step::Wait
            }
            Some(Target::Move { of, goal, .. }) => {
                let step = towards(goal);
                if step == Step::Reached {
                    self.report(*of, MoveStep::Finish, out);
                }
                step
            }
        };
        match step {
            Step::Change(_) if self.replica.lacks_members_entry() => {
                self.replica.pad_to_members_entry().is_ok()
            }
            // A learner counts as caught up only once it has the entry of the members.
            Step::Wait if self.replica.lacks_members_entry() && self.has_learners() => {
                self.replica.pad_to_members_entry().is_ok()
            }
            Step::Wait | Step::Reached => false,
            Step::TransferLeadership(to) => {
                self.replica.transfer_leadership(self.unless_full(to));
                true
            }
            Step::Change(change) => {
                tracing::debug!(group = %self.group, ?change, "changing the members of a partition");
                let members = self.replica.members();
                if members.learners.is_empty() && !members.is_joint() {
                    self.evict_for_new_replica(token);
                }
                // The next tick retries a rejected change.
                self.replica
                    .propose_membership(&change, next(token))
                    .is_ok()
            }
        }
    }

    fn has_learners(&self) -> bool {
        !self.replica.members().learners.is_empty()
    }

    /// The replicas that can be in sync without a vote: the copies of an internal topic with a sole voter.
    pub(super) fn non_voting(&self) -> impl Iterator<Item = &ReplicaId> {
        let members = self.replica.members();
        let has_copies = self.replica.has_copies() && members.voters.len() == 1;
        // A voter that is losing its vote counts already: the end of that change is no change of the ISR, and is not reported.
        let learners = members.learners.iter().chain(&members.learners_next);
        learners.filter(move |_| has_copies)
    }

    /// The size of the ISR for clients and metrics. Replicas without a vote count for no acknowledgement.
    pub(super) fn in_sync_with_non_voting(&self) -> u32 {
        let copies = self.non_voting().map(|id| self.in_sync.contains(*id));
        self.in_sync() + copies.map(u32::from).sum::<u32>()
    }

    fn follower(&self, id: ReplicaId) -> Follower {
        if self.is_in_sync(id) {
            Follower::Ready
        } else if self.in_sync.contains(id) && !self.replica.knows_members(id) {
            Follower::Uninformed
        } else {
            Follower::Behind
        }
    }

    fn report(
        &mut self,
        of: PartitionRevision,
        step: fn(LeaderReport) -> MoveStep,
        out: &mut Outputs<O>,
    ) {
        if self.report_in > 0 {
            self.report_in -= 1;
            return;
        }
        self.report_in = MOVE_REPORT_TICKS;
        let step = step(LeaderReport {
            leader: self.replica.id(),
            term: self.replica.leader_epoch(),
            members: self.replica.membership().clone(),
        });
        out.push(Output::Move(Box::new(MoveCommand { of, step })));
    }
}
