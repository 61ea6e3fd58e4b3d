//! Static members: those with a `group.instance.id`.

use super::consumers::partitions;
use super::*;
use crate::groups::subscription::encode_assignment;
use crate::groups::test_catalog::TestCatalog;

fn join_as(instance: &str) -> Join {
    Join {
        member: named("", instance),
        id_first: true,
        ..old_client("c")
    }
}

/// Creates a stable group of two static members; "a" is the leader.
fn stable(bench: &mut Bench) -> ([String; 2], i32) {
    let replies = ["a", "b"].map(|instance| bench.join("g", join_as(instance)));
    bench.pass(2 * DELAY);
    let joined = replies.map(|reply| bench.joined(reply));
    let generation = joined[0].generation;
    let ids = joined.map(|joined| joined.member_id);
    assert!(
        ids[0].starts_with("a-") && ids[1].starts_with("b-"),
        "{ids:?}"
    );
    let follower = bench.sync("g", generation, &ids[1], &[]);
    let leader = bench.sync("g", generation, &ids[0], &[(&ids[0], "A"), (&ids[1], "B")]);
    assert_eq!(bench.synced(leader), Ok("A".to_owned()));
    assert_eq!(bench.synced(follower), Ok("B".to_owned()));
    (ids, generation)
}

#[test]
fn restarted_static_member_rejoins_without_rebalance() {
    let mut bench = Bench::new();
    let ([a, b], generation) = stable(&mut bench);
    let mut join = join_as("b");
    // A restarted client subscribes to the same topics and owns no partitions.
    join.protocols[0].1 = of_topics(&["t"], b"owns nothing").into();
    let reply = bench.join("g", join);
    let joined = bench.joined(reply);
    assert_ne!(joined.member_id, b);
    assert_eq!(
        (joined.generation, joined.leader.as_str()),
        (generation, a.as_str())
    );
    assert_eq!(bench.state("g"), GroupStateName::Stable);
    // The old member id is fenced in all requests.
    let before = named(&b, "b");
    assert_eq!(
        bench.beat_as("g", generation, before.clone()),
        Err(GroupError::FencedInstance)
    );
    let reply = bench.join(
        "g",
        Join {
            member: before.clone(),
            ..old_client("c")
        },
    );
    assert_eq!(bench.join_error(reply), GroupError::FencedInstance);
    let sync = Sync {
        generation,
        member: before.clone(),
        ..Sync::default()
    };
    assert_eq!(
        bench.ask("g", Request::Sync(sync)),
        Answer::Sync(Err(GroupError::FencedInstance))
    );
    let commit = commit_of(generation, before.clone(), &[(key(1, 0), 5)]);
    assert_eq!(
        bench.ask("g", Request::Commit(commit)),
        Answer::Commit(Err(GroupError::FencedInstance))
    );
    assert_eq!(
        bench.leave("g", &[before]),
        [Err(GroupError::FencedInstance)]
    );
    // The new member id has the assignment, also after a crash.
    for _ in 0..2 {
        let sync = bench.sync("g", generation, &joined.member_id, &[]);
        assert_eq!(bench.synced(sync), Ok("B".to_owned()));
        assert_eq!(
            bench.beat_as("g", generation, named(&joined.member_id, "b")),
            Ok(())
        );
        bench.crash();
    }
}

#[test]
fn restarted_static_leader_skips_assignment() {
    let mut bench = Bench::new();
    let ([a, _], generation) = stable(&mut bench);
    let reply = bench.join("g", join_as("a"));
    let joined = bench.joined(reply);
    // An older client would compute assignments if it considered itself the leader.
    assert_eq!(
        (joined.leader.as_str(), joined.members.len()),
        (a.as_str(), 0)
    );
    let newer = Join {
        may_skip_assignment: true,
        ..join_as("a")
    };
    let reply = bench.join("g", newer);
    let joined = bench.joined(reply);
    assert!(
        joined.skip_assignment && joined.members.len() == 2,
        "{joined:?}"
    );
    assert_eq!(
        (joined.leader.as_str(), joined.generation),
        (joined.member_id.as_str(), generation)
    );
    // The member is still the leader: it can start a rebalance.
    let reply = bench.join(
        "g",
        Join {
            member: named(&joined.member_id, "a"),
            ..old_client("c")
        },
    );
    assert!(bench.waits(reply));
    assert_eq!(bench.state("g"), GroupStateName::PreparingRebalance);
}

#[test]
fn static_member_with_new_subscription_starts_rebalance() {
    let mut bench = Bench::new();
    let ([a, _], generation) = stable(&mut bench);
    let mut join = join_as("b");
    join.protocols[0].1 = of_topics(&["u"], b"").into();
    let reply = bench.join("g", join);
    assert!(bench.waits(reply));
    let leader = bench.join(
        "g",
        Join {
            member: named(&a, "a"),
            ..old_client("c")
        },
    );
    assert_eq!(bench.joined(reply).generation, generation + 1);
    assert_eq!(bench.joined(leader).members.len(), 2);
}

