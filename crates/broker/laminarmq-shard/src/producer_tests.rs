//! Idempotent producers and trims, at the level of a shard.

use super::test_cluster::{LONG, TestCluster};
use super::tests::{Bench, ONE, QUORUM, Seen, Test, config, produce, read};
use super::*;
use laminarmq::MemEnv;
use laminarmq_replica::ReplicaConfig;

fn answers(seen: Vec<Seen>) -> Vec<Seen> {
    seen.into_iter()
        .filter(|seen| matches!(seen, Seen::Appended(..) | Seen::Trimmed(..)))
        .collect()
}

#[test]
fn duplicate_is_acknowledged_with_original() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(config(ONE), &disk);
    let first = bench.step([produce(7, 0, 0, QUORUM, 1)]);
    assert_eq!(answers(first), []);
    let again = bench.step([produce(7, 0, 0, QUORUM, 2), produce(7, 0, 0, Ack::None, 3)]);
    assert_eq!(answers(again), [Seen::Appended(3, Ok(0))]);
    let saved = answers(bench.persist());
    assert_eq!(saved, [Seen::Appended(1, Ok(0)), Seen::Appended(2, Ok(0))]);
    let late = bench.step([produce(7, 0, 0, QUORUM, 4)]);
    assert_eq!(answers(late), [Seen::Appended(4, Ok(0))]);
    let next = bench.step([produce(7, 0, 1, Ack::None, 5)]);
    assert_eq!(
        answers(next),
        [Seen::Appended(5, Ok(1))],
        "nothing was stored twice"
    );
}

#[test]
fn duplicate_in_same_step_is_recognised() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(config(ONE), &disk);
    let seen = bench.step([
        produce(7, 0, 0, Ack::None, 1),
        produce(7, 0, 1, Ack::None, 2),
        produce(7, 0, 0, Ack::None, 3),
        produce(7, 0, 2, Ack::None, 4),
        produce(7, 0, 5, Ack::None, 5),
    ]);
    let gap = ShardError::SequenceGap {
        expected: 3,
        given: 5,
    };
    let mut seen = answers(seen);
    seen.sort_by_key(|seen| match seen {
        Seen::Appended(reply, _) => *reply,
        _ => u32::MAX,
    });
    let want = [
        Seen::Appended(1, Ok(0)),
        Seen::Appended(2, Ok(1)),
        Seen::Appended(3, Ok(0)),
        Seen::Appended(4, Ok(2)),
        Seen::Appended(5, Err(gap)),
    ];
    assert_eq!(seen, want);
}

#[test]
fn duplicates_keep_their_order_while_log_is_full() {
    let disk = MemEnv::new();
    let small = ReplicaConfig {
        uncommitted_bytes_max: 1,
        ..config(ONE)
    };
    let mut bench = Bench::with(small, &disk);
    let inputs = [0, 1, 1, 2].into_iter().zip(1..);
    let seen = bench.step(inputs.map(|(number, reply)| produce(7, 0, number, QUORUM, reply)));
    assert_eq!(answers(seen), []);
    let mut seen = Vec::new();
    for _ in 0..3 {
        seen.extend(answers(bench.persist()));
    }
    let want = [
        Seen::Appended(1, Ok(0)),
        Seen::Appended(2, Ok(1)),
        Seen::Appended(3, Ok(1)),
        Seen::Appended(4, Ok(2)),
    ];
    assert_eq!(seen, want);
}

#[test]
fn removed_partition_fails_pending_duplicates() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(config(ONE), &disk);
    bench.step([produce(7, 0, 0, QUORUM, 1), produce(7, 0, 0, QUORUM, 2)]);
    let seen = bench.step([Input::Remove {
        group: ONE,
        reply: 9,
    }]);
    let unconfirmed = |reply| Seen::Appended(reply, Err(ShardError::Unconfirmed));
    assert_eq!(answers(seen), [unconfirmed(1), unconfirmed(2)]);
}

#[test]
fn trim_is_answered_after_commit() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(config(ONE), &disk);
    let inputs = (0..4).zip(1..);
    bench.step(inputs.map(|(number, reply)| produce(7, 0, number, QUORUM, reply)));
    bench.persist();
    let trim = |offset, reply| Input::Trim {
        group: ONE,
        to: TrimTo::Offset(Offset(offset)),
        reply,
    };
    let seen = bench.step([trim(3, 10)]);
    assert_eq!(answers(seen), []);
    assert_eq!(answers(bench.persist()), [Seen::Trimmed(10, Ok(3))]);
    let past = ShardError::OutOfRange {
        start: Offset(0),
        end: Offset(4),
    };
    let seen = answers(bench.step([trim(1, 11), trim(5, 12)]));
    assert_eq!(
        seen,
        [Seen::Trimmed(11, Ok(3)), Seen::Trimmed(12, Err(past))]
    );
    let seen = bench.step([read(ONE, 2, None, 13)]);
    let gone = ShardError::OutOfRange {
        start: Offset(3),
        end: Offset(4),
    };
    assert!(seen.contains(&Seen::Read(13, vec![Err(gone)])), "{seen:?}");
    let seen = bench.step([Input::Trim {
        group: GroupId(99),
        to: TrimTo::HighWatermark,
        reply: 14,
    }]);
    assert_eq!(
        answers(seen),
        [Seen::Trimmed(14, Err(ShardError::NoPartition))]
    );
}

