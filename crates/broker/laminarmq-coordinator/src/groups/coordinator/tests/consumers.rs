//! Groups with the consumer protocol.

use super::*;
use crate::groups::test_catalog::TestCatalog;
use crate::groups::{
    Assignor, ConsumerDescription, ConsumerHeartbeat, GroupTiming, Membership, Partitions,
    recovered_command,
};
use laminarmq_types::limits::{GROUP_MEMBERS_MAX, GROUP_PARTITIONS_MAX};

const SECOND: Duration = Duration::from_secs(1);

pub(super) fn partitions(numbers: &[i32]) -> Partitions {
    numbers.iter().map(|it| key(1, *it)).collect()
}

pub(super) fn joining(id: &str) -> ConsumerHeartbeat {
    ConsumerHeartbeat {
        rebalance_timeout_ms: Some(60_000),
        topics: Some(vec!["t".to_owned()]),
        ..owning(id, 0, &[])
    }
}

pub(super) fn beating(id: &str, epoch: i32) -> ConsumerHeartbeat {
    ConsumerHeartbeat {
        member: member(id),
        epoch,
        ..ConsumerHeartbeat::default()
    }
}

pub(super) fn owning(id: &str, epoch: i32, owned: &[i32]) -> ConsumerHeartbeat {
    ConsumerHeartbeat {
        owned: Some(partitions(owned)),
        ..beating(id, epoch)
    }
}

fn request(beat: ConsumerHeartbeat) -> Request {
    Request::ConsumerHeartbeat(Box::new(beat))
}

impl Bench {
    /// With the topic `t` of four partitions.
    pub(super) fn with_topic() -> Self {
        let mut bench = Self::new();
        bench.know(TestCatalog::of(&[("t", 4)]));
        bench
    }

    pub(super) fn know(&mut self, catalog: TestCatalog) {
        self.call(|coordinator, _, out| coordinator.set_catalog(Arc::new(catalog), out));
    }

    /// Waits for the pause of the assignor first.
    pub(super) fn heartbeat(&mut self, beat: ConsumerHeartbeat) -> Result<Membership, GroupError> {
        self.pass(Duration::from_millis(1));
        match self.ask("g", request(beat)) {
            Answer::ConsumerHeartbeat(result) => result,
            other => panic!("{other:?}"),
        }
    }

    /// Returns the epoch, and the partition numbers if the response has an assignment.
    pub(super) fn told(&mut self, beat: ConsumerHeartbeat) -> (i32, Option<Vec<i32>>) {
        let Membership {
            epoch, assignment, ..
        } = self.heartbeat(beat).unwrap();
        (
            epoch,
            assignment.map(|it| it.iter().map(|key| key.partition).collect()),
        )
    }

    pub(super) fn consumers(&mut self) -> Result<ConsumerDescription, GroupError> {
        match self.ask("g", Request::DescribeConsumers) {
            Answer::DescribeConsumers(result) => result,
            other => panic!("{other:?}"),
        }
    }

    /// `a` has the partitions 0 and 1, and `b` has 2 and 3, both in epoch 3.
    fn with_pair() -> Self {
        let mut bench = Self::with_topic();
        assert_eq!(bench.told(joining("a")), (2, Some(vec![0, 1, 2, 3])));
        assert_eq!(bench.told(joining("b")), (3, Some(vec![])));
        assert_eq!(bench.told(beating("a", 2)), (2, Some(vec![0, 1])));
        assert_eq!(bench.told(beating("b", 3)), (3, None));
        assert_eq!(bench.told(owning("a", 2, &[0, 1, 2])), (2, None));
        assert_eq!(bench.state("g"), GroupStateName::Reconciling);
        assert_eq!(bench.told(owning("a", 2, &[0, 1])), (3, Some(vec![0, 1])));
        assert_eq!(bench.told(beating("b", 3)), (3, Some(vec![2, 3])));
        assert_eq!(bench.state("g"), GroupStateName::Stable);
        bench
    }

    fn commit_to(&mut self, id: &str, epoch: i32, partition: i32) -> Answer {
        self.ask(
            "g",
            Request::Commit(commit_of(epoch, member(id), &[(key(1, partition), 7)])),
        )
    }
}

