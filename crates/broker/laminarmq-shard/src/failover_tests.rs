//! The number of ticks for which a partition has no leader after a failure. Node 1 leads; the election timeouts of the nodes 2 and 3
//! are 3 and 6 ticks above the minimum.

use super::test_cluster::{LONG, TestCluster};
use super::tests::{ONE, QUORUM, config};
use super::*;

fn election_ticks() -> u32 {
    config(ONE).election_ticks
}

fn ticks_until(cluster: &mut TestCluster, is_done: impl Fn(&TestCluster) -> bool) -> u32 {
    let found = (1..LONG).find(|_| {
        cluster.ticks(1);
        is_done(cluster)
    });
    found.expect("it happens in the end")
}

fn is_replaced(cluster: &TestCluster) -> bool {
    matches!(cluster.leader(), Some(2 | 3))
}

fn report_down(cluster: &mut TestCluster, to: u64) {
    let node = NodeId::new(1).unwrap();
    cluster.input(to, Input::NodeDown { node });
}

#[test]
fn isolated_leader_fails_its_appends_after_one_election_timeout() {
    // The raft crate checks the quorum at fixed intervals: this covers each position in one.
    for phase in 0..election_ticks() {
        let mut cluster = TestCluster::new();
        cluster.ticks(phase);
        cluster.append(1, 0, QUORUM, 1);
        cluster.cut.insert(1);
        cluster.unreachable = vec![2, 3];
        cluster.append(1, 1, QUORUM, 2);
        cluster.ticks(election_ticks() - 1);
        assert_eq!(cluster.appended(), [(1, Ok(0))]);
        cluster.ticks(2);
        assert_eq!(cluster.appended(), [(2, Err(ShardError::Unconfirmed))]);
    }
}

/// Node 1 learns of the new leader, and is cut off again before it learns the outcome of its append.
#[test]
fn former_leader_fails_its_appends_when_it_campaigns() {
    let mut cluster = TestCluster::new();
    cluster.no_appends = true;
    cluster.append(1, 0, QUORUM, 1);
    cluster.cut.insert(1);
    (0..election_ticks() + 3).for_each(|_| cluster.tick_together(&[2, 3]));
    cluster.cut.clear();
    (0..election_ticks() / 2).for_each(|_| cluster.tick_together(&[2]));
    assert_eq!(cluster.status(1).leader, Some(ReplicaId(2)));

    cluster.cut.insert(1);
    cluster.ticks(election_ticks() - 1);
    assert_eq!(cluster.appended(), []);
    cluster.ticks(election_ticks());
    assert_eq!(cluster.appended(), [(1, Err(ShardError::Unconfirmed))]);
}

/// A node sends no heartbeats while one of its shards is slow.
#[test]
fn leader_stays_while_replicas_on_unreachable_nodes_respond() {
    let mut cluster = TestCluster::new();
    let term = cluster.status(1).epoch;
    cluster.unreachable = vec![1, 2, 3];
    cluster.ticks(LONG);
    assert_eq!((cluster.leader(), cluster.status(1).epoch), (Some(1), term));
}

#[test]
fn unreachable_leader_is_replaced_sooner() {
    let ticks = [vec![], vec![1]].map(|unreachable| {
        let mut cluster = TestCluster::new();
        cluster.append(1, 0, QUORUM, 1);
        cluster.cut.insert(1);
        cluster.unreachable = unreachable;
        ticks_until(&mut cluster, is_replaced)
    });
    assert_eq!(ticks, [election_ticks() + 3, election_ticks() + 1]);
}

#[test]
fn leader_whose_process_has_ended_is_replaced_at_once() {
    for quiesce_ticks in [0, 20] {
        let mut cluster = TestCluster::with_rest(quiesce_ticks);
        cluster.cut.insert(1);
        report_down(&mut cluster, 2);
        report_down(&mut cluster, 3);
        assert_eq!(ticks_until(&mut cluster, is_replaced), 1);
    }
}

#[test]
fn wrong_report_to_one_follower_causes_no_election() {
    let mut cluster = TestCluster::new();
    let term = cluster.status(1).epoch;
    for _ in 0..LONG {
        report_down(&mut cluster, 2);
        cluster.ticks(1);
    }
    assert_eq!((cluster.leader(), cluster.status(1).epoch), (Some(1), term));
}

/// Node 3 lacks an entry, so only node 2 can win. Node 3 ignores its first pre-vote.
#[test]
fn ignored_pre_vote_is_repeated_soon() {
    let mut cluster = TestCluster::new();
    cluster.append(1, 0, QUORUM, 1);
    cluster.cut = [3].into();
    cluster.append(1, 1, QUORUM, 2);
    cluster.cut = [1].into();
    cluster.unreachable = vec![1];
    report_down(&mut cluster, 2);
    cluster.ticks(2);
    report_down(&mut cluster, 3);
    assert!(ticks_until(&mut cluster, is_replaced) <= election_ticks() / 2);
}

#[test]
fn pre_votes_that_cross_elect_a_leader() {
    let mut cluster = TestCluster::new();
    cluster.cut.insert(1);
    report_down(&mut cluster, 3);
    cluster.tick_together(&[3]);
    cluster.tick_together(&[3]);
    report_down(&mut cluster, 2);
    cluster.tick_together(&[2, 3]);
    assert_eq!(cluster.leader(), Some(2));
}
