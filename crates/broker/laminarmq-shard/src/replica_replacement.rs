//! Replaces a replica that was lost with its node's data directory.
//!
//! Only the group's leader does this. Each step waits for the previous one:
//!
//! ```text
//! add the successor as a learner -> wait until it has caught up -> make it a voter and remove the lost replica
//! -> leave the joint configuration
//! ```
//!
//! - The quorum does not change until the successor has caught up: a learner does not count for acknowledgements.
//! - A replica without a vote is exchanged for its successor in one change.
//! - Each tick computes the next step from the current membership. So a new leader continues where the previous one
//!   stopped, and a rejected step is retried.

use laminarmq_replica::{MemberStep, Membership, MembershipChange, ReplicaId};
use laminarmq_types::ids::{NodeId, REPLICAS_TO_REPLACE};

/// The next membership change, if one is due. `current` has the latest ids of the replicas, and `me` is the
/// leader. `is_caught_up` is called for learners.
pub fn next_step(
    members: &Membership,
    current: &[ReplicaId],
    me: ReplicaId,
    is_caught_up: impl Fn(ReplicaId) -> bool,
) -> Option<MembershipChange> {
    if members.is_joint() {
        return Some(MembershipChange::Leave);
    }
    let successor = |id: &ReplicaId| {
        let next = current
            .iter()
            .find(|other| NodeId::of(**other) == NodeId::of(*id) && *other > id)?;
        Some((*id, *next))
    };
    if let Some((lost, next)) = members.learners.iter().find_map(successor) {
        let mut steps = vec![MemberStep::Remove(lost)];
        // The learner of a sole voter is a copy that stays; no later step could tell that it is missing. Any other one was about to
        // replace a voter, which starts again below.
        if members.is_sole_voter(me) && !members.contains(next) {
            steps.push(MemberStep::Learner(next));
        }
        return Some(MembershipChange::Enter(steps));
    }
    // The other voter is no majority. It leads only if the lost replica has returned, with its id.
    if members.voters.len() <= REPLICAS_TO_REPLACE {
        return None;
    }
    let lost = members.voters.iter().filter(|id| **id != me);
    let steps = lost.filter_map(successor).find_map(|(lost, next)| {
        if members.voters.contains(&next) {
            Some(vec![MemberStep::Remove(lost)])
        } else if !members.learners.contains(&next) {
            Some(vec![MemberStep::Learner(next)])
        } else if is_caught_up(next) {
            Some(vec![MemberStep::Voter(next), MemberStep::Remove(lost)])
        } else {
            None
        }
    });
    steps.map(MembershipChange::Enter)
}

/// Number of voters for which `takes_part` returns true. During a membership change the smaller number of
/// the incoming and the outgoing voters counts.
pub(super) fn taking_part(members: &Membership, takes_part: impl Fn(ReplicaId) -> bool) -> u32 {
    let count = |voters: &[ReplicaId]| voters.iter().filter(|id| takes_part(**id)).count();
    let mut least = count(&members.voters);
    if members.is_joint() {
        least = least.min(count(&members.outgoing));
    }
    u32::try_from(least).expect("groups have few members")
}

#[cfg(test)]
mod tests;
