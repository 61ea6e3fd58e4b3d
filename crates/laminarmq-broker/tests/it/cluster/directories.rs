//! Nodes that start with another data directory, and directories that return.

use super::older_copies::copy_of;
use super::{NODES, Trio, create, describe, pause};
use crate::common::{create_request, in_time};
use laminarmq_broker::Broker;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_topics::CreatableReplicaAssignment;
use laminarmq_kafka::messages::metadata::MetadataResponsePartition;
use tempfile::TempDir;

/// The node that loses its data directory.
const LOST: i32 = 3;

impl Trio {
    /// Starts the node with this data directory. Returns the previous one.
    pub(crate) async fn restart_with(&mut self, node: i32, dir: TempDir) -> TempDir {
        self.stop(node).await;
        let before = std::mem::replace(&mut self.dirs[Self::place(node)], dir);
        self.start_nodes(&[node]).await;
        before
    }

    /// Returns the partitions that are offline because of a missing data directory, as a node reports them, once there are
    /// any.
    async fn offline(&self, asked: i32, topic: &str) -> Vec<MetadataResponsePartition> {
        let mut client = self.client(asked).await;
        let looking = async {
            loop {
                let mut partitions = describe(&mut client, topic).await;
                partitions.retain(|p| p.error_code == ErrorCode::KAFKA_STORAGE_ERROR);
                if !partitions.is_empty() {
                    return partitions;
                }
                pause().await;
            }
        };
        in_time("the offline partitions", looking).await
    }
}

fn empty() -> TempDir {
    tempfile::tempdir().unwrap()
}

/// A node that starts with an empty data directory rejoins as another replica, and recovers what the others have. Partitions
/// with fewer than three replicas are offline until the first directory returns.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn partitions_are_offline_until_their_data_directory_returns() {
    let mut trio = Trio::start().await;
    for (topic, replicas) in [("one", 1), ("two", 2), ("three", 3)] {
        create(&mut trio.client(1).await, topic, 6, replicas).await;
        for partition in 0..6 {
            trio.produce(1, topic, partition, &["kept"]).await;
        }
    }
    let first = trio.restart_with(LOST, empty()).await;
    for topic in ["one", "two"] {
        for asked in NODES {
            for partition in trio.offline(asked, topic).await {
                assert_eq!(partition.leader_id, -1);
                assert_eq!(partition.offline_replicas, [LOST]);
            }
        }
    }
    // New partitions go elsewhere if they could not move with the data.
    create(&mut trio.client(LOST).await, "later", 6, 2).await;
    let later = trio.led(1, "later").await;
    assert!(later.iter().all(|p| !p.replica_nodes.contains(&LOST)));
    let mut request = create_request("only-there", -1, &[]);
    request.topics[0].assignments = vec![CreatableReplicaAssignment {
        partition_index: 0,
        broker_ids: vec![LOST],
    }];
    let answer = trio.client(1).await.ask(7, &request).await;
    let code = answer.topics[0].error_code;
    assert_eq!(code, ErrorCode::INVALID_REPLICA_ASSIGNMENT, "{answer:?}");
    trio.produce(1, "three", 0, &["without the first directory"])
        .await;

    let second = trio.restart_with(LOST, first).await;
    for topic in ["one", "two"] {
        for partition in 0..6 {
            assert_eq!(trio.read(1, topic, partition, 1).await, ["kept"]);
            trio.produce(1, topic, partition, &["continued"]).await;
        }
    }
    trio.until_whole().await;
    // The returned directory is the node's own, and all replicas in it vote.
    trio.stop(LOST).await;
    trio.start_nodes(&[LOST]).await;
    trio.until_whole().await;
    trio.stop(1).await;
    assert_eq!(trio.produce(LOST, "three", 0, &["a"]).await, 2);
    trio.start_nodes(&[1]).await;
    trio.until_whole().await;

    // The second directory has no replica that the others lack.
    let _ = trio.restart_with(LOST, second).await;
    assert!(!trio.offline(1, "one").await.is_empty());
    trio.stop_all().await;
}

/// A node that has rejoined has another directory id than at its start.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn second_process_with_a_copy_of_a_rejoined_directory_is_refused() {
    let mut trio = Trio::start().await;
    create(&mut trio.client(1).await, "t", 1, 3).await;
    let _first = trio.restart_with(LOST, empty()).await;
    trio.until_whole().await;

    let copy = copy_of(&trio.dirs[Trio::place(LOST)]);
    let (mut second, any_port) = (trio.config(LOST), || "127.0.0.1:0".parse().unwrap());
    (second.data_dir, second.listen) = (copy.path().to_owned(), any_port());
    second.cluster.as_mut().unwrap().listen = Some(any_port());
    let started = in_time("the start", Broker::start(second)).await;
    let error = started.err().map(|it| it.to_string()).unwrap_or_default();
    assert!(
        error.contains("another process is running as node 3"),
        "{error}"
    );
    trio.stop(1).await;
    assert_eq!(trio.produce(LOST, "t", 0, &["a"]).await, 0);
    trio.stop_all().await;
}
