//! Compaction of a replicated partition.

use super::{Trio, free_addresses, pause};
use crate::common::{Client, create_request, in_time, segment_files};
use laminarmq_broker::BrokerConfig;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

const TOPIC: &str = "compacted";

fn compact_often(_node: i32, config: &mut BrokerConfig) {
    config.retention_check = Duration::from_millis(20);
}

async fn create_compacted(client: &mut Client, replicas: i16) {
    let settings = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", "2048"),
        ("min.cleanable.dirty.ratio", "0"),
        ("delete.retention.ms", "0"),
    ];
    let mut request = create_request(TOPIC, 1, &settings);
    request.topics[0].replication_factor = replicas;
    assert_eq!(
        client.ask(7, &request).await.topics[0].error_code,
        ErrorCode::NONE
    );
}

/// Produces a record. Returns whether it was acknowledged.
async fn write(client: &mut Client, key: &str, value: Option<&str>) -> bool {
    let mut builder = BatchBuilder::new(Compression::None);
    let record = NewRecord {
        key: Some(key.as_bytes()),
        value: value.map(str::as_bytes),
        ..NewRecord::default()
    };
    builder.push(&record).unwrap();
    client
        .produce(TOPIC, 0, builder.build())
        .await
        .error_code
        .is_none()
}

fn segments(dir: &Path) -> impl Iterator<Item = Vec<u8>> {
    segment_files(dir, "compacted-0")
        .into_iter()
        .filter_map(|path| std::fs::read(path).ok())
}

fn has_sparse_segment(dir: &Path) -> bool {
    segments(dir).any(|bytes| bytes.get(12).is_some_and(|required| required & 1 == 1))
}

fn stores(trio: &Trio, node: i32, text: &str) -> bool {
    segments(trio.dirs[Trio::place(node)].path())
        .any(|bytes| bytes.windows(text.len()).any(|it| it == text.as_bytes()))
}

async fn produce(trio: &Trio, key: &str, value: Option<&str>) {
    loop {
        let leader = trio.led(1, TOPIC).await[0].leader_id;
        if write(&mut trio.client(leader).await, key, value).await {
            return;
        }
        pause().await;
    }
}

/// An acknowledged record may be only in the journal.
async fn until_stored(trio: &Trio, nodes: &[i32], text: &str) {
    while !nodes.iter().all(|node| stores(trio, *node, text)) {
        pause().await;
    }
}

/// Produces records of another key until these nodes have removed `text`.
async fn until_removed(trio: &Trio, nodes: &[i32], text: &str) {
    while nodes.iter().any(|node| stores(trio, *node, text)) {
        produce(trio, "other", Some(&"x".repeat(200))).await;
        pause().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn tombstone_stays_until_every_replica_has_removed_its_key() {
    let mut trio = Trio::start_with(free_addresses(6), BTreeMap::new(), compact_often).await;
    create_compacted(&mut trio.client(1).await, 3).await;
    let before = async {
        produce(&trio, "kept-key", Some("kept-value")).await;
        produce(&trio, "deleted-key", Some("old-value")).await;
        until_stored(&trio, &[1, 2, 3], "old-value").await;
    };
    in_time("the replication", before).await;
    trio.stop(3).await;
    let passes = async {
        produce(&trio, "deleted-key", None).await;
        for _ in 0..4 {
            produce(&trio, "other", Some("one-pass")).await;
            until_stored(&trio, &[1, 2], "one-pass").await;
            until_removed(&trio, &[1, 2], "one-pass").await;
        }
    };
    in_time("the compaction", passes).await;
    for node in [1, 2] {
        assert!(stores(&trio, node, "deleted-key") && !stores(&trio, node, "old-value"));
    }
    trio.start_nodes(&[3]).await;
    in_time(
        "the removal",
        until_removed(&trio, &[1, 2, 3], "deleted-key"),
    )
    .await;
    for (node, dir) in (1..).zip(&trio.dirs) {
        assert!(stores(&trio, node, "kept-value") && has_sparse_segment(dir.path()));
    }
    trio.stop_all().await;
}
