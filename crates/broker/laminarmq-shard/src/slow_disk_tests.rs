//! Leaders on nodes whose disks are slow.

use super::test_cluster::{LONG, TestCluster};
use super::tests::ONE;
use super::*;

fn report(cluster: &mut TestCluster, slow: &[i32]) {
    for node in 1..=3 {
        let nodes = slow.iter().filter_map(|it| NodeId::new(*it));
        cluster.input(node, Input::SlowDisks(nodes.collect()));
    }
    cluster.ticks(LONG);
}

#[test]
fn slow_leader_hands_over_and_gets_nothing_back_until_its_disk_works() {
    let mut cluster = TestCluster::with_rest(20);
    report(&mut cluster, &[1]);
    let successor = cluster.leader().unwrap();
    assert_ne!(successor, 1);
    let back = || Input::TransferLeader {
        group: ONE,
        to: NodeId::new(1).unwrap(),
    };
    cluster.input(successor, back());
    assert_eq!(cluster.leader(), Some(successor));
    report(&mut cluster, &[]);
    cluster.input(successor, back());
    assert_eq!(cluster.leader(), Some(1));
}

#[test]
fn slow_leader_stays_if_the_others_are_no_majority_with_working_disks() {
    let mut cluster = TestCluster::new();
    report(&mut cluster, &[1, 2]);
    assert_eq!(cluster.leader(), Some(1));
    cluster.cut.insert(3);
    cluster.ticks(LONG);
    report(&mut cluster, &[1]);
    assert_eq!(cluster.leader(), Some(1));
}

#[test]
fn slow_leader_steps_down_if_its_successor_does_not_get_its_entries() {
    let mut cluster = TestCluster::new();
    cluster.no_appends = true;
    cluster.append(1, 0, Ack::None, 7);
    cluster.ticks(LONG);
    report(&mut cluster, &[1]);
    assert!(!cluster.status(1).leads);
    cluster.no_appends = false;
    cluster.ticks(LONG);
    assert!(matches!(cluster.leader(), Some(2 | 3)));
}
