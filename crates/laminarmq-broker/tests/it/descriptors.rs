//! Few file descriptors: partition files are opened on demand, and new clients replace idle ones.

#![cfg(target_os = "linux")]

use crate::common::*;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{ApiVersionsRequest, FetchRequest, MetadataRequest};
use std::path::Path;

/// Returns the number of files and directories below `dir` that are open in this process.
fn open_in(dir: &Path) -> usize {
    let links = std::fs::read_dir("/proc/self/fd").unwrap();
    links
        .filter_map(|link| std::fs::read_link(link.unwrap().path()).ok())
        .filter(|path| path.starts_with(dir))
        .count()
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_can_exceed_file_descriptors() {
    const PARTITIONS: i32 = 150;
    const DESCRIPTORS: usize = 128;
    let mut fixture = fixture_with(|config| {
        config.default_flush = Default::default();
        config.limits.descriptors = DESCRIPTORS;
        config.limits.connections = 8;
    })
    .await;
    let dir = fixture.dir.path().canonicalize().unwrap();
    let client = &mut fixture.client;
    client.create("t", PARTITIONS, &[]).await;
    for round in 0..2 {
        for partition in 0..PARTITIONS {
            let value = format!("{partition} {round}");
            let produced = client.produce("t", partition, batch(&[&value])).await;
            assert_eq!(produced.error_code, ErrorCode::NONE, "{produced:?}");
        }
        assert!(open_in(&dir) <= DESCRIPTORS, "{} are open", open_in(&dir));
    }
    for partition in 0..PARTITIONS {
        let read = values(&client.fetch("t", partition, 0).await);
        assert_eq!(read, [format!("{partition} 0"), format!("{partition} 1")]);
    }
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn full_segments_are_closed_with_flush_os() {
    let mut fixture = fixture().await;
    let dir = fixture.dir.path().canonicalize().unwrap();
    let client = &mut fixture.client;
    client
        .create("t", 1, &[("segment.bytes", "1024"), ("flush", "os")])
        .await;
    let before = open_in(&dir);
    let value = "x".repeat(600);
    for _ in 0..40 {
        client.produce("t", 0, batch(&[&value])).await;
    }
    let closed = async {
        while open_in(&dir) > before + 4 {
            pause().await;
        }
    };
    in_time("closing full segments", closed).await;
    stop(fixture.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_client_replaces_only_an_idle_connection() {
    let mut fixture = fixture_with(|config| config.limits.connections = 3).await;
    let address = fixture.broker.kafka_addr();
    let mut silent = Client::connect(address).await;
    let mut reader = Client::connect(address).await;
    fixture.client.create("t", 1, &[]).await;
    // This client always has a pending fetch.
    let mut waiting = fetch_request("t", &[(0, 0)]);
    waiting.max_wait_ms = 60_000;
    reader.send(12, &waiting).await;
    // The fixture's own client stays active, too.
    let mut new = Client::connect(address).await;
    let answered = tokio::spawn(async move {
        new.ask(3, &ApiVersionsRequest::default()).await;
    });
    let going_on = async {
        while !answered.is_finished() {
            fixture.client.ask(12, &MetadataRequest::default()).await;
        }
    };
    in_time("a place for the new client", going_on).await;
    answered.await.unwrap();
    assert!(silent.receive_frame().await.is_none());
    fixture.client.produce("t", 0, batch(&["a"])).await;
    reader.receive::<FetchRequest>(12).await;
}
