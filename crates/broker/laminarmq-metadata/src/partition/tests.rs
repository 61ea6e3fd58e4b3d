use super::*;
use crate::{LocalReplicas, StoredReplica};
use laminarmq_replica::{GroupState, ReplicaConfig};

fn node(number: u32) -> NodeId {
    NodeId::from_number(number).unwrap()
}

fn on(nodes: &[u32]) -> TopicPartition {
    TopicPartition::new(GroupId(1), nodes.to_vec(), &Incarnations::default())
}

impl TopicPartition {
    fn ask(&mut self, to: &[u32]) -> bool {
        self.request(to.to_vec(), Placement::Automatic, Voting::All)
    }

    /// The first of `voters` reports that these are the members.
    fn report(&mut self, step: fn(LeaderReport) -> MoveStep, term: u32, voters: &[u32]) -> bool {
        let ids = self.ids_on(voters);
        let members = MembershipAt {
            index: LogIndex(self.members.index.0 + 1),
            members: Membership::of_voters(ids.clone()),
        };
        self.apply(
            step(LeaderReport {
                leader: ids[0],
                term: Term(term),
                members,
            }),
            &Incarnations::default(),
        )
    }

    fn move_to(&mut self, to: &[u32]) {
        let from = self.nodes.clone();
        assert!(
            self.ask(to)
                && self.report(MoveStep::Claim, 1, &from)
                && self.report(MoveStep::Finish, 1, to)
        );
    }
}

#[test]
fn only_the_latest_claim_finishes_a_move() {
    let mut it = on(&[1, 2, 3]);
    it.ask(&[4, 2, 3]);
    assert_eq!(it.nodes, [1, 2, 3]);
    assert!(it.report(MoveStep::Claim, 5, &[1, 2, 3]));
    assert_eq!(it.nodes, [1, 2, 3, 4]);
    assert!(!it.report(MoveStep::Claim, 4, &[2, 1, 3]));
    assert!(!it.report(MoveStep::Finish, 6, &[4, 2, 3]));
    assert!(!it.report(MoveStep::Finish, 5, &[1, 2, 3, 4]));
    // After a cancellation, the new replica may be a voter already.
    it.ask(&[1, 2, 3]);
    assert!(!it.report(MoveStep::Finish, 5, &[1, 2, 3]));
    assert_eq!(it.nodes, [1, 2, 3, 4]);
    assert!(
        it.report(MoveStep::Claim, 5, &[4, 2, 3]) && it.report(MoveStep::Finish, 5, &[1, 2, 3])
    );
    assert_eq!((it.nodes, it.moving), (vec![1, 2, 3], None));
}

#[test]
fn a_partition_that_returns_is_a_new_replica_without_the_old_state() {
    let mut it = on(&[1]);
    let old = it.replicas[0].id;
    it.move_to(&[2]);
    it.ask(&[1]);
    it.report(MoveStep::Claim, 2, &[2]);
    let new = it.assignment(node(1)).unwrap().id;
    assert!(new > old && !it.members.members.contains(new));
    let mut config = ReplicaConfig::new(it.group, new, it.members.members.clone());
    let state = Some(GroupState::first(
        it.group,
        old,
        Membership::of_voters([old]),
    ));
    let stored = StoredReplica {
        state,
        has_directory: true,
        is_compacted: false,
    };
    assert_eq!(
        LocalReplicas::new(node(1), 0).saved_state(Some(&it), &mut config, stored),
        Ok(None)
    );
}

#[test]
fn a_backup_from_before_a_move_is_no_sole_voter() {
    let mut it = on(&[1]);
    let state = Some(GroupState::first(
        it.group,
        ReplicaId(1),
        it.members.members.clone(),
    ));
    it.move_to(&[1, 2]);
    it.replace(node(1), 1, 1);
    let replicas = LocalReplicas::new(node(1), 1);
    assert_eq!(replicas.is_offline(&it, || Ok::<_, ()>(None)), Ok(true));
    let mut config = ReplicaConfig::new(
        it.group,
        replicas.assignment(&it).id,
        it.members.members.clone(),
    );
    config.members_index = it.members.index;
    let stored = StoredReplica {
        state,
        has_directory: true,
        is_compacted: false,
    };
    assert_eq!(
        replicas
            .saved_state(Some(&it), &mut config, stored)
            .unwrap()
            .unwrap()
            .membership,
        it.members
    );
}

/// The other replicas may have removed tombstones meanwhile, so the log could bring deleted keys back.
#[test]
fn a_directory_that_returns_discards_its_compacted_logs() {
    for is_compacted in [false, true] {
        let mut it = on(&[1, 2, 3]);
        let members = it.members.members.clone();
        let state = Some(GroupState::first(it.group, ReplicaId(1), members.clone()));
        it.replace(node(1), 1, 1);
        let replicas = LocalReplicas::new(node(1), 1);
        let mut config = ReplicaConfig::new(it.group, replicas.assignment(&it).id, members);
        let stored = StoredReplica {
            state,
            has_directory: true,
            is_compacted,
        };
        let saved = replicas.saved_state(Some(&it), &mut config, stored);
        assert_eq!(saved.unwrap().unwrap().replica, config.replica);
        assert_eq!(config.discards_log, is_compacted);
    }
}

#[test]
fn learners_start_again_if_a_sole_voter_may_have_lost_entries() {
    let mut it = on(&[1]);
    it.ask(&[2]);
    it.report(MoveStep::Restart, 1, &[1]);
    let before = it.replicas.clone();
    it.report(MoveStep::Claim, 2, &[1]);
    assert_eq!(it.replicas, before);
    it.report(MoveStep::Restart, 3, &[1]);
    assert!(it.replicas[0] == before[0] && it.replicas[1].first > before[1].id);
}

#[test]
fn change_of_the_voters_is_a_move_that_ends_with_the_learner_as_a_member() {
    let mut it = on(&[1, 2]);
    assert!(it.request(vec![1, 2], Placement::Automatic, Voting::First));
    assert_eq!(
        (it.source_voters(), it.target_voters()),
        (&[1, 2][..], &[1][..])
    );
    assert!(it.report(MoveStep::Claim, 1, &[1, 2]));
    assert!(!it.report(MoveStep::Finish, 1, &[1, 2]));
    assert!(!it.report(MoveStep::Finish, 1, &[1]));
    let mut members = it.members.clone();
    members.members.learners = members.members.voters.split_off(1);
    let report = LeaderReport {
        leader: ReplicaId(1),
        term: Term(1),
        members,
    };
    assert!(it.finish(report));
    assert_eq!((it.source_voters(), &it.moving), (&[1][..], &None));

    // The learner needs no vote of its predecessor.
    it.replace(node(2), 1, 1);
    assert_eq!(it.assignment(node(2)).unwrap().id, node(2).replica(1));
    assert!(it.request(vec![2, 1], Placement::Automatic, Voting::First));
    assert!(it.moving.is_some(), "another order means another voter");
}
