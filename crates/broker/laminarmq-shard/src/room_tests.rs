//! Partitions on full disks.

use super::test_cluster::{LONG, TestCluster};
use super::tests::{Bench, ONE, QUORUM, Seen, config, produce, read};
use super::*;
use crate::space::{FixedSpace, Level};
use laminarmq::MemEnv;
use laminarmq_types::ids::NodeId;
use laminarmq_types::limits::{BLOCKED_TRIM_TICKS, STALLED_TRIM_TICKS, START_ANNOUNCEMENT_TICKS};
use laminarmq_types::moves::Goal;

const NO_ROOM: Result<u64, ShardError> = Err(ShardError::NoRoom);

#[test]
fn full_disk_rejects_appends_and_allows_reads_and_trims() {
    let space = FixedSpace::unlimited();
    let disk = MemEnv::new();
    let mut bench = Bench::on(space.clone(), config(ONE), &disk);
    bench.step([produce(7, 0, 0, QUORUM, 1)]);
    bench.persist();
    space.set_level(Level::Stopped);
    // No write is pending. The second batch is not reported as a sequence gap.
    let rejected = bench.step([produce(7, 0, 1, QUORUM, 2), produce(7, 0, 2, QUORUM, 3)]);
    let want = [Seen::Appended(2, NO_ROOM), Seen::Appended(3, NO_ROOM)];
    assert_eq!(rejected, want);
    let again = bench.step([produce(7, 0, 0, QUORUM, 4)]);
    assert_eq!(again, [Seen::Appended(4, Ok(0))], "it is stored already");
    let seen = bench.step([read(ONE, 0, None, 5)]);
    assert!(matches!(&seen[..], [Seen::Read(5, bytes)] if matches!(bytes[..], [Ok(1..)])));
    bench.step([Input::Trim {
        group: ONE,
        to: TrimTo::HighWatermark,
        reply: 6,
    }]);
    let seen = bench.persist();
    assert!(seen.contains(&Seen::Trimmed(6, Ok(1))), "{seen:?}");
    // The log start after the trim.
    bench.persist();

    // The second batch arrives first and must wait for the first.
    space.set_level(Level::Open);
    let seen = bench.step([produce(7, 0, 2, QUORUM, 7)]);
    assert_eq!(seen, [Seen::Appended(7, Err(ShardError::NotLeader))]);
    bench.step([produce(7, 0, 1, QUORUM, 8), produce(7, 0, 2, QUORUM, 9)]);
    let seen = bench.persist();
    let want = [Seen::Appended(8, Ok(1)), Seen::Appended(9, Ok(2))];
    assert_eq!(seen[..2], want);
}

fn nodes(numbers: &[i32]) -> Arc<[NodeId]> {
    let node = |number: &i32| NodeId::new(*number).unwrap();
    numbers.iter().map(node).collect()
}

#[test]
fn leader_with_full_disk_transfers_leadership() {
    for (full, successor) in [(3, 2), (2, 3)] {
        let mut cluster = TestCluster::new();
        cluster.space(1).set_full_nodes(nodes(&[full]));
        cluster.input(1, Input::Room);
        assert_eq!(cluster.leader(), Some(1), "it has room itself");
        cluster.space(1).set_level(Level::Stopped);
        cluster.input(1, Input::Room);
        assert_eq!(cluster.leader(), Some(successor));
    }
}

#[test]
fn full_leader_transfers_at_the_next_tick() {
    let mut cluster = TestCluster::new();
    cluster.space(1).set_level(Level::Stopped);
    cluster.ticks(1);
    assert!(matches!(cluster.leader(), Some(2 | 3)));
}

#[test]
fn leader_that_leaves_chooses_a_successor_with_space() {
    for (full, successor) in [(&[][..], 2), (&[2], 3), (&[2, 3], 2)] {
        let mut cluster = TestCluster::new();
        cluster.space(1).set_full_nodes(nodes(full));
        let goal = Goal {
            voters: vec![ReplicaId(2), ReplicaId(3)],
            ..Goal::default()
        };
        cluster.input(1, Input::Target(ONE, Box::new(Target::Metadata(goal))));
        cluster.ticks(LONG);
        assert_eq!(cluster.leader(), Some(successor), "{full:?}");
    }
}

#[test]
fn leader_rejects_appends_if_majority_has_full_disks() {
    let mut cluster = TestCluster::new();
    cluster.space(1).set_full_nodes(nodes(&[2, 3]));
    cluster.input(1, produce(7, 0, 0, QUORUM, 1));
    assert_eq!(cluster.appended(), [(1, NO_ROOM)]);
    cluster.space(1).set_full_nodes(nodes(&[2]));
    cluster.input(1, produce(7, 0, 0, QUORUM, 2));
    assert_eq!(cluster.appended(), [(2, Ok(0))]);
}

#[test]
fn joint_configuration_needs_space_on_the_old_voters() {
    let mut cluster = TestCluster::new();
    cluster.space(1).set_full_nodes(nodes(&[2, 3]));
    let goal = Goal {
        voters: vec![ReplicaId(1)],
        ..Goal::default()
    };
    cluster.input(1, Input::Target(ONE, Box::new(Target::Metadata(goal))));
    // The first tick enters the joint configuration, and the next one leaves it.
    cluster.ticks(1);
    cluster.append(1, 0, QUORUM, 1);
    assert_eq!(cluster.appended(), [(1, NO_ROOM)]);
    cluster.ticks(1);
    cluster.append(1, 0, QUORUM, 2);
    assert_eq!(cluster.appended(), [(2, Ok(0))]);
}

