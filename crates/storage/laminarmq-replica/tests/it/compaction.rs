//! Compacted segments: batches have fewer records or none, and everything else stays as it was.

use crate::common::{Group, Node, checked, config};
use laminarmq::{Rewrite, poll_ready};
use laminarmq_kafka::batch::{
    BatchBuilder, BatchLimits, CheckedBatch, Compression, NewRecord, ProducerStamp, retain_records,
};
use laminarmq_replica::{
    EntryKind, Flush, Offset, OffsetQuery, Proposed, ReplicaConfig, ReplicaId, Token, TrimTo,
};

fn with_small_segments(config: ReplicaConfig) -> ReplicaConfig {
    ReplicaConfig {
        segment_bytes: 1_024,
        tail_cache_bytes: 0,
        ..config
    }
}

/// Batch `number` of an idempotent producer, with two records. The first of them is the newer one.
fn batch(number: i32) -> CheckedBatch {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.set_producer(Some(ProducerStamp {
        id: 7,
        epoch: 0,
        base_sequence: number * 2,
    }));
    for record in 0..2 {
        let value = format!("{number}-{record} {}", "~".repeat(150));
        let record = NewRecord {
            timestamp: i64::from(number) * 10 + 5 - record,
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        builder.push(&record).unwrap();
    }
    checked(builder.build())
}

fn produce(node: &mut Node, numbers: std::ops::Range<i32>) {
    for number in numbers {
        let proposed = node.replica.propose_batch(batch(number), Token(1));
        assert_eq!(proposed, Ok(Proposed::Queued));
        node.settle();
    }
}

/// Compacts all sealed segments, and keeps the records at these offsets. Returns the offset after the compacted records.
fn compact(node: &mut Node, keep: impl Fn(i64) -> bool) -> u64 {
    let mut end = 0;
    for segment in node.replica.compactable() {
        let written = segment.run(true, |record| {
            if record.kind != EntryKind::Data.as_u8() {
                return Rewrite::Keep;
            }
            end = record.key + 2;
            let limits = BatchLimits::default();
            let retained = retain_records(record.value, &limits, None, |it| keep(it.offset));
            retained.unwrap().map_or(Rewrite::Keep, Rewrite::Replace)
        });
        assert!(node.replica.install_compacted(written.unwrap()).unwrap());
    }
    end
}

/// A record is kept in every fifth batch only.
fn is_kept(offset: i64) -> bool {
    offset % 10 == 1
}

/// The offsets of all readable records from `from` on.
fn offsets(node: &Node, from: u64) -> Vec<u64> {
    let values = node.values(from);
    values
        .iter()
        .map(|(at, _)| u64::try_from(*at).unwrap())
        .collect()
}

/// The offsets in a range after a compaction of those below `compacted`.
fn expected(range: std::ops::Range<u64>, compacted: u64) -> Vec<u64> {
    let is_left = |offset: &u64| *offset >= compacted || is_kept(i64::try_from(*offset).unwrap());
    range.filter(is_left).collect()
}

fn sole() -> Node {
    let mut node = Node::new(with_small_segments(config(1, &[1])));
    node.settle();
    node
}

#[test]
fn reads_and_lookups_continue_after_batches_without_records() {
    let mut node = sole();
    produce(&mut node, 0..60);
    let compacted = compact(&mut node, is_kept);
    assert!((80..120).contains(&compacted), "{compacted}");
    for round in 0..2 {
        assert_eq!(node.replica.end_offset(), Offset(120));
        for from in 0..120 {
            assert_eq!(
                offsets(&node, from),
                expected(from..120, compacted),
                "{from}"
            );
        }
        // Batch 4 was sent with the timestamps 45 and 44, but only batch 5 has records that are left.
        for (time, offset) in [(0, 1), (4, 1), (5, 11), (44, 11), (54, 11), (55, 21)] {
            let answer = node
                .replica
                .offset_for(OffsetQuery::AtOrAfter(time))
                .unwrap();
            let found = answer.resolve(&BatchLimits::default()).unwrap().unwrap();
            assert_eq!(found.offset, Offset(offset), "time {time}");
        }
        if round == 0 {
            node.restart(false);
            node.settle();
        }
    }
}

#[test]
fn the_producer_state_is_restored_from_batches_without_records() {
    let mut node = sole();
    produce(&mut node, 0..30);
    compact(&mut node, |_| false);
    node.restart(false);
    node.settle();
    let end = node.replica.end_offset();
    for number in 25..30 {
        let proposed = node.replica.propose_batch(batch(number), Token(1)).unwrap();
        let Proposed::Duplicate {
            base_offset,
            timestamp,
            ..
        } = proposed
        else {
            panic!("batch {number} was accepted again");
        };
        let number = u64::try_from(number).unwrap();
        assert_eq!(base_offset, Offset(number * 2));
        assert_eq!(timestamp, i64::try_from(number).unwrap() * 10 + 5);
    }
    assert_eq!(node.replica.end_offset(), end);
    produce(&mut node, 30..31);
}

#[test]
fn trims_before_and_in_a_compacted_segment() {
    let mut node = sole();
    produce(&mut node, 0..60);
    let compacted = compact(&mut node, is_kept);
    for to in [1, 2, 13, 30, 31, 57] {
        let proposed = node
            .replica
            .propose_trim(TrimTo::Offset(Offset(to)), Token(2));
        proposed.unwrap();
        node.settle();
        assert_eq!(node.replica.start_offset(), Offset(to));
        assert_eq!(offsets(&node, to), expected(to..120, compacted));
        node.restart(false);
        node.settle();
        assert_eq!(node.replica.start_offset(), Offset(to));
        assert_eq!(offsets(&node, to), expected(to..120, compacted));
    }
    // Another compaction of the same segments, and of those that are full by now.
    let compacted = compact(&mut node, is_kept);
    assert_eq!(offsets(&node, 57), expected(57..120, compacted));
}

#[test]
fn a_follower_catches_up_from_a_compacted_leader() {
    let voters = [1, 2, 3];
    let nodes = voters.map(|id| Node::new(with_small_segments(config(id, &voters))));
    let mut group = Group::new(nodes);
    let leader = group.elect();
    let away = voters.into_iter().find(|id| *id != leader).unwrap();
    let is_away = |from: ReplicaId, to: ReplicaId| [from, to].contains(&ReplicaId(away));
    for number in 0..40 {
        let proposed = group
            .node(leader)
            .replica
            .propose_batch(batch(number), Token(1));
        assert_eq!(proposed, Ok(Proposed::Queued));
        group.settle_without(|from, to, _| is_away(from, to));
    }
    let compacted = compact(group.node(leader), is_kept);
    assert!(compacted > 50);
    assert!(group.node(away).replica.end_offset() < Offset(4));
    for _ in 0..200 {
        group.tick();
    }
    let want = expected(0..80, compacted);
    assert_eq!(offsets(group.node(away), 0), want);
    // It has the same log, and compacts and reads it on its own.
    let own = compact(group.node(away), |offset| {
        is_kept(offset) && offset % 4 == 1
    });
    let left = expected(0..80, compacted);
    let left = left.into_iter().filter(|at| *at >= own || at % 4 == 1);
    assert_eq!(offsets(group.node(away), 0), left.collect::<Vec<_>>());
    let other = group.node(6 - leader - away);
    assert_eq!(offsets(other, 0), (0..80).collect::<Vec<_>>());
}

#[test]
fn only_segments_with_applied_and_durable_entries_are_listed() {
    let mut node = sole();
    produce(&mut node, 0..20);
    let log = node.replica.log();
    let sealed = log.segments().len() - 1;
    assert!(sealed >= 3 && node.replica.compactable().len() == sealed);
    assert!(node.replica.sync_sealed().is_none());

    // Entries of a leader without a majority are not committed.
    let voters = [1, 2, 3];
    let nodes = voters.map(|id| Node::new(with_small_segments(config(id, &voters))));
    let mut group = Group::new(nodes);
    let leader = group.elect();
    for number in 0..20 {
        let leader = group.node(leader);
        leader
            .replica
            .propose_batch(batch(number), Token(1))
            .unwrap();
        leader.settle();
    }
    let replica = &group.node(leader).replica;
    assert!(replica.log().segments().len() > 3 && replica.compactable().is_empty());

    // With flush=os nothing is durable until it is synced for compaction.
    let mut node = Node::new(ReplicaConfig {
        flush: Flush::Os,
        ..with_small_segments(config(1, &[1]))
    });
    node.settle();
    produce(&mut node, 0..20);
    assert!(node.replica.compactable().is_empty());
    let ticket = node.replica.sync_sealed().unwrap();
    node.replica.on_sealed_synced(ticket.run()).unwrap();
    assert_eq!(node.replica.compactable().len(), sealed);
    assert!(node.replica.sync_sealed().is_none());
}

#[test]
fn entries_keep_their_fields() {
    let mut node = sole();
    produce(&mut node, 0..30);
    let entries = |node: &Node| -> Vec<_> {
        let log = node.replica.log();
        (log.start_index()..log.end_index())
            .map(|index| {
                let entry = poll_ready(log.entry(index)).unwrap();
                let fields = (entry.term, entry.kind, entry.flags);
                (fields, entry.key, entry.max_timestamp)
            })
            .collect()
    };
    let before = entries(&node);
    compact(&mut node, |_| false);
    assert_eq!(entries(&node), before);
    node.restart(true);
    assert_eq!(entries(&node), before);
}
