//! The steps from the members of a group to those of a [`Goal`]. Each follows from the current members, so a new leader needs no
//! memory.
//!
//! 1. The new replicas become learners, and catch up.
//! 2. One joint change makes them voters, and the old voters learners. A leader among those transfers the leadership first.
//! 3. The old replicas are removed once the new voters know the end of that change. Until then they answer requests for votes: a
//!    voter that is still in the joint configuration needs them.

use laminarmq_replica::{MemberStep, Membership, MembershipChange, ReplicaId};
use laminarmq_types::moves::Goal;

/// The state of a member, as its leader sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Follower {
    /// It does not respond, or is catching up.
    Behind,
    /// It is in sync, but does not know yet that the last membership change is committed.
    Uninformed,
    Ready,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    Wait,
    Change(MembershipChange),
    TransferLeadership(ReplicaId),
    Reached,
}

/// Returns the next step of the leader `me`.
pub(super) fn next_step(
    members: &Membership,
    goal: &Goal,
    me: ReplicaId,
    state: impl Fn(ReplicaId) -> Follower,
) -> Step {
    let is_ready = |id: &ReplicaId| *id == me || state(*id) == Follower::Ready;
    let enter = |steps| Step::Change(MembershipChange::Enter(steps));
    if members.is_joint() {
        if members.voters.contains(&me) {
            return Step::Change(MembershipChange::Leave);
        }
        let mut voters = goal.voters.iter().chain(&members.voters);
        let successor = voters.find(|id| members.voters.contains(id) && is_ready(id));
        return successor.map_or(Step::Wait, |id| Step::TransferLeadership(*id));
    }
    let wanted = || goal.voters.iter().chain(&goal.learners);
    let missing: Vec<_> = wanted()
        .copied()
        .filter(|id| !members.contains(*id))
        .map(MemberStep::Learner)
        .collect();
    if !missing.is_empty() {
        return enter(missing);
    }
    let promoted = || goal.voters.iter().filter(|id| !members.voters.contains(id));
    let has_majority = goal.voters.iter().filter(|id| is_ready(id)).count() * 2 > goal.voters.len();
    let is_uninformed = |id: &ReplicaId| *id != me && state(*id) == Follower::Uninformed;
    if !has_majority
        || !promoted().chain(&goal.added).all(is_ready)
        || goal.voters.iter().any(is_uninformed)
    {
        return Step::Wait;
    }
    let demoted = members.voters.iter().filter(|id| !goal.voters.contains(id));
    let swap: Vec<_> = promoted()
        .copied()
        .map(MemberStep::Voter)
        .chain(demoted.copied().map(MemberStep::Learner))
        .collect();
    if !swap.is_empty() {
        return enter(swap);
    }
    let unwanted = members
        .learners
        .iter()
        .filter(|id| !goal.learners.contains(id));
    let removed: Vec<_> = unwanted.copied().map(MemberStep::Remove).collect();
    if removed.is_empty() {
        Step::Reached
    } else {
        enter(removed)
    }
}

#[cfg(test)]
mod tests;
