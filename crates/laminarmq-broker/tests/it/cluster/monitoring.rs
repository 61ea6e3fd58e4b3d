//! What monitors see of a cluster: the metrics of all nodes together, the readiness probe, and the metadata quorum.

use super::links::Link;
use super::{NODES, Trio, create, free_addresses, pause};
use crate::common::exposition::Page;
use crate::common::http::get;
use crate::common::in_time;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::describe_quorum::{PartitionData, QuorumPartition, TopicData};
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use laminarmq_kafka::messages::{DescribeQuorumRequest, OffsetCommitRequest};
use std::collections::{BTreeMap, BTreeSet};

const CAUGHT_UP: &str = "/readyz?caught-up";

impl Trio {
    async fn page(&self, node: i32, path: &str) -> (u16, String) {
        let page = get(self.running[&node].http_addr().unwrap(), path).await;
        (page.status, page.body)
    }

    /// Waits until no `kafka_*` series is on two nodes, and the series that start with each text have the given sum.
    async fn until_sums(&self, sums: &[(&str, i64)]) {
        let waiting = async {
            let mut before = None;
            loop {
                let mut samples = Vec::new();
                for node in self.running.keys() {
                    let page = self.page(*node, "/metrics").await.1;
                    for line in page.lines().filter(|it| it.starts_with("kafka_")) {
                        let (series, value) = line.rsplit_once(' ').unwrap();
                        samples.push((series.to_owned(), value.parse::<i64>().unwrap()));
                    }
                }
                let distinct: BTreeSet<_> = samples.iter().map(|it| &it.0).collect();
                let sum = |start| {
                    let matching = samples.iter().filter(|it| it.0.starts_with(start));
                    matching.map(|it| it.1).sum::<i64>()
                };
                let found: Vec<_> = sums.iter().map(|it| (it.0, sum(it.0))).collect();
                let now = (samples.len() - distinct.len(), found);
                if now == (0, sums.to_vec()) {
                    return;
                }
                if before.as_ref() != Some(&now) {
                    println!("duplicates and sums: {now:?}");
                }
                before = Some(now);
                pause().await;
            }
        };
        in_time("the metrics", waiting).await;
    }

    /// Commits offset 1 of each partition for the group `g`.
    async fn commit_first(&self, topic: &str, partitions: i32) {
        let partition = |partition_index| OffsetCommitRequestPartition {
            partition_index,
            committed_offset: 1,
            ..OffsetCommitRequestPartition::default()
        };
        let request = OffsetCommitRequest {
            group_id: "g".to_owned(),
            generation_id_or_member_epoch: -1,
            topics: vec![OffsetCommitRequestTopic {
                name: topic.to_owned(),
                partitions: (0..partitions).map(partition).collect(),
                ..OffsetCommitRequestTopic::default()
            }],
            ..OffsetCommitRequest::default()
        };
        let committing = async {
            loop {
                let coordinator = self.coordinator(1, "g").await;
                let response = self.client(coordinator).await.ask(8, &request).await;
                let mut results = response.topics[0].partitions.iter();
                if results.all(|it| it.error_code == ErrorCode::NONE) {
                    return;
                }
                pause().await;
            }
        };
        in_time("a commit", committing).await;
    }

    async fn until_caught_up(&self, node: i32) {
        let waiting = async {
            while self.page(node, CAUGHT_UP).await.0 != 200 {
                pause().await;
            }
        };
        in_time("a node that has caught up", waiting).await;
    }

