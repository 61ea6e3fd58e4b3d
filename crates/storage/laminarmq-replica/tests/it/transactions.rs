//! Open and aborted transactions over restarts, truncations, trims, snapshots and compaction.

use crate::common::{Group, Node, config, run};
use crate::fillers::compact;
use bytes::Bytes;
use laminarmq_kafka::batch::{
    BatchBuilder, BatchLimits, Compression, NewRecord, Outcome, ProducerStamp, batches,
    validate_transactional,
};
use laminarmq_replica::{
    Ending, FetchError, Flush, Offset, ProposeError, ReplicaConfig, Token, Transaction, TrimTo,
};
use std::collections::BTreeSet;

fn group(voters: &[u64]) -> (Group, u64) {
    let node = |id: &u64| {
        Node::new(ReplicaConfig {
            tail_cache_bytes: 300,
            ..config(*id, voters)
        })
    };
    let mut group = Group::new(voters.iter().map(node));
    let leader = group.elect();
    (group, leader)
}

/// Each producer has one transaction at a time, and a new epoch for each.
pub(crate) fn begin(node: &mut Node, producer_id: i64, producer_epoch: i16) {
    let transaction = Transaction {
        producer_id,
        producer_epoch,
        number: 1,
        coordinator: 0,
        started_ms: 0,
    };
    node.replica.propose_begin(transaction).unwrap();
}

pub(crate) fn try_write(
    node: &mut Node,
    (id, epoch, base_sequence): (i64, i16, i32),
    key: &str,
    value: &str,
) -> Result<(), ProposeError> {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.set_producer(Some(ProducerStamp {
        id,
        epoch,
        base_sequence,
    }));
    let record = NewRecord {
        key: Some(key.as_bytes()),
        value: Some(value.as_bytes()),
        ..NewRecord::default()
    };
    builder.push(&record).unwrap();
    let batch = validate_transactional(builder.build_transactional(), &BatchLimits::default());
    node.replica
        .propose_batch(batch.unwrap(), Token(1))
        .map(drop)
}

/// Begins a transaction with one record, whose key is the first letter of its value.
fn open(node: &mut Node, id: i64, epoch: i16, value: &str) {
    begin(node, id, epoch);
    try_write(node, (id, epoch, 0), &value[..1], value).unwrap();
}

pub(crate) fn end(node: &mut Node, producer_id: i64, outcome: Outcome) {
    let ending = Ending {
        producer_id,
        producer_epoch: 0,
        number: 1,
        outcome,
        decided_ms: 0,
    };
    node.replica.propose_marker(ending, Token(2)).unwrap();
}

/// What a client with `read_committed` returns, with fetches of this size.
pub(crate) fn committed(node: &Node, max_bytes: u64) -> Vec<String> {
    let (values, error) = read_committed(node, node.replica.start_offset().get(), max_bytes);
    assert!(error.is_none(), "{error:?}");
    values
}

/// The same from an offset, up to the first fetch that fails.
pub(crate) fn read_committed(
    node: &Node,
    from: u64,
    max_bytes: u64,
) -> (Vec<String>, Option<FetchError>) {
    let (mut values, mut next) = (Vec::new(), Some(from));
    while let Some(offset) = next.take() {
        let plan = match node.replica.fetch(node.query(offset, max_bytes)) {
            Ok(plan) => plan,
            Err(error) => return (values, Some(error)),
        };
        let (mut announced, mut aborting) = (plan.aborted.resolve().unwrap(), BTreeSet::new());
        for batch in batches(Bytes::from(plan.read().unwrap().concat())).map(Result::unwrap) {
            let header = *batch.header();
            let begun = announced.extract_if(.., |it| {
                it.first_offset.get() <= header.last_offset().unsigned_abs()
            });
            aborting.extend(begun.map(|it| it.producer_id));
            for record in batch
                .records(&BatchLimits::default())
                .unwrap()
                .map(Result::unwrap)
            {
                if header.attributes.is_control() && record.key.unwrap()[3] == 0 {
                    aborting.remove(&header.producer_id);
                } else if !header.attributes.is_control() && !aborting.contains(&header.producer_id)
                {
                    values.push(String::from_utf8(record.value.unwrap().to_vec()).unwrap());
                }
            }
            next = Some(header.next_offset().unsigned_abs());
        }
    }
    (values, None)
}

/// Runs transactions of producer 1, of which every third one commits. Returns the committed values.
fn churn(group: &mut Group, leader: u64, epochs: std::ops::Range<i16>) -> Vec<String> {
    let mut kept = Vec::new();
    for epoch in epochs {
        let commits = epoch % 3 == 0;
        let value = format!("k{epoch}");
        open(group.node(leader), 1, epoch, &value);
        end(
            group.node(leader),
            1,
            if commits {
                Outcome::Commit
            } else {
                Outcome::Abort
            },
        );
        kept.extend(commits.then_some(value));
        group.settle();
    }
    kept
}

#[test]
fn a_batch_needs_an_open_transaction_of_its_epoch() {
    let (mut group, leader) = group(&[1]);
    let node = group.node(leader);
    assert_eq!(
        try_write(node, (1, 0, 0), "k", "v"),
        Err(ProposeError::NoTransaction)
    );
    begin(node, 1, 0);
    assert_eq!(
        try_write(node, (1, 1, 0), "k", "v"),
        Err(ProposeError::NoTransaction)
    );
    end(node, 1, Outcome::Commit);
    assert_eq!(
        try_write(node, (1, 0, 0), "k", "v"),
        Err(ProposeError::NoTransaction)
    );
}