#[test]
fn a_stable_group_writes_nothing_and_survives_a_crash() {
    let mut bench = Bench::with_pair();
    let (commands, before) = (bench.log.len(), bench.consumers());
    bench.crash();
    bench.know(TestCatalog::of(&[("t", 4)]));
    assert_eq!(bench.told(beating("a", 3)), (3, None));
    assert_eq!(bench.told(owning("b", 3, &[2, 3])), (3, None));
    assert_eq!((bench.log.len(), bench.consumers()), (commands, before));
}

#[test]
fn a_member_that_waits_gets_a_short_interval() {
    let mut bench = Bench::with_topic();
    assert_eq!(
        bench.heartbeat(joining("a")).unwrap().heartbeat_interval,
        SECOND
    );
    assert_eq!(
        bench.heartbeat(joining("b")).unwrap().heartbeat_interval,
        SECOND / 10
    );
}

#[test]
fn group_configs_set_the_interval_and_the_session_timeout() {
    let mut bench = Bench::with_topic();
    let timing = GroupTiming {
        heartbeat_interval: Some(2 * SECOND),
        session_timeout: Some(9 * SECOND),
        assignment_interval: Some(3 * SECOND),
    };
    bench.know(TestCatalog {
        timing,
        ..TestCatalog::of(&[("t", 4)])
    });
    assert_eq!(
        bench.heartbeat(joining("a")).unwrap().heartbeat_interval,
        2 * SECOND
    );
    assert_eq!(bench.told(joining("b")), (2, Some(vec![])));
    assert_eq!(bench.state("g"), GroupStateName::Assigning);
    bench.pass(8 * SECOND);
    assert_eq!(bench.told(beating("b", 2)), (3, Some(vec![])));
    bench.pass(3 * SECOND);
    assert_eq!(bench.told(beating("b", 3)), (4, Some(vec![0, 1, 2, 3])));
}

#[test]
fn a_member_that_does_not_revoke_in_time_is_removed() {
    let mut bench = Bench::with_topic();
    bench.told(joining("a"));
    bench.told(joining("b"));
    for _ in 0..2 {
        assert_eq!(bench.told(beating("a", 2)).0, 2);
        assert_eq!(bench.told(beating("b", 3)), (3, None));
        bench.pass(31 * SECOND);
    }
    assert_eq!(
        bench.heartbeat(beating("a", 2)),
        Err(GroupError::UnknownMember)
    );
    assert_eq!(bench.told(beating("b", 3)), (4, Some(vec![0, 1, 2, 3])));
}

#[test]
fn lost_responses_do_not_fence_a_member() {
    let mut bench = Bench::with_pair();
    bench.told(beating("b", -1));
    assert_eq!(bench.told(beating("a", 3)), (4, Some(vec![0, 1, 2, 3])));
    bench.told(ConsumerHeartbeat {
        topics: Some(vec![]),
        ..joining("c")
    });
    for _ in 0..2 {
        assert_eq!(
            bench.told(owning("a", 3, &[0, 1])),
            (5, Some(vec![0, 1, 2, 3]))
        );
    }
    assert_eq!(
        bench.heartbeat(owning("a", 3, &[9])),
        Err(GroupError::FencedEpoch)
    );
    assert_eq!(
        bench.heartbeat(beating("a", 2)),
        Err(GroupError::FencedEpoch)
    );
    assert_eq!(
        bench.heartbeat(beating("a", 6)),
        Err(GroupError::FencedEpoch)
    );
}

#[test]
fn a_repeated_grant_waits_for_a_commit() {
    let mut bench = Bench::with_pair();
    bench.commits = false;
    let reply = bench.send(
        "g",
        request(ConsumerHeartbeat {
            epoch: 3,
            ..joining("b")
        }),
    );
    assert!(bench.waits(reply));
    bench.commit_all();
    assert!(
        matches!(bench.take_answer(reply), Answer::ConsumerHeartbeat(Ok(it)) if it.assignment == Some(partitions(&[2, 3])))
    );
}

