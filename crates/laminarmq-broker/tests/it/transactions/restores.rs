//! A single node whose data directory is put back, as a whole or with logs of different ages.

use super::*;
use crate::cluster::older_copies::copy_of;
use crate::common::{batch, start, stop};
use laminarmq_broker::{Env, RecoveryPlan, RecoveryTarget, Running};
use std::fs;
use std::path::Path;
use tempfile::TempDir;

async fn open(dir: &Path) -> (Running, Client) {
    let broker = start(dir).await;
    let client = Client::connect(broker.kafka_addr()).await;
    (broker, client)
}

/// A stopped node with an open transaction, which has the record at offset 0.
async fn with_open_transaction() -> (TempDir, Producer) {
    let dir = TempDir::new().unwrap();
    let (broker, mut client) = open(dir.path()).await;
    client.create("t", 1, &[("retention.ms", "-1")]).await;
    let mut producer = Producer {
        versions: CLASSIC,
        ..Producer::init(&mut client).await
    };
    assert_eq!(producer.write(&mut client, "open").await, NONE);
    stop(broker).await;
    (dir, producer)
}

/// Replaces files. Those that identify the directory stay, as in a snapshot.
fn put_back(backup: &TempDir, dir: &Path, logs: &str) {
    let backup = copy_of(backup);
    fs::remove_dir_all(dir.join(logs)).unwrap();
    for name in [logs, "raft-state"] {
        fs::rename(backup.path().join(name), dir.join(name)).unwrap();
    }
    fs::remove_file(dir.join("boot.json")).unwrap();
}

async fn leader_epoch(client: &mut Client) -> i32 {
    client.ask(7, &offsets_request("t", 0, -1)).await.topics[0].partitions[0].leader_epoch
}

#[tokio::test(flavor = "multi_thread")]
async fn a_coordinator_that_may_have_lost_an_abort_fences_its_producer() {
    let (dir, mut producer) = with_open_transaction().await;
    // This looks like a crash after which the journal was deleted.
    for name in ["boot.json", "journal-0"] {
        fs::remove_file(dir.path().join(name)).unwrap();
    }
    let (broker, mut client) = open(dir.path()).await;
    let refused = producer.end(&mut client, true).await;
    let fenced = [
        ErrorCode::PRODUCER_FENCED,
        ErrorCode::INVALID_PRODUCER_EPOCH,
    ];
    assert!(fenced.contains(&refused), "{refused:?}");
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_ends_a_transaction_whose_marker_is_missing() {
    let (dir, mut producer) = with_open_transaction().await;
    let backup = copy_of(&dir);
    let (broker, mut client) = open(dir.path()).await;
    assert_eq!(producer.end(&mut client, true).await, NONE);
    // The coordinator records that all markers are written.
    Producer::init(&mut client).await;
    stop(broker).await;
    put_back(&backup, dir.path(), "topics/t-0");
    let (broker, mut client) = open(dir.path()).await;
    assert!(aborted_before(&mut client, 2).await.is_empty());
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_transaction_does_not_join_one_whose_marker_is_missing() {
    let (dir, mut producer) = with_open_transaction().await;
    let backup = copy_of(&dir);
    let (broker, mut client) = open(dir.path()).await;
    assert_eq!(producer.end(&mut client, false).await, NONE);
    assert_eq!(
        retrying(async || (producer.add(&mut client, vec![0]).await[0], ()))
            .await
            .0,
        NONE
    );
    stop(broker).await;
    put_back(&backup, dir.path(), "topics/t-0");
    let (broker, mut client) = open(dir.path()).await;
    assert_eq!(producer.write(&mut client, "next").await, NONE);
    assert_eq!(producer.end(&mut client, true).await, NONE);
    assert_eq!(aborted_before(&mut client, 4).await, [0]);
    let at_two = client.fetch("t", 0, 2).await.records.into_bytes();
    assert!(at_two.windows(4).any(|it| it == b"next"));
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_reuses_no_producer_id() {
    let (dir, first) = with_open_transaction().await;
    let (backup, mut ids) = (copy_of(&dir), vec![first.id]);
    for _ in 0..2 {
        let (broker, mut client) = open(dir.path()).await;
        ids.push(Producer::init(&mut client).await.id);
        let idempotent = InitProducerIdRequest {
            transactional_id: None,
            ..Default::default()
        };
        ids.push(client.ask(4, &idempotent).await.producer_id);
        stop(broker).await;
        put_back(&backup, dir.path(), "topics");
    }
    assert_eq!(
        std::collections::BTreeSet::from_iter(&ids).len(),
        5,
        "{ids:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_keeps_open_transactions_and_a_restore_aborts_them_once() {
    let (dir, mut producer) = with_open_transaction().await;
    let (moved, restored) = (copy_of(&dir), copy_of(&dir));
    let (broker, mut client) = open(moved.path()).await;
    assert_eq!(producer.end(&mut client, true).await, NONE);
    stop(broker).await;

    fs::write(restored.path().join("restored"), "").unwrap();
    let (broker, mut client) = open(restored.path()).await;
    assert_eq!(
        producer.end(&mut client, true).await,
        ErrorCode::PRODUCER_FENCED
    );
    assert_eq!(aborted_before(&mut client, 2).await, [0]);
    let mut producer = Producer::init(&mut client).await;
    assert_eq!(producer.write(&mut client, "new").await, NONE);
    assert!(leader_epoch(&mut client).await > 1 << 20);
    stop(broker).await;

    let (broker, mut client) = open(restored.path()).await;
    assert_eq!(producer.end(&mut client, true).await, NONE);
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_live_copy_and_its_recovery_lower_a_group_and_keep_the_api() {
    let (dir, mut producer) = with_open_transaction().await;
    let (broker, mut client) = open(dir.path()).await;
    producer.commit_offset(&mut client, 30).await;
    assert_eq!(producer.end(&mut client, true).await, NONE);
    Producer::init(&mut client).await;
    stop(broker).await;
    let (copy, recovered) = (copy_of(&dir), TempDir::new().unwrap());
    for name in ["LOCK", "http-api", "boot.json"] {
        fs::remove_file(copy.path().join(name)).unwrap();
    }
    let target = RecoveryTarget {
        directory: recovered.path().to_owned(),
        nodes: Vec::new(),
    };
    let plan =
        RecoveryPlan::prepare(&[copy.path().to_owned()], target, Env::system(), &|_| {}).unwrap();
    assert!(
        plan.partitions()
            .iter()
            .flat_map(|it| &it.notes)
            .any(|it| it.contains("\"g\" is lowered from 30"))
    );
    plan.write(&|_| {}).unwrap();
    drop(plan);
    for (dir, offset) in [(copy_of(&dir), 30), (copy, 2), (recovered, 2)] {
        let (broker, mut client) = open(dir.path()).await;
        client.produce("t", 0, batch(&["new"])).await;
        assert_eq!(
            retrying(async || stable_offset(&mut client).await).await,
            (NONE, offset)
        );
        assert!(dir.path().join("http-api").exists());
        stop(broker).await;
    }
}
