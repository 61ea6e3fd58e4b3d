//! Acknowledgement with `acks=all` and `min.insync.replicas`, with three shards.

use super::test_cluster::{LONG, TestCluster};
use super::tests::{MEMORY_IS_NEEDED, ONE, config};
use super::*;
use laminarmq_replica::ReplicaConfig;

const ALL_THREE: Ack = Ack::Quorum { min_in_sync: 3 };
const QUORUM: Ack = Ack::Quorum { min_in_sync: 1 };

fn too_few(in_sync: u32) -> Result<u64, ShardError> {
    let wanted = 3;
    Err(ShardError::NotEnoughReplicas { in_sync, wanted })
}

fn fell_out(in_sync: u32) -> Result<u64, ShardError> {
    let wanted = 3;
    Err(ShardError::NotEnoughReplicasAfterAppend { in_sync, wanted })
}

#[test]
fn append_is_acknowledged_after_min_insync_replicas_persisted_it() {
    let mut cluster = TestCluster::new();
    cluster.append(1, 0, ALL_THREE, 1);
    assert_eq!(cluster.appended(), [(1, Ok(0))]);
    cluster.stuck.insert(3);
    cluster.append(1, 1, ALL_THREE, 2);
    // Committed, but persisted on too few replicas. The same applies to a duplicate. Appends that require
    // fewer replicas are not delayed.
    cluster.append(1, 1, ALL_THREE, 3);
    cluster.append(1, 2, QUORUM, 4);
    cluster.append(1, 3, Ack::None, 5);
    assert_eq!(cluster.appended(), [(4, Ok(2)), (5, Ok(3))]);
    assert_eq!(cluster.status(1).high_watermark, Some(Offset(4)));
    cluster.ticks(3);
    assert_eq!(cluster.appended(), []);
    cluster.stuck.clear();
    cluster.ticks(1);
    assert_eq!(cluster.appended(), [(2, Ok(1)), (3, Ok(1))]);
    // A node whose syncs do not complete sends nothing, and leaves the ISR.
    cluster.stuck.insert(3);
    cluster.append(1, 4, ALL_THREE, 6);
    cluster.ticks(LONG);
    assert_eq!(cluster.appended(), [(6, fell_out(2))]);
}

#[test]
fn shrinking_isr_fails_delayed_and_new_appends() {
    let mut cluster = TestCluster::new();
    cluster.cut.insert(3);
    cluster.append(1, 0, ALL_THREE, 1);
    assert_eq!(cluster.appended(), [], "it may still come");
    cluster.ticks(LONG);
    assert_eq!(cluster.status(1).in_sync, 2);
    assert_eq!(cluster.appended(), [(1, fell_out(2))]);
    // The batch was rejected and others are accepted: the sequence continues where it was.
    cluster.append(1, 1, ALL_THREE, 2);
    assert_eq!(cluster.appended(), [(2, too_few(2))]);
    let two = Ack::Quorum { min_in_sync: 2 };
    cluster.append(1, 1, two, 3);
    assert_eq!(cluster.appended(), [(3, Ok(1))]);
    cluster.cut.clear();
    cluster.ticks(LONG);
    assert_eq!(cluster.status(1).in_sync, 3);
    // A batch that failed after it was written is in the log, and its retry is recognised as a duplicate.
    cluster.append(1, 0, ALL_THREE, 4);
    cluster.append(1, 2, ALL_THREE, 5);
    assert_eq!(cluster.appended(), [(4, Ok(0)), (5, Ok(2))]);
}

#[test]
fn delayed_appends_are_limited() {
    let mut cluster = TestCluster::new();
    cluster.stuck.insert(3);
    let delayed = i32::try_from(laminarmq_types::limits::DELAYED_APPENDS_MAX).unwrap();
    // Each step of the shard visits all delayed appends, so a step for each would take quadratic time.
    for numbers in Vec::from_iter(0..delayed).chunks(64) {
        cluster.append_all(1, numbers, ALL_THREE);
    }
    assert_eq!(cluster.appended(), []);
    for ack in [ALL_THREE, QUORUM] {
        cluster.append(1, delayed, ack, 2);
        assert_eq!(cluster.appended(), [(2, Err(ShardError::TooManyDelayed))]);
    }
    cluster.append(1, delayed, Ack::None, 3);
    assert_eq!(cluster.appended().len(), 1);
    cluster.stuck.clear();
    cluster.ticks(1);
    let appended = cluster.appended();
    assert_eq!(appended.len(), laminarmq_types::limits::DELAYED_APPENDS_MAX);
    assert!(appended.iter().all(|(_, result)| result.is_ok()));
    cluster.append(1, delayed + 1, ALL_THREE, 4);
    assert!(matches!(cluster.appended()[..], [(4, Ok(_))]));
}

