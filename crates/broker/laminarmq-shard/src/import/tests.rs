//! Appends at an offset.

use crate::test_cluster::TestCluster;
use crate::tests::{ONE, QUORUM};
use crate::*;
use laminarmq_replica::import::{ImportPosition, ImportState, ImportStep, ImportedBatch};

const REFUSED: Result<(), ShardError> = Err(ShardError::NotAvailable);

fn position(cluster: &TestCluster, node: u64) -> ImportPosition {
    let replica = cluster.replica(node);
    ImportPosition {
        term: replica.leader_epoch(),
        end: replica.end_offset(),
    }
}

fn import(
    cluster: &mut TestCluster,
    node: u64,
    at: ImportPosition,
    step: ImportStep,
) -> Result<(), ShardError> {
    cluster.input(
        node,
        Input::Import(ONE, Box::new(Import { at, step }), QUORUM, 1),
    );
    cluster.appended().pop().unwrap().1.map(drop)
}

/// Appends as many offsets as one batch can have.
fn append(cluster: &mut TestCluster, node: u64, at: ImportPosition) -> Result<(), ShardError> {
    let gap = ImportedBatch::gap(at.end..Offset(1 << 40)).unwrap();
    import(
        cluster,
        node,
        at,
        ImportStep::Batches(vec![gap], LogIndex(7)),
    )
}

#[test]
fn next_leader_continues_and_stale_steps_have_no_effect() {
    let mut cluster = TestCluster::new();
    let first = cluster.leader().unwrap();
    let start = position(&cluster, first);
    assert_eq!(append(&mut cluster, first, start), Ok(()));
    assert_eq!(append(&mut cluster, first, start), REFUSED);

    let (stale, second) = (position(&cluster, first), first % 3 + 1);
    let to = NodeId::of(cluster.replica(second).id()).unwrap();
    cluster.input(first, Input::TransferLeader { group: ONE, to });
    cluster.ticks(3);
    assert_eq!(
        append(&mut cluster, first, stale),
        Err(ShardError::NotLeader)
    );
    assert_eq!(append(&mut cluster, second, stale), REFUSED);
    let at = position(&cluster, second);
    assert_eq!(
        cluster.replica(second).import_state(),
        Some(ImportState::Open(at, LogIndex(7)))
    );
    assert_eq!(append(&mut cluster, second, at), Ok(()));

    let end = position(&cluster, second);
    assert_eq!(
        import(&mut cluster, second, end, ImportStep::Finish),
        Ok(())
    );
    assert_eq!(
        cluster.replica(second).import_state(),
        Some(ImportState::Finished)
    );
    assert_eq!(append(&mut cluster, second, end), REFUSED);
    assert_eq!(cluster.replica(first).end_offset(), Offset(1 << 32));
}

#[test]
fn partition_with_records_of_producers_takes_no_import() {
    let mut cluster = TestCluster::new();
    let leader = cluster.leader().unwrap();
    cluster.append(leader, 0, QUORUM, 2);
    let end = position(&cluster, leader);
    assert_eq!(append(&mut cluster, leader, end), REFUSED);
}
