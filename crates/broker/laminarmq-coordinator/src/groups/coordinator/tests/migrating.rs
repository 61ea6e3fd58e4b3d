//! Groups that change their protocol.

use super::consumers::{beating, joining, owning, partitions};
use super::*;
use crate::groups::subscription::{decode_assignment, encode_assignment};
use crate::groups::test_catalog::TestCatalog;

fn assignment(numbers: &[i32]) -> Bytes {
    encode_assignment(partitions(numbers).iter(), &TestCatalog::of(&[("t", 4)]))
}

impl Bench {
    /// Returns the id of the only member, in generation 1.
    fn classic_alone(&mut self, assignment: Bytes) -> String {
        let reply = self.join("g", old_client("c"));
        self.pass(DELAY);
        let id = self.joined(reply).member_id;
        assert_eq!(self.heartbeat(joining("a")), Err(GroupError::Loading));
        let sync = Sync {
            generation: 1,
            member: member(&id),
            assignments: vec![(id.clone(), assignment)],
            ..Sync::default()
        };
        assert!(matches!(
            self.ask("g", Request::Sync(sync)),
            Answer::Sync(Ok(_))
        ));
        id
    }

    /// Joins as an eager member. Returns its generation and its partition numbers.
    fn rejoin(&mut self, id: &str) -> (i32, Vec<i32>) {
        self.pass(DELAY);
        let reply = self.join("g", again(id));
        let Joined {
            generation, leader, ..
        } = self.joined(reply);
        assert_eq!(leader, "");
        let reply = self.sync("g", generation, id, &[]);
        let Answer::Sync(Ok(synced)) = self.take_answer(reply) else {
            panic!("not synced")
        };
        let assigned =
            decode_assignment(&synced.assignment, &TestCatalog::of(&[("t", 4)])).unwrap();
        (generation, assigned.iter().map(|it| it.partition).collect())
    }
}

#[test]
fn a_running_group_migrates_and_returns() {
    let mut bench = Bench::with_topic();
    let old = bench.classic_alone(assignment(&[0, 1, 2, 3]));
    assert_eq!(bench.consumers(), Err(GroupError::Classic));

    assert_eq!(bench.told(joining("a")), (2, Some(vec![])));
    assert_eq!(bench.beat("g", 1, &old), Err(GroupError::Rebalancing));
    assert_eq!(bench.commit("g", 1, &old, 7), Ok(()));
    assert_eq!(bench.told(beating("a", 2)), (2, None));
    assert_eq!(bench.rejoin(&old), (2, vec![0, 1]));
    assert_eq!(bench.told(owning("a", 2, &[])), (2, Some(vec![2, 3])));
    assert_eq!(bench.beat("g", 2, &old), Ok(()));
    assert_eq!(bench.replayed().state, bench.coordinator.state);

    bench.told(beating("a", -1));
    assert_eq!(bench.beat("g", 2, &old), Err(GroupError::Rebalancing));
    assert_eq!(bench.rejoin(&old), (3, vec![0, 1, 2, 3]));
    assert_eq!(bench.beat("g", 3, &old), Ok(()));
    assert_eq!(bench.consumers(), Err(GroupError::Classic));
    bench.crash();
    assert_eq!(bench.beat("g", 3, &old), Err(GroupError::Rebalancing));
    let reply = bench.join("g", again(&old));
    let joined = bench.joined(reply);
    assert_eq!((joined.generation, joined.leader), (5, old));
    assert_eq!(bench.fetch("g"), Some(7));
}

#[test]
fn a_group_with_user_data_in_its_assignments_stays_classic() {
    let mut bench = Bench::with_topic();
    let old = bench.classic_alone(Bytes::from_static(&[0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 7]));
    assert!(matches!(
        bench.heartbeat(joining("a")),
        Err(GroupError::NotMigratable(_))
    ));
    assert_eq!(bench.beat("g", 1, &old), Ok(()));
}

#[test]
fn an_empty_group_takes_either_protocol_and_continues_its_counter() {
    let mut bench = Bench::with_topic();
    bench.told(joining("a"));
    bench.told(beating("a", -1));
    assert_eq!(
        bench.coordinator.list().unwrap()[0].group_type,
        GroupType::Consumer
    );
    let (ids, generation) = bench.stable("g", 1);
    assert_eq!(generation, 4);
    bench.leave("g", &[member(&ids[0])]);
    assert_eq!(
        bench.coordinator.list().unwrap()[0].group_type,
        GroupType::Classic
    );
    assert_eq!(bench.told(joining("a")).0, 6);
}

#[test]
fn a_classic_member_that_was_removed_cannot_join_with_its_old_id() {
    let mut bench = Bench::with_topic();
    bench.told(joining("a"));
    let reply = bench.join(
        "g",
        Join {
            id_first: true,
            ..old_client("c")
        },
    );
    let Answer::Join(Err(refused)) = bench.take_answer(reply) else {
        panic!("no id is offered")
    };
    bench.rejoin(&refused.member_id);
    bench.leave("g", &[member(&refused.member_id)]);
    let reply = bench.join("g", again(&refused.member_id));
    assert_eq!(bench.join_error(reply), GroupError::UnknownMember);
}

#[test]
fn a_group_stays_classic_while_this_node_does_not_know_its_partitions() {
    let mut bench = Bench::with_topic();
    bench.classic_alone(assignment(&[0, 9]));
    assert_eq!(bench.heartbeat(joining("a")), Err(GroupError::Loading));
    assert_eq!(bench.consumers(), Err(GroupError::Classic));
}