#[test]
fn close_writes_producer_state_first() {
    let disk = MemEnv::new();
    let mut bench = Bench::with(config(ONE), &disk);
    bench.step([produce(7, 0, 0, QUORUM, 1)]);
    bench.persist();
    let seen = bench.step([Input::Close { reply: 5 }]);
    assert_eq!(seen, [Seen::Persist(ONE)], "a checkpoint is to be saved");
    let seen = bench.persist();
    assert_eq!(seen, [Seen::Final(ONE), Seen::Changed(5, Ok(()))]);
    assert!(bench.shard_is_closed());
}

/// A producer sends two batches at once. The first arrives while the partition cannot accept it, the second
/// when it can.
#[test]
fn batch_after_rejected_one_is_not_appended_before_retry() {
    let not_yet = Ack::Quorum { min_in_sync: 2 };
    for known in [false, true] {
        let disk = MemEnv::new();
        let mut bench = Bench::with(config(ONE), &disk);
        let (first, offset) = if known {
            bench.step([produce(7, 0, 0, Ack::None, 1)]);
            (1, 1)
        } else {
            (0, 0)
        };
        let refused = ShardError::NotEnoughReplicas {
            in_sync: 1,
            wanted: 2,
        };
        let seen = bench.step([produce(7, 0, first, not_yet, 2)]);
        assert_eq!(answers(seen), [Seen::Appended(2, Err(refused))]);
        let seen = bench.step([produce(7, 0, first + 1, Ack::None, 3)]);
        assert_eq!(
            answers(seen),
            [Seen::Appended(3, Err(ShardError::NotLeader))]
        );
        // Other producers are not affected.
        let seen = bench.step([produce(8, 0, 5, Ack::None, 4)]);
        assert_eq!(answers(seen), [Seen::Appended(4, Ok(offset))]);
        for (number, reply) in [(first, 5), (first + 1, 6)] {
            let seen = bench.step([produce(7, 0, number, Ack::None, reply)]);
            assert!(
                matches!(answers(seen)[..], [Seen::Appended(_, Ok(_))]),
                "{number}"
            );
        }
        // Without a rejected batch, the gap is real.
        let gap = ShardError::SequenceGap {
            expected: first + 2,
            given: first + 3,
        };
        let seen = bench.step([produce(7, 0, first + 3, Ack::None, 7)]);
        assert_eq!(answers(seen), [Seen::Appended(7, Err(gap))]);
    }
}

/// Batches that the previous leader rejected may arrive after later ones that the producer sent to the new
/// leader.
#[test]
fn gap_is_retriable_until_leader_has_batch_of_its_term() {
    let mut cluster = TestCluster::new();
    for number in 0..2 {
        cluster.append(1, number, QUORUM, 0);
    }
    cluster.cut.insert(1);
    cluster.ticks(LONG);
    cluster.cut.clear();
    let leader = cluster.leader().expect("another one");
    assert_ne!(leader, 1);
    cluster.appended();
    // Batches 0 and 1 are in the log, but the producer sent them to the previous leader. So the new leader
    // does not report a gap yet.
    let sent = [3, 0, 3, 2, 3, 5];
    for number in sent {
        cluster.append(leader, number, QUORUM, number.cast_unsigned());
    }
    let gap = |given| Err(ShardError::SequenceGap { expected: 4, given });
    let want = [
        (3, Err(ShardError::NotLeader)),
        (0, Ok(0)),
        (3, Err(ShardError::NotLeader)),
        (2, Ok(2)),
        (3, Ok(3)),
        (5, gap(5)),
    ];
    assert_eq!(cluster.appended(), want);
    // The missing batches are not retried. The gap is reported after as many rejections as a producer can
    // have batches in flight.
    cluster.cut.insert(leader);
    cluster.ticks(LONG);
    let leader = cluster.leader().expect("another one");
    cluster.appended();
    for _ in 0..6 {
        cluster.append(leader, 9, QUORUM, 9);
    }
    let mut want = vec![(9, Err(ShardError::NotLeader)); 5];
    want.push((9, gap(9)));
    assert_eq!(cluster.appended(), want);
}

/// The producer is unknown, and possibly all of its batches so far were rejected.
#[test]
fn unknown_producer_starts_with_its_first_batch() {
    let mut cluster = TestCluster::new();
    for number in [2, 0, 2, 1, 2] {
        cluster.append(1, number, QUORUM, number.cast_unsigned());
    }
    let gap = ShardError::SequenceGap {
        expected: 1,
        given: 2,
    };
    let want = [
        (2, Err(ShardError::NotLeader)),
        (0, Ok(0)),
        (2, Err(gap)),
        (1, Ok(1)),
        (2, Ok(2)),
    ];
    assert_eq!(cluster.appended(), want);
    // After that many rejections, an unknown producer may start with any sequence number.
    let mut cluster = TestCluster::new();
    for number in 4..10 {
        cluster.append(1, number, QUORUM, 4);
    }
    let mut want = vec![(4, Err(ShardError::NotLeader)); 5];
    want.push((4, Ok(0)));
    assert_eq!(cluster.appended(), want);
}

