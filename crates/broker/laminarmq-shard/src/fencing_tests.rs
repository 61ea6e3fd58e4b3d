//! Responses to consumers from a leader that does not know the high watermark yet, and from a fenced
//! leader.

use super::test_cluster::{LONG, TestCluster};
use super::tests::{ONE, QUORUM, Test, read};
use super::*;
use laminarmq_replica::Isolation;

fn look_up(query: OffsetQuery, epoch: Option<i32>, reply: u32) -> Input<Test> {
    let lookup = Lookup {
        group: ONE,
        query,
        epoch,
    };
    Input::Lookup { lookup, reply }
}

/// Results of a node for a fetch, for a lookup of the end offset, and for a lookup of the end of the epoch
/// `old`.
fn asked(
    cluster: &mut TestCluster,
    node: u64,
    epoch: Option<i32>,
    old: Term,
) -> Vec<Result<u64, ShardError>> {
    cluster.input(node, read(ONE, 0, epoch, 1));
    let latest = OffsetQuery::Latest(Isolation::ReadUncommitted);
    cluster.input(node, look_up(latest, epoch, 2));
    cluster.input(node, look_up(OffsetQuery::EndOfEpoch(old), epoch, 3));
    let answers = std::mem::take(&mut cluster.answers);
    answers.into_iter().map(|(_, result)| result).collect()
}

#[test]
fn new_leader_returns_no_offsets_before_first_commit() {
    let mut cluster = TestCluster::new();
    cluster.append(1, 0, QUORUM, 1);
    let old = cluster.status(1).epoch;
    cluster.cut.insert(1);
    cluster.no_appends = true;
    while cluster.leader() == Some(1) {
        cluster.ticks(1);
    }
    let leader = cluster.leader().expect("another one");
    let new = cluster.status(leader);
    assert!(new.epoch > old && new.high_watermark.is_none());
    let now = Some(new.epoch.leader_epoch());
    let nothing = vec![Err(ShardError::NotAvailable); 3];
    assert_eq!(asked(&mut cluster, leader, now, old), nothing);
    // Fencing does not need the high watermark.
    let current = new.epoch.leader_epoch();
    let fenced = vec![Err(ShardError::FencedEpoch { current }); 3];
    let before = Some(old.leader_epoch());
    assert_eq!(asked(&mut cluster, leader, before, old), fenced);

    cluster.no_appends = false;
    cluster.ticks(LONG);
    assert_eq!(cluster.leader(), Some(leader));
    let all = asked(&mut cluster, leader, now, old);
    assert!(matches!(all[..], [Ok(1..), Ok(1), Ok(1)]), "{all:?}");

    // The previous leader returns an error, and is fenced once it learns of the new term.
    let refused = vec![Err(ShardError::NotLeader); 3];
    assert_eq!(asked(&mut cluster, 1, None, old), refused);
    cluster.cut.clear();
    cluster.ticks(LONG);
    let later = cluster.status(1).epoch.leader_epoch();
    let fenced = vec![Err(ShardError::FencedEpoch { current: later }); 3];
    assert_eq!(asked(&mut cluster, 1, before, old), fenced);
}