    async fn quorum(&self, node: i32) -> QuorumPartition {
        let topics = vec![TopicData {
            topic_name: "__cluster_metadata".to_owned(),
            partitions: vec![PartitionData::default()],
        }];
        let request = DescribeQuorumRequest { topics };
        let mut response = self.client(node).await.ask(1, &request).await;
        response.topics.remove(0).partitions.remove(0)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn lag_covers_partitions_that_the_coordinator_does_not_lead_or_have() {
    let trio = Trio::start().await;
    for (topic, replicas) in [("one", 1), ("three", 3)] {
        create(&mut trio.client(1).await, topic, 3, replicas).await;
        for partition in 0..3 {
            trio.produce(1, topic, partition, &["a", "b", "c"]).await;
        }
        trio.commit_first(topic, 3).await;
    }
    let lag =
        |topic| format!(r#"kafka_consumergroup_lag_sum{{consumergroup="g",topic="{topic}"}}"#);
    let (one, three) = (lag("one"), lag("three"));
    trio.until_sums(&[(&one, 6), (&three, 6), ("kafka_consumergroup_lag{", 12)])
        .await;
    for partition in 0..3 {
        trio.produce(1, "one", partition, &["d"]).await;
    }
    trio.until_sums(&[(&one, 9), (&three, 6)]).await;
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn each_series_of_the_exporter_is_on_one_node_also_without_leaders() {
    let mut trio = Trio::start().await;
    for (topic, replicas) in [("one", 1), ("two", 2), ("three", 3)] {
        create(&mut trio.client(1).await, topic, 3, replicas).await;
    }
    let mut partitions = Vec::new();
    for topic in ["one", "two", "three"] {
        partitions.extend(trio.led(1, topic).await);
    }
    for stopped in [None, Some(1), Some(2)] {
        if let Some(node) = stopped {
            trio.stop(node).await;
        }
        let (mut in_sync, mut under_replicated) = (0, 0);
        for nodes in partitions.iter().map(|it| &it.replica_nodes) {
            let up = nodes
                .iter()
                .filter(|it| trio.running.contains_key(it))
                .count();
            // Without a majority there is no leader.
            in_sync += if 2 * up > nodes.len() { up } else { 0 };
            under_replicated += usize::from(up < nodes.len());
        }
        let sums = [
            ("kafka_brokers", trio.running.len()),
            ("kafka_broker_info", trio.running.len()),
            ("kafka_topic_partitions{", 9),
            ("kafka_topic_partition_replicas{", 18),
            ("kafka_topic_partition_in_sync_replica{", in_sync),
            ("kafka_topic_partition_under_replicated", under_replicated),
        ];
        let sums = sums.map(|(series, sum)| (series, i64::try_from(sum).unwrap()));
        trio.until_sums(&sums).await;
    }
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_has_caught_up_once_it_has_the_records_that_it_missed() {
    let mut trio = Trio::start().await;
    for (topic, replicas) in [("two", 2), ("three", 3)] {
        create(&mut trio.client(1).await, topic, 3, replicas).await;
    }
    for node in NODES {
        trio.until_caught_up(node).await;
    }
    trio.stop(3).await;
    let value = "x".repeat(500_000);
    for _ in 0..20 {
        trio.produce(1, "three", 0, &[&value]).await;
    }
    trio.start_nodes(&[3]).await;
    trio.until_caught_up(3).await;
    let page = trio.page(3, "/metrics").await.1;
    let labels = [("topic", "three"), ("partition", "0")];
    let size = Page::parse(&page).value("laminarmq_partition_log_bytes", &labels);
    assert!(size > 10e6, "{size}");

    // A node that is down, and the partitions that need it, hold up no other node.
    trio.stop(1).await;
    trio.stop(2).await;
    trio.until_sums(&[("kafka_brokers", 1)]).await;
    assert_eq!(trio.page(3, CAUGHT_UP).await.0, 200);
    assert_eq!(trio.quorum(3).await.leader_id, -1);
    trio.start_nodes(&[2]).await;
    trio.until_caught_up(2).await;
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_that_cannot_reach_a_leader_is_ready_but_has_not_caught_up() {
    let peers = free_addresses(NODES.len() * 2);
    let mut links = BTreeMap::new();
    for from in NODES {
        for to in NODES.into_iter().filter(|to| *to != from) {
            links.insert((from, to), Link::to(peers[Trio::place(to)].clone()).await);
        }
    }
    let mut trio = Trio::start_on(peers, links).await;
    create(&mut trio.client(1).await, "t", 3, 3).await;
    trio.led(1, "t").await;
    trio.until_whole().await;
    let controller = trio.quorum(1).await.leader_id;
    let mut leaders = trio.led(1, "t").await.into_iter().map(|it| it.leader_id);
    let leader = leaders.find(|it| *it != controller).unwrap();
    let behind = NODES.iter().sum::<i32>() - controller - leader;
    trio.stop(behind).await;
    trio.links[&(leader, behind)].cut();
    trio.links[&(behind, leader)].cut();
    trio.start_nodes(&[behind]).await;
    let waiting = async {
        loop {
            let (status, reason) = trio.page(behind, CAUGHT_UP).await;
            assert_eq!(status, 503);
            if reason.contains("of its partitions, such as t-") {
                return;
            }
            pause().await;
        }
    };
    in_time("the check of the partitions", waiting).await;
    assert_eq!(trio.page(behind, "/readyz").await.0, 200);
    trio.stop(leader).await;
    trio.until_caught_up(behind).await;
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn every_node_describes_the_quorum_as_its_leader_does() {
    let trio = Trio::start().await;
    let agreeing = async {
        loop {
            let all = [
                trio.quorum(1).await,
                trio.quorum(2).await,
                trio.quorum(3).await,
            ];
            let voters = all[0].current_voters.iter();
            let complete = voters.filter(|it| it.log_end_offset == all[0].high_watermark);
            if complete.count() == 3 && all.iter().all(|it| *it == all[0]) {
                return all[0].clone();
            }
            pause().await;
        }
    };
    let quorum = in_time("equal responses", agreeing).await;
    assert_eq!(quorum.error_code, ErrorCode::NONE);
    assert!(NODES.contains(&quorum.leader_id), "{quorum:?}");
    trio.stop_all().await;
}