/// A share in which a replica has a part of four producers, and the pool has four more.
fn small_share() -> Arc<ProducerShare> {
    let share = ProducerShare::new(8);
    share.divide_among(1);
    Arc::new(share)
}

fn limit(share: &Arc<ProducerShare>, seconds: u64) -> Input<Test> {
    let (share, now) = (Arc::clone(share), Duration::from_secs(seconds));
    Input::LimitProducers { share, now }
}

/// Appends a batch, and returns its offset.
fn write(bench: &mut Bench, producer: i64, number: i32) -> Result<u64, ShardError> {
    let at_once = answers(bench.step([produce(producer, 0, number, QUORUM, 1)])).pop();
    match at_once.or_else(|| answers(bench.persist()).pop()) {
        Some(Seen::Appended(_, result)) => result,
        other => panic!("{other:?}"),
    }
}

/// A partition whose producers 0 to 7 fill its part and the pool.
fn full_partition(share: &Arc<ProducerShare>, disk: &MemEnv) -> Bench {
    let mut bench = Bench::with(config(ONE), disk);
    bench.step([limit(share, 0)]);
    for producer in 0..8 {
        write(&mut bench, producer, 0).unwrap();
    }
    bench
}

#[test]
fn new_producers_wait_until_others_are_idle() {
    let share = small_share();
    let mut bench = full_partition(&share, &MemEnv::new());
    bench.step([limit(&share, 1), limit(&share, 300)]);
    assert_eq!(write(&mut bench, 8, 0), Err(ShardError::TooManyProducers));
    assert_eq!(write(&mut bench, 0, 0), Ok(0), "a duplicate");
    for producer in 0..5 {
        write(&mut bench, producer, 1).unwrap();
    }
    bench.step([limit(&share, 301)]);
    bench.persist();
    let usage = ProducerUsage {
        producers: 5,
        evictions: 3,
        rejections: 1,
    };
    assert_eq!(share.take_usage(), usage);
    assert_eq!(write(&mut bench, 0, 1), Ok(8), "a duplicate");
    assert_eq!(write(&mut bench, 8, 1), Err(ShardError::NotLeader));
    assert_eq!(write(&mut bench, 8, 0), Ok(13));
    assert_eq!(write(&mut bench, 7, 1), Ok(14), "an evicted one continues");
}

#[test]
fn partitions_share_the_pool_and_keep_their_parts() {
    let share = small_share();
    let mut first = full_partition(&share, &MemEnv::new());
    let mut second = Bench::with(config(ONE), &MemEnv::new());
    second.step([limit(&share, 0)]);
    for producer in 0..4 {
        write(&mut second, producer, 0).unwrap();
    }
    assert_eq!(write(&mut second, 4, 0), Err(ShardError::TooManyProducers));
    first.step([Input::Remove {
        group: ONE,
        reply: 9,
    }]);
    assert_eq!(write(&mut second, 4, 0), Ok(4));
    assert_eq!(share.take_usage().producers, 5);
}

#[test]
fn producers_from_before_the_start_do_not_block_new_ones() {
    let share = small_share();
    let mut bench = Bench::with(config(ONE), &MemEnv::new());
    for producer in 0..20 {
        write(&mut bench, producer, 0).unwrap();
    }
    bench.step([limit(&share, 1000)]);
    assert_eq!(write(&mut bench, 20, 0), Ok(20));
    assert_eq!(share.take_usage().producers, 21);
    bench.step([limit(&share, 1300)]);
    assert_eq!(share.take_usage().producers, 3);
}

#[test]
fn leader_evicts_on_all_replicas_and_evicted_producer_continues_in_order() {
    let mut cluster = TestCluster::new();
    let shares = [1, 2, 3].map(|node| (node, small_share()));
    for producer in 0..8 {
        cluster.input(1, produce(producer, 0, 0, QUORUM, 0));
    }
    cluster.ticks(LONG);
    let producers = || shares.each_ref().map(|it| it.1.take_usage().producers);
    for (node, share) in &shares {
        cluster.input(*node, limit(share, 0));
    }
    cluster.input(2, limit(&shares[1].1, 300));
    assert_eq!(producers(), [8, 8, 8]);
    cluster.input(1, limit(&shares[0].1, 300));
    assert_eq!(producers(), [3, 3, 3]);

    cluster.appended();
    for _ in 0..4 {
        cluster.input(1, produce(0, 0, 1, QUORUM, 1));
        cluster.input(1, produce(0, 0, 2, QUORUM, 2));
    }
    let mut results = cluster.appended();
    results.retain(|(_, result)| *result != Err(ShardError::NotLeader));
    assert_eq!(results, [(1, Ok(8)), (2, Ok(9))]);
}
