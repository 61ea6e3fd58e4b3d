use super::*;
use laminarmq_types::ids::NodeId;

const NEXT: ReplicaId = ReplicaId(1 << 32 | 3);

fn members(voters: &[ReplicaId], learners: &[ReplicaId]) -> Membership {
    Membership {
        learners: learners.to_vec(),
        ..Membership::of_voters(voters.iter().copied())
    }
}

fn lost(incarnation: u32) -> [ReplicaId; 1] {
    [NodeId::new(3).expect("a node").replica(incarnation)]
}

#[test]
fn replacement_steps_wait_for_previous_one() {
    let [one, two, three] = [1, 2, 3].map(ReplicaId);
    let step = |members: &Membership, caught_up| {
        next_step(members, &lost(1), one, |id| {
            assert_eq!(id, NEXT);
            caught_up
        })
    };
    let enter = |steps: &[MemberStep]| Some(MembershipChange::Enter(steps.to_vec()));

    let old = members(&[one, two, three], &[]);
    assert_eq!(next_step(&old, &[], one, |_| true), None);
    assert_eq!(step(&old, true), enter(&[MemberStep::Learner(NEXT)]));

    let learning = members(&[one, two, three], &[NEXT]);
    assert_eq!(step(&learning, false), None);
    let swap = [MemberStep::Voter(NEXT), MemberStep::Remove(three)];
    assert_eq!(step(&learning, true), enter(&swap));

    let joint = Membership {
        outgoing: vec![one, two, three],
        ..members(&[one, two, NEXT], &[])
    };
    assert_eq!(step(&joint, true), Some(MembershipChange::Leave));
    assert_eq!(taking_part(&joint, |id| id != three), 2);
    assert_eq!(taking_part(&joint, |id| id != NEXT), 2);

    let new = members(&[one, two, NEXT], &[]);
    assert_eq!(step(&new, true), None);
    assert_eq!(taking_part(&new, |id| id != three), 3);
}

#[test]
fn lost_learner_is_removed_and_leader_never_removes_itself() {
    let [one, two, three] = [1, 2, 3].map(ReplicaId);
    let learning = members(&[one, two, three], &[NEXT]);
    let step = next_step(&learning, &lost(2), one, |_| true);
    let remove = |id| Some(MembershipChange::Enter(vec![MemberStep::Remove(id)]));
    assert_eq!(step, remove(NEXT));
    let both = members(&[one, two, three, NEXT], &[]);
    assert_eq!(next_step(&both, &lost(1), one, |_| true), remove(three));
    assert_eq!(next_step(&both, &lost(1), three, |_| true), None);
}

#[test]
fn leader_with_older_metadata_replaces_nothing() {
    let now = members(&[ReplicaId(1), ReplicaId(2), NEXT], &[ReplicaId(4)]);
    assert_eq!(next_step(&now, &lost(0), ReplicaId(1), |_| true), None);
}

#[test]
fn lost_learner_of_a_sole_voter_is_exchanged_in_one_change() {
    let [one, three] = [1, 3].map(ReplicaId);
    let step = |learner| next_step(&members(&[one], &[learner]), &lost(1), one, |_| true);
    let exchange = vec![MemberStep::Remove(three), MemberStep::Learner(NEXT)];
    assert_eq!(step(three), Some(MembershipChange::Enter(exchange)));
    assert_eq!(step(NEXT), None);
}