#[test]
fn an_older_epoch_commits_only_partitions_that_the_member_had_then() {
    let mut bench = Bench::with_pair();
    bench.told(beating("b", -1));
    assert_eq!(bench.told(beating("a", 3)).0, 4);
    assert_eq!(bench.commit_to("a", 2, 0), Answer::Commit(Ok(())));
    assert_eq!(bench.commit_to("a", 4, 2), Answer::Commit(Ok(())));
    assert_eq!(
        bench.commit_to("a", 3, 2),
        Answer::Commit(Err(GroupError::StaleEpoch))
    );
    assert_eq!(
        bench.commit_to("a", 5, 0),
        Answer::Commit(Err(GroupError::StaleEpoch))
    );
    assert_eq!(
        bench.commit_to("b", 3, 2),
        Answer::Commit(Err(GroupError::UnknownMember))
    );
    assert_eq!(
        bench.commit_to("", -1, 2),
        Answer::Commit(Err(GroupError::UnknownMember))
    );
    assert_eq!(bench.delete("g"), Err(GroupError::NotEmpty));
    bench.told(beating("a", -1));
    assert_eq!(bench.commit_to("", -1, 2), Answer::Commit(Ok(())));
    assert_eq!(bench.delete("g"), Ok(()));
    assert_eq!(
        (bench.consumers(), bench.coordinator.memory().bytes),
        (Err(GroupError::NotFound), 0)
    );
}

#[test]
fn a_static_member_returns_to_its_partitions() {
    let as_static = |beat: ConsumerHeartbeat| ConsumerHeartbeat {
        member: named(&beat.member.id, "i"),
        ..beat
    };
    let mut bench = Bench::with_topic();
    bench.told(as_static(joining("a")));
    assert_eq!(
        bench.heartbeat(as_static(joining("b"))),
        Err(GroupError::UnreleasedInstance)
    );
    assert_eq!(bench.told(as_static(beating("a", -2))), (-2, None));
    assert_eq!(
        bench.told(as_static(joining("b"))),
        (2, Some(vec![0, 1, 2, 3]))
    );
    assert_eq!(
        bench.heartbeat(as_static(beating("a", 2))),
        Err(GroupError::FencedInstance)
    );
    bench.told(as_static(beating("b", -2)));
    assert_eq!(bench.told(joining("c")), (3, Some(vec![2, 3])));
}

#[test]
fn new_partitions_are_assigned_and_a_new_coordinator_waits_for_its_metadata() {
    let mut bench = Bench::with_topic();
    bench.told(joining("a"));
    bench.know(TestCatalog::of(&[("t", 5)]));
    assert_eq!(bench.told(beating("a", 2)), (3, Some(vec![0, 1, 2, 3, 4])));
    bench.crash();
    assert_eq!(bench.told(beating("a", 3)), (3, None));
    bench.pass(5 * SECOND);
    assert_eq!(bench.told(beating("a", 3)), (3, Some(vec![])));
}

#[test]
fn offsets_of_a_topic_that_is_not_known_yet_are_kept_until_the_second_sweep() {
    let mut bench = Bench::with_topic();
    bench.commit("g", -1, "", 7).unwrap();
    bench.crash();
    bench.know(TestCatalog::default());
    for expected in [Some(7), None] {
        bench.call(|coordinator, _, out| coordinator.sweep_topics(out));
        assert_eq!(bench.fetch("g"), expected);
    }
}

#[test]
fn a_pattern_is_resolved_again_when_the_catalog_changes() {
    let mut bench = Bench::with_topic();
    assert_eq!(
        resolve(&mut bench, joining_by_pattern("a"), &["t"]),
        (2, Some(vec![0, 1, 2, 3]))
    );
    assert_eq!(bench.told(beating("a", 2)), (2, None));
    bench.know(TestCatalog::of(&[("t", 4), ("tt", 1)]));
    assert_eq!(
        resolve(&mut bench, beating("a", 2), &["t", "tt"]),
        (3, Some(vec![0, 1, 2, 3, 0]))
    );
    assert_eq!(
        bench.told(ConsumerHeartbeat {
            pattern: Some(String::new()),
            ..beating("a", 3)
        }),
        (3, Some(vec![]))
    );
}

fn joining_by_pattern(id: &str) -> ConsumerHeartbeat {
    ConsumerHeartbeat {
        topics: None,
        pattern: Some("t.*".to_owned()),
        ..joining(id)
    }
}

fn resolve(
    bench: &mut Bench,
    beat: ConsumerHeartbeat,
    matches: &[&str],
) -> (i32, Option<Vec<i32>>) {
    let Answer::Unresolved(mut resolved) = bench.ask("g", request(beat.clone())) else {
        panic!("it is resolved")
    };
    assert_eq!(resolved.pattern, "t.*");
    resolved.matches = matches.iter().map(ToString::to_string).collect();
    bench.told(ConsumerHeartbeat {
        resolved: Some(resolved),
        ..beat
    })
}