#[test]
fn backlog_is_written_in_order_once_others_need_its_memory() {
    let mut cluster = TestCluster::with_config(&ReplicaConfig {
        uncommitted_bytes_max: 1,
        ..config(ONE)
    });
    cluster.no_appends = true;
    cluster.append(1, 0, Ack::None, 0);
    cluster.append(1, 1, Ack::None, 1);
    cluster.ticks(6);
    assert_eq!(cluster.appended(), [(0, Ok(0))]);

    cluster.append(1, 2, Ack::None, MEMORY_IS_NEEDED);
    cluster.ticks(1);
    assert_eq!(cluster.appended(), [(1, Ok(1)), (MEMORY_IS_NEEDED, Ok(2))]);

    cluster.ticks(1);
    cluster.append(1, 3, Ack::None, 3);
    assert_eq!(cluster.appended(), [], "the limit holds again");
    assert_eq!(cluster.replica(1).may_propose_outcomes(), Ok(()));
    cluster.no_appends = false;
    cluster.ticks(LONG);
    assert_eq!(cluster.appended(), [(3, Ok(3))]);
    assert_eq!(cluster.status(1).high_watermark, Some(Offset(4)));
}

#[test]
fn append_without_quorum_fails_as_written() {
    let mut cluster = TestCluster::new();
    cluster.cut.extend([2, 3]);
    cluster.append(1, 0, ALL_THREE, 1);
    cluster.append(1, 1, QUORUM, 2);
    let mut ticks = 0;
    let mut appended = Vec::new();
    while appended.is_empty() && ticks < LONG {
        cluster.ticks(1);
        ticks += 1;
        appended = cluster.appended();
    }
    // Waiting for a quorum has no time limit here: the client sets the timeout.
    assert_eq!(appended, [(1, fell_out(1))]);
}

#[test]
fn each_leader_reports_its_isr() {
    let mut cluster = TestCluster::new();
    assert_eq!(cluster.in_sync(1), [1, 2, 3]);
    cluster.cut.insert(3);
    cluster.ticks(LONG);
    assert_eq!(cluster.in_sync(1), [1, 2]);
    cluster.cut.clear();
    cluster.ticks(LONG);
    assert_eq!(cluster.in_sync(1), [1, 2, 3]);
    cluster.cut.insert(1);
    cluster.ticks(LONG);
    let leader = cluster.leader().expect("another one");
    assert_eq!(cluster.in_sync(leader), [2, 3]);
    cluster.cut.clear();
    cluster.ticks(LONG);
    assert_eq!(cluster.in_sync(leader), [1, 2, 3]);
}

#[test]
fn quiesced_group_is_in_sync_until_a_node_is_unreachable() {
    let mut cluster = TestCluster::with_rest(10 * LONG);
    for number in 0..2 {
        cluster.ticks(LONG);
        assert_eq!(cluster.status(1).in_sync, 3);
        cluster.append(1, number, ALL_THREE, 1);
        let offset = number.unsigned_abs().into();
        assert_eq!(cluster.appended(), [(1, Ok(offset))]);
    }
    cluster.ticks(LONG);
    cluster.cut.insert(3);
    cluster.ticks(LONG);
    assert_eq!(cluster.status(1).in_sync, 3, "the group is still quiesced");
    cluster.unreachable.push(3);
    cluster.ticks(LONG);
    cluster.append(1, 2, ALL_THREE, 2);
    assert_eq!(cluster.appended(), [(2, too_few(2))]);
}

#[test]
fn follower_rejects_append_as_not_leader() {
    let mut cluster = TestCluster::new();
    cluster.append(2, 0, ALL_THREE, 1);
    assert_eq!(cluster.appended(), [(1, Err(ShardError::NotLeader))]);
}

#[test]
fn new_leader_accepts_appends_once_enough_replicas_responded() {
    let mut cluster = TestCluster::new();
    cluster.cut.insert(1);
    while cluster.leader() == Some(1) {
        cluster.ticks(1);
    }
    cluster.cut.clear();
    let leader = cluster.leader().expect("another one");
    let two = Ack::Quorum { min_in_sync: 2 };
    cluster.append(leader, 0, two, 1);
    assert_eq!(cluster.appended(), [(1, Ok(0))]);
}

/// The original was never committed, and another entry has its log index.
#[test]
fn duplicate_is_not_acknowledged_by_entry_that_replaced_original() {
    let mut cluster = TestCluster::new();
    cluster.cut.insert(1);
    cluster.append(1, 0, QUORUM, 1);
    cluster.append(1, 0, QUORUM, 2);
    cluster.ticks(LONG);
    let leader = cluster.leader().expect("another one");
    assert_ne!(leader, 1);
    cluster.append(leader, 0, QUORUM, 3);
    cluster.append(leader, 1, QUORUM, 4);
    let appended = cluster.appended();
    assert!(appended.contains(&(3, Ok(0))) && appended.contains(&(4, Ok(1))));
    cluster.cut.clear();
    cluster.ticks(LONG);
    let all = [appended, cluster.appended()].concat();
    let of = |reply| {
        let mut of = all.iter().filter(|(to, _)| *to == reply);
        let answer = of.next().expect("an answer").1.clone();
        assert!(of.next().is_none(), "one answer");
        answer
    };
    for reply in [1, 2] {
        assert_eq!(of(reply), Err(ShardError::Unconfirmed), "{all:?}");
    }
}
