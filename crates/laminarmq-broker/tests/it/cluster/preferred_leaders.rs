//! Leaderships leave a node that stops, and return to it.

use super::{NODES, Trio, create, free_addresses, pause};
use crate::common::in_time;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::ElectLeadersRequest;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The leaders of the partitions that are not led by their first replica, as node 2 reports them.
async fn substitutes(trio: &Trio) -> Vec<i32> {
    let partitions = trio.led(2, "t").await.into_iter();
    let misplaced = partitions.filter(|it| it.leader_id != it.replica_nodes[0]);
    misplaced.map(|it| it.leader_id).collect()
}

/// Requests preferred elections of all partitions from node 2.
async fn elect(trio: &Trio) -> Vec<ErrorCode> {
    let request = ElectLeadersRequest {
        topic_partitions: None,
        timeout_ms: 20_000,
        ..ElectLeadersRequest::default()
    };
    let response = trio.client(2).await.ask(2, &request).await;
    let topics = response.replica_election_results.into_iter();
    topics
        .flat_map(|it| it.partition_result)
        .map(|it| it.error_code)
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn leaderships_return_after_a_restart() {
    let peers = free_addresses(NODES.len() * 2);
    let mut trio = Trio::start_with(peers, BTreeMap::new(), |_, config| {
        config.leader_rebalance_delay = Some(Duration::from_millis(1));
    })
    .await;
    create(&mut trio.client(2).await, "t", 3, 3).await;
    trio.stop(1).await;
    assert!(!substitutes(&trio).await.is_empty());
    for partition in 0..3 {
        trio.produce(2, "t", partition, &["while away"]).await;
    }
    trio.start_nodes(&[1]).await;
    let returning = async {
        while !substitutes(&trio).await.is_empty() {
            pause().await;
        }
    };
    in_time("the preferred leaders", returning).await;
    for partition in 0..3 {
        assert_eq!(trio.read(2, "t", partition, 1).await, ["while away"]);
    }
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn any_node_elects_preferred_leaders_on_request() {
    let mut trio = Trio::start().await;
    create(&mut trio.client(2).await, "t", 60, 3).await;
    trio.until_whole().await;
    trio.stop(1).await;
    let successors = BTreeSet::from_iter(substitutes(&trio).await);
    assert_eq!(successors, [2, 3].into(), "both nodes take over");
    assert!(
        elect(&trio)
            .await
            .contains(&ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE)
    );

    trio.start_nodes(&[1]).await;
    let mut codes = Vec::new();
    // The requests fail until node 1 is in sync.
    let electing = async {
        while !substitutes(&trio).await.is_empty() {
            codes.extend(elect(&trio).await);
            pause().await;
        }
    };
    in_time("the preferred leaders", electing).await;
    assert!(codes.contains(&ErrorCode::NONE), "{codes:?}");
    trio.stop_all().await;
}
