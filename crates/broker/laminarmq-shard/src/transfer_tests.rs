//! Leadership transfers on request.

use super::test_cluster::{LONG, TestCluster};
use super::tests::{ONE, QUORUM};
use super::*;

fn transfer(cluster: &mut TestCluster, asked: u64, to: i32) {
    let to = NodeId::new(to).unwrap();
    cluster.input(asked, Input::TransferLeader { group: ONE, to });
}

#[test]
fn only_the_leader_transfers_also_in_a_quiesced_group() {
    let mut cluster = TestCluster::with_rest(20);
    transfer(&mut cluster, 2, 3);
    transfer(&mut cluster, 1, 4);
    assert_eq!(cluster.leader(), Some(1));
    transfer(&mut cluster, 1, 3);
    assert_eq!(cluster.leader(), Some(3));
}

#[test]
fn writes_continue_if_the_other_node_cannot_take_over() {
    let mut cluster = TestCluster::new();
    cluster
        .space(1)
        .set_full_nodes([NodeId::new(3).unwrap()].into());
    transfer(&mut cluster, 1, 3);
    cluster.append(1, 0, QUORUM, 1);
    cluster.space(1).set_full_nodes([].into());
    cluster.cut.insert(3);
    cluster.ticks(LONG);
    transfer(&mut cluster, 1, 3);
    cluster.append(1, 1, QUORUM, 2);
    assert_eq!(cluster.appended(), [(1, Ok(0)), (2, Ok(1))]);
}
