use super::*;
use MemberStep::{Learner, Remove, Voter};

fn ids(numbers: &[u64]) -> Vec<ReplicaId> {
    numbers.iter().copied().map(ReplicaId).collect()
}

/// The step of leader 2 in a move from 1, 2, 3 to 2, 3, 4. All followers are ready, except `other`.
fn step(voters: &[u64], learners: &[u64], other: Option<(u64, Follower)>) -> Step {
    let members = Membership {
        learners: ids(learners),
        ..Membership::of_voters(ids(voters))
    };
    let goal = Goal {
        voters: ids(&[2, 3, 4]),
        learners: Vec::new(),
        added: ids(&[4]),
    };
    next_step(&members, &goal, ReplicaId(2), |id| {
        other
            .filter(|it| it.0 == id.0)
            .map_or(Follower::Ready, |it| it.1)
    })
}

#[test]
fn old_replicas_stay_until_the_new_ones_have_taken_over() {
    let enter = |steps: &[MemberStep]| Step::Change(MembershipChange::Enter(steps.to_vec()));
    let [old, new] = [1, 4].map(ReplicaId);
    assert_eq!(step(&[1, 2, 3], &[], None), enter(&[Learner(new)]));
    assert_eq!(
        step(&[1, 2, 3], &[4], Some((4, Follower::Behind))),
        Step::Wait
    );
    assert_eq!(
        step(&[1, 2, 3], &[4], None),
        enter(&[Voter(new), Learner(old)])
    );
    assert_eq!(
        step(&[2, 3, 4], &[1], Some((4, Follower::Behind))),
        Step::Wait
    );
    assert_eq!(
        step(&[2, 3, 4], &[1], Some((3, Follower::Uninformed))),
        Step::Wait
    );
    // A replica that stays, and is down, does not hold the move up.
    assert_eq!(
        step(&[2, 3, 4], &[1], Some((3, Follower::Behind))),
        enter(&[Remove(old)])
    );
    assert_eq!(step(&[2, 3, 4], &[], None), Step::Reached);
}

#[test]
fn a_leader_that_leaves_transfers_the_leadership_first() {
    let joint = Membership {
        outgoing: ids(&[1]),
        ..Membership::of_voters(ids(&[2, 3]))
    };
    let goal = Goal {
        voters: ids(&[3, 2]),
        ..Goal::default()
    };
    let step = |me| next_step(&joint, &goal, ReplicaId(me), |_| Follower::Ready);
    assert_eq!(step(1), Step::TransferLeadership(ReplicaId(3)));
    assert_eq!(step(3), Step::Change(MembershipChange::Leave));
}
