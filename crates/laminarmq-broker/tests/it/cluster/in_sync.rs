//! In-sync replicas (ISR): what each node reports, and the replicas for which `acks=1` and `acks=all` wait.

use super::{NODES, Trio, pause};
use crate::common::{self, batch, create_request, in_time, produce_request};
use laminarmq_kafka::ErrorCode;

impl Trio {
    /// Waits until each of the nodes `asked` reports `in_sync` as the in-sync replicas of the topic's partition, and
    /// `away` as the offline ones.
    async fn until_in_sync(&self, asked: &[i32], topic: &str, in_sync: &[i32], away: &[i32]) {
        for asked in asked {
            let waiting = async {
                loop {
                    let mut partition = self.led(*asked, topic).await.remove(0);
                    partition.isr_nodes.sort_unstable();
                    if partition.isr_nodes == in_sync && partition.offline_replicas == away {
                        return;
                    }
                    pause().await;
                }
            };
            in_time("the replicas in sync", waiting).await;
        }
    }
}

/// Produces a batch to the current leader of the partition. Returns the error code.
async fn produce(trio: &Trio, topic: &str, acks: i16) -> ErrorCode {
    let request = produce_request(topic, &[(0, batch(&["x"]))], acks);
    let trying = async {
        loop {
            let leader = trio.led(1, topic).await[0].leader_id;
            let answer = trio.client(leader).await.ask(9, &request).await;
            match answer.responses[0].partition_responses[0].error_code {
                ErrorCode::NOT_LEADER_OR_FOLLOWER => pause().await,
                code => return code,
            }
        }
    };
    in_time("a produce", trying).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn all_nodes_report_isr_and_acks_all_requires_it() {
    let mut trio = Trio::start().await;
    // More than there are means all.
    for (topic, min) in [("all", "4"), ("two", "2")] {
        let mut client = trio.client(1).await;
        client
            .create(topic, 1, &[("min.insync.replicas", min)])
            .await;
        trio.until_in_sync(&NODES, topic, &NODES, &[]).await;
        assert_eq!(trio.produce(1, topic, 0, &["a"]).await, 0);
    }

    trio.stop(3).await;
    for topic in ["all", "two"] {
        trio.until_in_sync(&[1, 2], topic, &[1, 2], &[3]).await;
    }
    let too_few = ErrorCode::NOT_ENOUGH_REPLICAS;
    assert_eq!(produce(&trio, "all", -1).await, too_few);
    assert_eq!(produce(&trio, "all", 1).await, ErrorCode::NONE);
    assert_eq!(trio.produce(1, "two", 0, &["b"]).await, 1);
    let leader = trio.led(1, "all").await[0].leader_id;
    let http = trio.running[&leader].http_addr().expect("it has one");
    let page = common::http::get(http, "/metrics").await.body;
    let short = r#"laminarmq_partition_under_min_in_sync{topic="all",partition="0"} 1"#;
    assert!(page.contains(short), "{page}");

    trio.start_nodes(&[3]).await;
    trio.until_in_sync(&NODES, "all", &NODES, &[]).await;
    assert!(trio.produce(3, "all", 0, &["c"]).await >= 2);
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn acks_1_is_not_acknowledged_while_only_the_leader_has_the_batch() {
    let mut trio = Trio::start().await;
    let mut create = create_request("t", 1, &[]);
    create.topics[0].replication_factor = 2;
    let created = trio.client(1).await.ask(7, &create).await;
    assert_eq!(created.topics[0].error_code, ErrorCode::NONE);
    trio.produce(1, "t", 0, &["a"]).await;

    let partition = trio.led(1, "t").await.remove(0);
    let leader = partition.leader_id;
    let mut replicas = partition.replica_nodes.into_iter();
    let follower = replicas.find(|node| *node != leader).unwrap();
    trio.stop(follower).await;
    let mut request = produce_request("t", &[(0, batch(&["b"]))], 1);
    request.timeout_ms = 0;
    let response = trio.client(leader).await.ask(9, &request).await;
    let code = response.responses[0].partition_responses[0].error_code;
    assert!(
        matches!(
            code,
            ErrorCode::REQUEST_TIMED_OUT | ErrorCode::NOT_LEADER_OR_FOLLOWER
        ),
        "{code}"
    );
    trio.stop_all().await;
}
