//! Topics that are created and deleted while a node is down, and nodes whose file systems differ.

use super::{Trio, create};
use crate::common::{Client, create_request};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::DeleteTopicsRequest;
use std::fs;
use std::path::Path;

async fn delete(client: &mut Client, topic: &str) {
    let request = DeleteTopicsRequest {
        topic_names: vec![topic.to_owned()],
        timeout_ms: 30_000,
        ..DeleteTopicsRequest::default()
    };
    let answer = client.ask(5, &request).await;
    assert_eq!(answer.responses[0].error_code, ErrorCode::NONE);
}

/// Returns the names and sizes of the partition directories, except for the metadata.
fn directories(data_dir: &Path) -> Vec<(String, u64)> {
    let topics = fs::read_dir(data_dir.join("topics")).unwrap();
    let mut found: Vec<_> = topics
        .map(|entry| {
            let entry = entry.unwrap();
            let files = fs::read_dir(entry.path()).unwrap();
            let bytes = files.map(|file| file.unwrap().metadata().unwrap().len());
            (entry.file_name().into_string().unwrap(), bytes.sum())
        })
        .filter(|(name, _)| !name.starts_with("__"))
        .collect();
    found.sort_unstable();
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn topics_deleted_during_downtime_are_removed_at_start() {
    const BYTES: usize = 100_000;
    let mut trio = Trio::start().await;
    for topic in ["deleted", "recreated"] {
        create(&mut trio.client(1).await, topic, 1, 3).await;
        trio.produce(1, topic, 0, &[&"x".repeat(BYTES)]).await;
    }
    trio.until_whole().await;
    let away = trio.dirs[Trio::place(3)].path().to_owned();
    assert!(
        directories(&away)
            .iter()
            .all(|(_, bytes)| *bytes > BYTES as u64)
    );
    trio.stop(3).await;
    for topic in ["deleted", "recreated"] {
        delete(&mut trio.client(1).await, topic).await;
    }
    create(&mut trio.client(1).await, "recreated", 1, 3).await;
    trio.start_nodes(&[3]).await;
    let left = directories(&away);
    assert_eq!(left.len(), 1, "{left:?}");
    assert!(
        left[0].0 == "recreated-0" && left[0].1 < BYTES as u64,
        "{left:?}"
    );
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn topic_names_that_differ_in_case_are_rejected_if_a_node_ignores_case() {
    let mut trio = Trio::start().await;
    let both = ["Before", "before"];
    for topic in both {
        create(&mut trio.client(1).await, topic, 1, 3).await;
    }
    trio.stop(3).await;
    // Simulates a case-insensitive file system: an existing directory is also found in upper case.
    let topics = trio.dirs[Trio::place(3)].path().join("topics");
    let metadata = topics.join("__cluster_metadata-0");
    std::os::unix::fs::symlink(metadata, topics.join("__CLUSTER_METADATA-0")).unwrap();
    trio.start_nodes(&[3]).await;
    // Every node rejects the name, no matter which one has that file system.
    create(&mut trio.client(1).await, "Orders", 1, 3).await;
    for node in [1, 3] {
        let request = create_request("orders", 1, &[]);
        let refused = trio
            .client(node)
            .await
            .ask(7, &request)
            .await
            .topics
            .remove(0);
        assert_eq!(refused.error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
        let message = refused.error_message.unwrap();
        assert!(
            message.contains("\"Orders\"") && message.contains("node 3"),
            "{message}"
        );
    }
    create(&mut trio.client(2).await, "orders-2", 1, 3).await;
    trio.stop_all().await;
}