#[test]
fn blocked_trim_is_applied_early_only_if_a_majority_is_full() {
    let trim = |offset| Input::Trim {
        group: ONE,
        to: TrimTo::Offset(Offset(offset)),
        reply: 100,
    };
    for (full, start) in [(&[2][..], 1), (&[2, 3], 4)] {
        let mut cluster = TestCluster::new();
        (0..8).for_each(|number| cluster.append(1, number, QUORUM, 1));
        // The first trim writes a checkpoint.
        cluster.input(1, trim(1));
        cluster.space(2).set_level(Level::Exhausted);
        cluster.space(3).set_level(Level::Exhausted);
        cluster.append(1, 8, QUORUM, 2);
        cluster.space(1).set_full_nodes(nodes(full));
        cluster.input(1, trim(5));
        cluster.ticks(BLOCKED_TRIM_TICKS - 1);
        assert_eq!(cluster.replica(1).start_offset(), Offset(1));
        cluster.ticks(2 + START_ANNOUNCEMENT_TICKS);
        let starts = [1, 2, 3].map(|node| cluster.replica(node).start_offset());
        assert_eq!(starts, [Offset(start); 3], "{full:?}");
    }
}

#[test]
fn waiting_batches_are_discarded_if_a_majority_is_full() {
    let trim = |offset| Input::Trim {
        group: ONE,
        to: TrimTo::Offset(Offset(offset)),
        reply: 100,
    };
    for (full, ack, to, start, end) in [
        (&[2][..], QUORUM, 5, 0, 9),
        (&[2, 3], QUORUM, 0, 0, 8),
        (&[2, 3], QUORUM, 5, 5, 8),
        (&[2, 3], Ack::None, 0, 0, 8),
    ] {
        let mut cluster = TestCluster::new();
        (0..8).for_each(|number| cluster.append(1, number, QUORUM, 1));
        cluster.space(2).set_level(Level::Exhausted);
        cluster.space(3).set_level(Level::Exhausted);
        cluster.append(1, 8, ack, 2);
        cluster.space(1).set_full_nodes(nodes(full));
        cluster.input(1, trim(to));
        cluster.ticks(2 * STALLED_TRIM_TICKS);
        for node in [1, 2, 3] {
            cluster.input(node, trim(to));
        }
        cluster.ticks(START_ANNOUNCEMENT_TICKS);
        let starts = [1, 2, 3].map(|node| cluster.replica(node).start_offset());
        assert_eq!(starts, [Offset(start); 3], "{full:?}");
        assert_eq!(cluster.replica(1).end_offset(), Offset(end), "{full:?}");
    }
}

#[test]
fn leader_withdraws_waiting_batches_if_the_third_node_is_down() {
    let trim = || Input::Trim {
        group: ONE,
        to: TrimTo::Offset(Offset(5)),
        reply: 100,
    };
    let mut cluster = TestCluster::new();
    (0..8).for_each(|number| cluster.append(1, number, QUORUM, 1));
    cluster.cut.insert(3);
    cluster.space(2).set_level(Level::Exhausted);
    cluster.append(1, 8, QUORUM, 2);
    cluster.space(1).set_full_nodes(nodes(&[2, 3]));
    cluster.input(1, trim());
    cluster.ticks(2 * STALLED_TRIM_TICKS);
    assert!(matches!(cluster.appended().last(), Some((2, Err(_)))));
    cluster.input(1, trim());
    cluster.ticks(START_ANNOUNCEMENT_TICKS);
    for replica in [cluster.replica(1), cluster.replica(2)] {
        assert_eq!(
            replica.start_offset()..replica.end_offset(),
            Offset(5)..Offset(8)
        );
    }
}

#[test]
fn leader_stands_aside_for_waiting_batches_of_an_earlier_term() {
    let mut cluster = TestCluster::new();
    (0..8).for_each(|number| cluster.append(1, number, QUORUM, 1));
    cluster.space(2).set_level(Level::Exhausted);
    cluster.space(3).set_level(Level::Exhausted);
    cluster.append(1, 8, QUORUM, 2);
    let term = cluster.replica(1).leader_epoch();
    for cut in [&[2, 3][..], &[3], &[]] {
        cluster.cut = cut.iter().copied().collect();
        cluster.ticks(LONG);
    }
    assert!(cluster.replica(1).is_leader() && cluster.replica(1).leader_epoch() > term);
    assert_eq!(cluster.replica(1).end_offset(), Offset(9));
    cluster.space(1).set_full_nodes(nodes(&[2, 3]));
    cluster.ticks(2 * STALLED_TRIM_TICKS);
    assert_eq!(cluster.replica(1).end_offset(), Offset(8));
}

#[test]
fn partition_that_was_emptied_while_space_was_short_is_rolled_when_there_is_room() {
    let space = FixedSpace::unlimited();
    let mut bench = Bench::on(space.clone(), config(ONE), &MemEnv::new());
    bench.step([produce(7, 0, 0, QUORUM, 1)]);
    bench.persist();
    space.set_full_nodes([NodeId::new(9).unwrap()].into());
    let trim = Input::Trim {
        group: ONE,
        to: TrimTo::HighWatermark,
        reply: 2,
    };
    let settle = |bench: &mut Bench, input| {
        let mut seen = bench.step([input]);
        let has_written = seen.contains(&Seen::Persist(ONE));
        while seen.contains(&Seen::Persist(ONE)) {
            seen = bench.persist();
        }
        has_written
    };
    let retain = || Input::Retain {
        group: ONE,
        retention: Retention::default(),
        queue: None,
        now_ms: 10,
        latest_ms: 10,
        steady: Duration::ZERO,
        reply: 3,
    };
    assert!(settle(&mut bench, trim));
    assert!(!settle(&mut bench, retain()));
    space.set_full_nodes([].into());
    assert!(settle(&mut bench, retain()));
    assert!(!settle(&mut bench, retain()));
}