#[test]
fn a_long_transaction_holds_back_later_ones_and_any_number_of_aborts_is_found() {
    let (mut group, leader) = group(&[1]);
    open(group.node(leader), 2, 0, "long");
    let kept = churn(&mut group, leader, 0..300);
    let node = group.node(leader);
    for is_closed in [false, true] {
        assert!(!is_closed || node.replica.prepare_close());
        node.settle();
        node.restart(false);
        node.settle();
        assert_eq!(node.replica.last_stable_offset(), Offset(0));
        assert!(committed(node, 1 << 20).is_empty());
    }
    end(node, 2, Outcome::Abort);
    node.settle();
    for max_bytes in [1, 500, 1 << 20] {
        assert_eq!(committed(node, max_bytes), kept);
    }
}

#[test]
fn a_fetch_from_files_ends_at_the_last_stable_offset() {
    let (mut group, leader) = group(&[1]);
    let kept = churn(&mut group, leader, 0..10);
    open(group.node(leader), 2, 0, "open");
    churn(&mut group, leader, 10..20);
    assert_eq!(committed(group.node(leader), 1 << 20), kept);
}

#[test]
fn a_marker_counts_once_it_is_committed_and_is_undone_by_a_truncation() {
    let (mut group, leader) = group(&[1, 2, 3]);
    open(group.node(leader), 1, 0, "a");
    group.settle();
    end(group.node(leader), 1, Outcome::Abort);
    group.settle_without(|from, _, _| from.get() == leader);
    assert_eq!(group.node(leader).replica.last_stable_offset(), Offset(0));
    let other = leader % 3 + 1;
    while !group.node(other).replica.leads_in_full() {
        group.node(other).replica.tick();
        group.node(other % 3 + 1).replica.tick();
        group.settle_without(|from, to, _| from.get() == leader || to.get() == leader);
        if group.node(other % 3 + 1).replica.is_leader() {
            let to = group.node(other).replica.id();
            group.node(other % 3 + 1).replica.transfer_leadership(to);
        }
    }
    end(group.node(other), 1, Outcome::Commit);
    (0..5).for_each(|_| group.tick());
    assert_eq!(committed(group.node(leader), 1 << 20), ["a"]);
}

#[test]
fn a_transaction_stays_open_after_a_trim_also_for_a_follower_that_gets_a_snapshot() {
    let (mut group, leader) = group(&[1, 2, 3]);
    let away = leader % 3 + 1;
    let settle = |group: &mut Group| group.settle_without(|_, to, _| to.get() == away);
    open(group.node(leader), 1, 0, "first");
    try_write(group.node(leader), (1, 0, 1), "k", "second").unwrap();
    settle(&mut group);
    group
        .node(leader)
        .replica
        .propose_trim(TrimTo::Offset(Offset(1)), Token(3))
        .unwrap();
    settle(&mut group);
    (0..10).for_each(|_| group.tick());
    for id in [leader, away] {
        let replica = &group.node(id).replica;
        assert_eq!(
            (replica.last_stable_offset(), replica.high_watermark()),
            (Offset(1), Offset(2))
        );
        assert_eq!(replica.transaction_of(1).map(|it| it.number), Some(1));
    }
    end(group.node(leader), 1, Outcome::Abort);
    let kept = churn(&mut group, leader, 3..4);
    (0..5).for_each(|_| group.tick());
    assert_eq!(committed(group.node(away), 1), kept);
}

#[test]
fn compaction_removes_aborted_records_then_markers_and_stops_at_an_open_transaction() {
    let (mut group, leader) = group(&[1]);
    churn(&mut group, leader, 0..300);
    let node = group.node(leader);
    node.replica.roll_next();
    open(node, 2, 0, "k-open");
    node.settle();
    node.replica.roll_next();
    open(node, 3, 0, "other");
    end(node, 3, Outcome::Commit);
    node.settle();
    let mut sizes = Vec::new();
    for _ in 0..3 {
        compact(node);
        if let Some(ticket) = node.replica.sync_sealed() {
            node.replica.on_sealed_synced(ticket.run()).unwrap();
        }
        // The last two of the 300 were aborted, and the open one supersedes nothing.
        assert_eq!(committed(node, 200), ["k297"]);
        sizes.push(node.replica.log().segments().next().unwrap().store_bytes);
    }
    assert!(sizes[0] > 30_000 && sizes[2] < 2_000, "{sizes:?}");
    end(node, 2, Outcome::Abort);
    let kept = churn(&mut group, leader, 300..301);
    let node = group.node(leader);
    node.restart(false);
    node.settle();
    assert_eq!(committed(node, 200), ["k297", "other", &kept[0]]);
}

#[test]
fn a_marker_is_synced_before_it_is_confirmed_also_with_flush_os() {
    for voters in [&[1][..], &[1, 2, 3]] {
        let mut group = Group::new(voters.iter().map(|id| {
            Node::new(ReplicaConfig {
                flush: Flush::Os,
                ..config(*id, voters)
            })
        }));
        let leader = group.elect();
        let is_synced =
            |node: &Node| node.replica.log().durable_index() == node.replica.log().end_index();
        for epoch in 0..2 {
            open(group.node(leader), 1, epoch, "a");
            group.settle();
            assert!(!group.nodes.values().any(is_synced));
            let node = group.node(leader);
            end(node, 1, Outcome::Commit);
            let effects = node.replica.advance().unwrap();
            assert!(effects.committed.is_empty());
            let done = run(*effects.persist.unwrap(), &mut node.saved);
            node.replica.on_persisted(done).unwrap();
            (0..5).for_each(|_| group.tick());
            assert!(group.nodes.values().all(is_synced));
        }
    }
}