#[test]
fn static_member_can_restart_during_rebalance() {
    let mut bench = Bench::new();
    let ([a, b], generation) = stable(&mut bench);
    let first = bench.join(
        "g",
        Join {
            member: named(&a, "a"),
            ..old_client("c")
        },
    );
    let before = bench.join(
        "g",
        Join {
            member: named(&b, "b"),
            ..old_client("c")
        },
    );
    let joined = [first, before].map(|reply| bench.joined(reply));
    // The assignments are for a member id that was replaced, so another rebalance starts.
    let waiting = bench.sync("g", generation + 1, &b, &[]);
    let second = bench.join("g", join_as("b"));
    assert_eq!(bench.synced(waiting), Err(GroupError::FencedInstance));
    assert!(bench.waits(second));
    // The member restarts again while its JoinGroup request is pending.
    let third = bench.join("g", join_as("b"));
    assert_eq!(bench.join_error(second), GroupError::FencedInstance);
    let first = bench.join(
        "g",
        Join {
            member: named(&a, "a"),
            ..old_client("c")
        },
    );
    let third = bench.joined(third);
    assert_eq!(third.generation, joined[0].generation + 1);
    let members: Vec<_> = bench
        .joined(first)
        .members
        .into_iter()
        .map(|(m, _)| m)
        .collect();
    assert_eq!(members, [named(&a, "a"), named(&third.member_id, "b")]);
}

#[test]
fn offline_static_member_is_kept_until_session_timeout() {
    let mut bench = Bench::new();
    let long = |instance: &str| Join {
        session_timeout_ms: 300_000,
        ..join_as(instance)
    };
    let replies = ["a", "b"].map(|instance| bench.join("g", long(instance)));
    bench.pass(2 * DELAY);
    let [a, b] = replies.map(|reply| bench.joined(reply).member_id);
    let sync = bench.sync("g", 1, &a, &[]);
    bench.synced(sync).unwrap();
    let sync = bench.sync("g", 1, &b, &[]);
    bench.synced(sync).unwrap();
    // "a" is offline. The rebalance waits for it until the timeout, and keeps it as a member.
    let third = bench.join("g", long("c"));
    let second = bench.join(
        "g",
        Join {
            member: named(&b, "b"),
            ..long("b")
        },
    );
    bench.pass(REBALANCE - Duration::from_millis(1));
    assert!(bench.waits(third));
    bench.pass(Duration::from_millis(1));
    let second = bench.joined(second);
    assert_eq!(
        (second.leader.as_str(), second.members.len()),
        (b.as_str(), 3)
    );
    let c = bench.joined(third).member_id;
    let sync = bench.sync("g", 2, &b, &[(&a, "waiting for a")]);
    bench.synced(sync).unwrap();
    let sync = bench.sync("g", 2, &c, &[]);
    bench.synced(sync).unwrap();
    // "a" rejoins and receives the assignment that was made for it.
    let back = bench.join("g", long("a"));
    let back = bench.joined(back);
    let sync = bench.sync("g", 2, &back.member_id, &[]);
    assert_eq!(bench.synced(sync), Ok("waiting for a".to_owned()));
    for _ in 0..30 {
        bench.pass(SESSION);
        assert_eq!(bench.beat_as("g", 2, named(&b, "b")), Ok(()));
        assert_eq!(bench.beat_as("g", 2, named(&c, "c")), Ok(()));
        if bench.describe("g").members.len() < 3 {
            panic!("its session is 300 s");
        }
        if bench.now.mono > Duration::from_secs(350) {
            break;
        }
    }
    bench.pass(SESSION);
    bench.pass(SESSION);
    assert_eq!(
        bench.beat_as("g", 2, named(&b, "b")),
        Err(GroupError::Rebalancing)
    );
}

#[test]
fn rebalance_waits_while_all_static_members_are_offline() {
    let mut bench = Bench::new();
    let ([a, b], _) = stable(&mut bench);
    // One member leaves permanently. The other is offline for longer than the rebalance timeout.
    let quick = Join {
        member: named("", "a"),
        rebalance_timeout_ms: 1000,
        ..join_as("a")
    };
    let reply = bench.join("g", quick);
    let a2 = bench.joined(reply).member_id;
    assert_ne!(a, a2);
    let _ = bench.leave("g", &[named(&b, "b")]);
    bench.pass(Duration::from_secs(5));
    assert_eq!(bench.state("g"), GroupStateName::PreparingRebalance);
    bench.pass(SESSION);
    assert_eq!(bench.state("g"), GroupStateName::Empty);
}

#[test]
fn static_members_leave_by_instance_id() {
    let mut bench = Bench::new();
    let ([a, _], _) = stable(&mut bench);
    let results = bench.leave(
        "g",
        &[named("", "b"), named("", "x"), named(&a, "b"), member("y")],
    );
    let unknown = Err(GroupError::UnknownMember);
    assert_eq!(results, [Ok(()), unknown.clone(), unknown.clone(), unknown]);
    let left = bench.describe("g").members;
    assert_eq!(
        left.iter().map(|m| &m.member).collect::<Vec<_>>(),
        [&named(&a, "a")]
    );
    assert_eq!(bench.leave("g", &[named(&a, "a")]), [Ok(())]);
    assert_eq!(bench.state("g"), GroupStateName::Empty);
}

#[test]
fn a_static_member_that_restarts_before_it_has_passed_on_a_partition_starts_the_rebalance() {
    for (kept, rebalances) in [(&[0, 1][..], 0), (&[0], 1)] {
        let encode =
            |numbers| encode_assignment(partitions(numbers).iter(), &TestCatalog::of(&[("t", 4)]));
        let (mut bench, mut join) = (Bench::new(), join_as("a"));
        let owned = encode(&[0, 1]);
        join.protocols[0].1 = [&of_topics(&["t"], b""), &owned[2..owned.len() - 4]]
            .concat()
            .into();
        let reply = bench.join("g", join);
        bench.pass(2 * DELAY);
        let Joined {
            generation,
            member_id,
            ..
        } = bench.joined(reply);
        bench.ask(
            "g",
            Request::Sync(Sync {
                generation,
                member: member(&member_id),
                assignments: vec![(member_id, encode(kept))],
                ..Sync::default()
            }),
        );
        let reply = bench.join("g", join_as("a"));
        assert_eq!(bench.joined(reply).generation, generation + rebalances);
    }
}
