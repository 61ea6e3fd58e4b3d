//! Groups whose replicas merge empty batches and remove tombstones at different times.

use crate::common::{Group, Node, checked, config};
use laminarmq::SegmentRewrite;
use laminarmq_kafka::batch::{
    BatchBuilder, BatchLimits, CheckedBatch, Compression, NewRecord, ProducerStamp,
};
use laminarmq_replica::compaction::{Backlog, CompactionPolicy, Pass, PassRules, merge_small};
use laminarmq_replica::queues::{Change, Update};
use laminarmq_replica::{
    LogIndex, Offset, PeerBody, Piece, Proposed, ReplicaConfig, ReplicaId, Token, TrimTo,
};

fn node(id: u64, voters: &[u64]) -> Node {
    Node::new(ReplicaConfig {
        tail_cache_bytes: 1 << 20,
        ..config(id, voters)
    })
}

/// One record of an idempotent producer, with one of three keys. Its sequence number is its offset.
fn batch(id: i64, base_sequence: i32) -> CheckedBatch {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.set_producer(Some(ProducerStamp {
        id,
        epoch: 0,
        base_sequence,
    }));
    let key = (base_sequence % 3).to_le_bytes();
    builder
        .push(&NewRecord {
            key: Some(&key),
            value: Some(b"v"),
            ..NewRecord::default()
        })
        .unwrap();
    checked(builder.build())
}

/// Writes batches that do not reach the replica `away`. The last one begins a segment.
fn produce(group: &mut Group, leader: u64, away: u64, numbers: std::ops::Range<i32>, rolls: bool) {
    for number in numbers.clone() {
        let replica = &mut group.node(leader).replica;
        if rolls && number + 1 == numbers.end {
            replica.roll_next();
        }
        replica.propose_batch(batch(7, number), Token(1)).unwrap();
        group.settle_without(|_, to, _| to.get() == away);
    }
}

pub(crate) fn compact(node: &mut Node) {
    let replica = &mut node.replica;
    let segments = replica.compactable();
    let policy = CompactionPolicy {
        min_dirty_millionths: 0,
        min_lag_ms: 0,
        max_lag_ms: 0,
    };
    let backlog = Backlog::of(segments.iter().map(SegmentRewrite::info), &policy, 0);
    let rules = PassRules {
        now_ms: 0,
        delete_retention_ms: 0,
        compacted_by_all: replica.compacted_by_all(),
        checkpoint: replica.durable_checkpoint(),
        limits: BatchLimits::default(),
        memory: 1 << 16,
        secret: [1, 2],
    };
    let mut pass = Pass::begin(
        &segments,
        replica.abort_search(),
        &backlog,
        None,
        rules,
        &mut |_| true,
    )
    .unwrap();
    for segment in merge_small(segments, 1 << 20) {
        if let Some(rewritten) = pass.rewrite(segment, &mut |_| true).unwrap() {
            assert!(replica.install_compacted(rewritten.segment).unwrap());
        }
    }
}

fn offsets(node: &Node, from: u64) -> Vec<i64> {
    node.values(from).iter().map(|it| it.0).collect()
}

/// Returns a group, its leader and the two followers.
fn trio() -> (Group, [u64; 3]) {
    let mut group = Group::new([1, 2, 3].map(|id| node(id, &[1, 2, 3])));
    let leader = group.elect();
    (group, [leader, leader % 3 + 1, (leader + 1) % 3 + 1])
}

#[test]
fn space_depends_on_the_keys_and_duplicates_are_still_detected() {
    let mut sizes = Vec::new();
    for writes in [20, 300, 3_000] {
        let mut group = Group::new([node(1, &[1])]);
        group.elect();
        group
            .node(1)
            .replica
            .propose_batch(batch(8, 0), Token(1))
            .unwrap();
        produce(&mut group, 1, 0, 1..writes, true);
        let node = group.node(1);
        compact(node);
        sizes.push(node.replica.log().segments().next().unwrap().store_bytes);
        node.restart(false);
        node.settle();
        for from in [0, 1, 10] {
            assert!(
                offsets(node, from)
                    .into_iter()
                    .eq((writes - 4..writes).map(i64::from))
            );
        }
        let again = node.replica.propose_batch(batch(8, 0), Token(1));
        assert!(
            matches!(
                again,
                Ok(Proposed::Duplicate {
                    base_offset: Offset(0),
                    ..
                })
            ),
            "{writes}"
        );
    }
    assert!(sizes[1] == sizes[2] && sizes[2] < 1_000, "{sizes:?}");
}

#[test]
fn space_does_not_depend_on_the_number_of_rolls_and_a_follower_catches_up() {
    let (mut group, [leader, _, away]) = trio();
    produce(&mut group, leader, 0, 0..300, true);
    let mut sizes = Vec::new();
    for round in 1..6 {
        produce(
            &mut group,
            leader,
            away,
            round * 300..(round + 1) * 300,
            true,
        );
        compact(group.node(leader));
        let segments = group.node(leader).replica.log().segments();
        sizes.push(segments.map(|it| it.store_bytes).collect::<Vec<_>>());
    }
    assert!(sizes[2].len() == 3 && sizes[2] == sizes[4], "{sizes:?}");
    group
        .node(leader)
        .replica
        .report_unreachable(ReplicaId(away));
    for _ in 0..5 {
        group.node(leader).replica.tick();
        group.settle_without(|_, _, _| false);
    }
    for id in [leader, away] {
        assert_eq!(offsets(group.node(id), 300), [1796, 1797, 1798, 1799]);
    }
}