#[test]
fn a_new_topic_is_assigned_once_all_patterns_have_found_it_or_their_members_are_late() {
    for is_late in [false, true] {
        let mut bench = Bench::with_topic();
        resolve(&mut bench, joining_by_pattern("a"), &[]);
        resolve(&mut bench, joining_by_pattern("b"), &[]);
        bench.told(beating("a", 2));
        bench.know(TestCatalog::of(&[("t", 4)]));
        let repeating = ConsumerHeartbeat {
            pattern: Some("t.*".to_owned()),
            ..beating("a", 3)
        };
        assert_eq!(resolve(&mut bench, repeating.clone(), &["t"]), (3, None));
        if is_late {
            bench.pass(2 * SECOND);
        } else {
            resolve(&mut bench, beating("b", 3), &["t"]);
        }
        assert_eq!(
            bench.told(repeating).1.unwrap().len(),
            if is_late { 4 } else { 2 }
        );
    }
}

#[test]
fn a_new_member_gets_the_topics_that_it_names_before_those_of_its_pattern() {
    let mut bench = Bench::with_topic();
    bench.know(TestCatalog::of(&[("t", 4), ("u", 1)]));
    let join = ConsumerHeartbeat {
        topics: Some(vec!["u".to_owned()]),
        ..joining_by_pattern("a")
    };
    assert_eq!(resolve(&mut bench, join, &["t"]), (2, Some(vec![0])));
    assert_eq!(
        resolve(&mut bench, beating("a", 2), &["t"]),
        (3, Some(vec![0, 1, 2, 3, 0]))
    );
}

#[test]
fn most_members_choose_the_assignor() {
    let mut bench = Bench::with_pair();
    bench.told(ConsumerHeartbeat {
        assignor: Some(Assignor::Range),
        ..beating("a", 3)
    });
    assert_eq!(bench.consumers().unwrap().assignor, Assignor::Range);
}

#[test]
fn requests_beyond_the_limits_are_rejected() {
    let mut bench = Bench::with_topic();
    assert_eq!(
        bench.heartbeat(beating("a", 1)),
        Err(GroupError::UnknownMember)
    );
    assert!(matches!(
        bench.heartbeat(beating("a", 0)),
        Err(GroupError::InvalidHeartbeat(_))
    ));
    bench.know(TestCatalog::of(&[("t", GROUP_PARTITIONS_MAX + 1)]));
    assert_eq!(
        bench.heartbeat(joining("a")),
        Err(GroupError::Limit(GroupLimit::Partitions))
    );
    let topics = Some((0..40_000).map(|it| format!("{it:0200}")).collect());
    assert_eq!(
        bench.heartbeat(ConsumerHeartbeat {
            topics,
            ..joining("a")
        }),
        Err(GroupError::Limit(GroupLimit::Bytes))
    );
    assert_eq!(bench.coordinator.list(), Some(Vec::new()));

    bench.know(TestCatalog::of(&[("t", 4)]));
    for id in 0..GROUP_MEMBERS_MAX {
        bench.ask("g", request(joining(&id.to_string())));
    }
    assert_eq!(
        bench.heartbeat(joining("a")),
        Err(GroupError::Limit(GroupLimit::Members))
    );
}

#[test]
fn checkpoints_have_the_members() {
    let mut bench = Bench::with(CoordinatorConfig {
        checkpoint_bytes: 1,
        ..config()
    });
    bench.know(TestCatalog::of(&[("t", 4)]));
    bench.told(joining("a"));
    for round in 0..60 {
        bench.told(joining(&round.to_string()));
        bench.heartbeat(beating(&(round - 2).to_string(), -1)).ok();
        assert_eq!(bench.replayed().state, bench.coordinator.state);
    }
    assert!(bench.trims.len() > 2, "{:?}", bench.trims);
}

#[test]
fn a_recovery_removes_the_members_and_keeps_the_offsets() {
    let mut bench = Bench::with_pair();
    bench.commit_to("a", 3, 0);
    bench.log.push((
        LogIndex(bench.next_index),
        recovered_command(bench.now.wall_ms).into(),
    ));
    bench.next_index += 1;
    bench.crash();
    assert_eq!(
        bench.heartbeat(beating("a", 3)),
        Err(GroupError::UnknownMember)
    );
    assert!(bench.told(joining("a")).0 > 1_000_000);
    assert_eq!(bench.fetch("g"), Some(7));
}
