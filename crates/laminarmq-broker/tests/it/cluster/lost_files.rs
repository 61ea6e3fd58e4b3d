//! Nodes that start with a corrupt or missing file that is not a segment.

use super::older_copies::{file, start_pair, two_nodes, until_learner};
use super::{Trio, create};
use crate::common::{self, Client, batch, trim_metadata, values};
use laminarmq_kafka::messages::MetadataRequest;
use std::fs;
use std::path::Path;

/// The length of the header of `raft-state`.
const HEADER_BYTES: usize = 32;

impl Trio {
    fn dir(&self, node: i32) -> &Path {
        self.dirs[Self::place(node)].path()
    }

    async fn trim_metadata(&self, nodes: &[i32]) {
        let dirs: Vec<_> = nodes.iter().map(|node| self.dir(*node)).collect();
        // The commands take longer through another node.
        let leader = self
            .client(nodes[0])
            .await
            .ask(9, &MetadataRequest::default())
            .await
            .controller_id;
        trim_metadata(&mut self.client(leader).await, &dirs).await;
    }

    async fn restart_without(&mut self, node: i32, name: &str) {
        self.stop(node).await;
        fs::remove_file(self.dir(node).join(name)).unwrap();
        self.start_nodes(&[node]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_without_raft_state_rejoins_under_a_new_id() {
    let mut trio = Trio::start().await;
    let topics = [("one", 3, 1), ("two", 3, 2), ("three", 3, 3)];
    for (topic, partitions, replicas) in topics {
        create(&mut trio.client(1).await, topic, partitions, replicas).await;
        for partition in 0..partitions {
            trio.produce(1, topic, partition, &["old"]).await;
        }
    }
    trio.trim_metadata(&[1, 2, 3]).await;
    trio.restart_without(1, "raft-state").await;
    assert!(file(trio.dir(1), "meta.json").contains(r#""incarnation": 1"#));
    trio.until_whole().await;

    // After a crash, a file that ends at a frame looks whole until a replica is opened.
    trio.stop(1).await;
    let path = trio.dir(1).join("raft-state");
    fs::write(&path, &fs::read(&path).unwrap()[..HEADER_BYTES]).unwrap();
    fs::remove_file(trio.dir(1).join("boot.json")).unwrap();
    trio.start_nodes(&[1]).await;
    assert!(file(trio.dir(1), "meta.json").contains(r#""incarnation": 2"#));
    trio.until_whole().await;
    for (topic, partitions, _) in topics {
        for partition in 0..partitions {
            trio.produce(1, topic, partition, &["new"]).await;
            assert_eq!(trio.read(1, topic, partition, 2).await, ["old", "new"]);
        }
    }
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn only_voter_of_the_metadata_continues_after_lost_files() {
    let mut pair = start_pair(|_, config| two_nodes(config)).await;
    let learner = until_learner(&pair).await;
    let voter = 3 - learner;
    create(&mut pair.client(1).await, "t", 1, 2).await;
    pair.produce(1, "t", 0, &["old"]).await;
    pair.trim_metadata(&[1, 2]).await;
    let mut expected = vec!["old"];
    for (node, name) in [
        (voter, "raft-state"),
        (voter, "epoch.json"),
        (learner, "raft-state"),
    ] {
        pair.restart_without(node, name).await;
        // The learner follows the metadata again.
        let topic = format!("{name}-{node}");
        create(&mut pair.client(voter).await, &topic, 1, 2).await;
        pair.produce(learner, &topic, 0, &["first"]).await;
        pair.produce(1, "t", 0, &[name]).await;
        expected.push(name);
        assert_eq!(pair.read(node, "t", 0, expected.len()).await, expected);
    }
    assert!(!file(pair.dir(voter), "meta.json").contains("incarnation"));
    pair.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_keeps_its_records_after_any_lost_file() {
    let dir = tempfile::tempdir().unwrap();
    let broker = common::start(dir.path()).await;
    let cluster_id = broker.cluster_id().to_owned();
    let mut client = Client::connect(broker.kafka_addr()).await;
    client.create("t", 1, &[]).await;
    trim_metadata(&mut client, &[dir.path()]).await;
    common::stop(broker).await;
    let names = [
        "raft-state",
        "meta.json",
        "boot.json",
        "clock.json",
        "topics/t-0/partition.meta",
        "topics/__cluster_metadata-0/partition.meta",
    ];
    let mut expected = Vec::new();
    for (name, is_deleted) in names.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        if is_deleted {
            fs::remove_file(dir.path().join(name)).unwrap();
        } else {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let broker = common::start(dir.path()).await;
        let mut client = Client::connect(broker.kafka_addr()).await;
        client.produce("t", 0, batch(&[name])).await;
        expected.push(name);
        assert_eq!(values(&client.fetch("t", 0, 0).await), expected);
        assert_eq!(broker.cluster_id(), cluster_id);
        common::stop(broker).await;
    }
}