#[test]
fn outcomes_leave_a_segment_without_batches_and_the_ledger_stays() {
    let (mut group, [leader, _, away]) = trio();
    produce(&mut group, leader, 0, 0..3, false);
    group.node(leader).replica.roll_next();
    for number in 0..300 {
        let update = Update {
            group: "workers".into(),
            change: Change::Start(Offset(number % 3)),
        };
        group
            .node(leader)
            .replica
            .propose_outcomes(&update)
            .unwrap();
    }
    group.settle_without(|_, to, _| to.get() == away);
    produce(&mut group, leader, away, 3..4, true);
    assert!(group.node(leader).replica.prepare_close());
    group.settle_without(|_, to, _| to.get() == away);
    compact(group.node(leader));
    let replica = &mut group.node(leader).replica;
    let bytes: u64 = replica.log().segments().map(|it| it.store_bytes).sum();
    assert!(bytes < 3000, "{bytes}");
    replica.report_unreachable(ReplicaId(away));
    for _ in 0..5 {
        group.node(leader).replica.tick();
        group.settle_without(|_, _, _| false);
    }
    for id in [leader, away] {
        assert_eq!(offsets(group.node(id), 1), [1, 2, 3]);
        group.node(id).restart(false);
        assert_eq!(
            group.node(id).replica.ledgers()["workers"].cursor,
            Offset(2)
        );
    }
}

#[test]
fn a_follower_gets_batches_then_fillers_then_batches_of_the_same_gap() {
    let (mut group, [leader, other, away]) = trio();
    produce(&mut group, leader, 0, 0..50, false);
    produce(&mut group, leader, away, 50..600, true);
    compact(group.node(leader));
    group
        .node(leader)
        .replica
        .report_unreachable(ReplicaId(away));
    for _ in 0..5 {
        group.node(leader).replica.tick();
        group.settle_without(|_, to, message| {
            to.get() == away
                && matches!(&message.body, PeerBody::Append { prev, .. } if prev.index.get() > 60)
        });
    }
    let end = group.node(away).replica.log().end_index();
    assert!((60..590).contains(&end), "{end}");
    group.node(away).restart(true);
    group
        .node(leader)
        .replica
        .transfer_leadership(ReplicaId(other));
    group.settle_without(|_, to, _| to.get() == away);
    (0..50).for_each(|_| group.tick());
    let want: Vec<_> = (0..50).chain(end.cast_signed() - 2..600).collect();
    assert_eq!(offsets(group.node(away), 0), want);
    compact(group.node(away));
    assert_eq!(offsets(group.node(away), 55), [596, 597, 598, 599]);
}

#[test]
fn trims_and_snapshots_inside_a_gap() {
    for compacts_first in [false, true] {
        let (mut group, [leader, other, away]) = trio();
        produce(&mut group, leader, 0, 0..50, false);
        produce(&mut group, leader, away, 50..400, true);
        if compacts_first {
            compact(group.node(leader));
        }
        group
            .node(leader)
            .replica
            .propose_trim(TrimTo::Offset(Offset(200)), Token(2))
            .unwrap();
        group.settle_without(|_, to, _| to.get() == away);
        compact(group.node(leader));
        (0..50).for_each(|_| group.tick());
        for id in [leader, away] {
            assert_eq!(group.node(id).replica.start_offset(), Offset(200));
            assert_eq!(offsets(group.node(id), 200), [396, 397, 398, 399]);
        }
        assert!(offsets(group.node(other), 200).into_iter().eq(200..400));
    }
}

#[test]
fn progress_counts_once_every_member_has_compacted_durably() {
    let (mut group, ids @ [leader, ..]) = trio();
    produce(&mut group, leader, 0, 0..10, true);
    (0..5).for_each(|_| group.tick());
    let exchange = |group: &mut Group| {
        for id in ids.repeat(2) {
            group.node(id).replica.report_compaction();
            group.settle();
        }
        ids.map(|id| group.node(id).replica.compacted_by_all())
    };
    for id in ids {
        assert_eq!(exchange(&mut group), [LogIndex(1); 3]);
        compact(group.node(id));
        assert_eq!(exchange(&mut group), [LogIndex(1); 3]);
        let replica = &mut group.node(id).replica;
        let done = replica.sync_sealed().unwrap().run();
        replica.on_sealed_synced(done).unwrap();
    }
    assert_eq!(exchange(&mut group), [LogIndex(11); 3]);
}

#[test]
fn follower_skips_the_empty_batches_in_its_tail_cache() {
    let (mut group, [leader, _, away]) = trio();
    for number in 0..12 {
        produce(&mut group, leader, away, number..number + 1, true);
    }
    compact(group.node(leader));
    group
        .node(leader)
        .replica
        .report_unreachable(ReplicaId(away));
    (0..50).for_each(|_| group.tick());
    let follower = group.node(away);
    let fetch = |max_bytes| {
        let plan = follower
            .replica
            .fetch(follower.query(0, max_bytes))
            .unwrap();
        assert!(plan.starts_empty);
        assert!(plan.pieces.iter().all(|it| matches!(it, Piece::Memory(_))));
        let all = laminarmq_kafka::batch::batches(plan.read().unwrap().concat().into());
        let headers = all.map(|batch| *batch.unwrap().header());
        headers
            .map(|it| (it.base_offset, it.record_count))
            .collect::<Vec<_>>()
    };
    assert_eq!(fetch(1 << 20), [(8, 1), (9, 1), (10, 1), (11, 1)]);
    assert_eq!(fetch(200), [(2, 0)]);
}
