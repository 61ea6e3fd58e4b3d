//! Errors of Produce, Fetch and the requests of share consumers name the leader.

use super::*;
use crate::common::{fetch_request, produce_request};
use crate::share_consumers::worker::Worker;
use laminarmq_kafka::messages::share_acknowledge::ACCEPT;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_follower_names_the_leader_with_its_epoch_and_address() {
    let trio = Trio::start().await;
    create(&mut trio.client(1).await, "t", 1, 3).await;
    // The leader may still change, so the hints are compared with the metadata until both agree.
    let agreeing = async {
        loop {
            let leader = trio.led(1, "t").await[0].clone();
            let mut client = trio.client(leader.leader_id % 3 + 1).await;
            let (mut hints, id) = (Vec::new(), trio.client(1).await.topic_id("t").await);
            for batches in [1, 2] {
                let response = client
                    .ask(
                        12,
                        &produce_request("t", &vec![(0, batch(&["x"])); batches], -1),
                    )
                    .await;
                let hint = &response.responses[0].partition_responses[0].current_leader;
                hints.extend(
                    response
                        .node_endpoints
                        .iter()
                        .map(|it| (hint.leader_id, hint.leader_epoch, it.node_id, it.port)),
                );
            }
            let mut request = fetch_request("", &[(0, 0)]);
            request.topics[0].topic_id = id;
            let response = client.ask(16, &request).await;
            let hint = &response.responses[0].partitions[0].current_leader;
            hints.extend(
                response
                    .node_endpoints
                    .iter()
                    .map(|it| (hint.leader_id, hint.leader_epoch, it.node_id, it.port)),
            );
            if hints
                == [(
                    leader.leader_id,
                    leader.leader_epoch,
                    leader.leader_id,
                    trio.address(leader.leader_id).port().into(),
                ); 3]
            {
                break;
            }
            pause().await;
        }
    };
    in_time("the hints", agreeing).await;
    trio.stop_all().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_follower_names_the_leader_to_a_share_consumer() {
    let trio = Trio::start().await;
    create(&mut trio.client(1).await, "t", 1, 3).await;
    let agreeing = async {
        loop {
            let leader = trio.led(1, "t").await[0].leader_id;
            let follower = leader % 3 + 1;
            trio.led(follower, "t").await;
            let mut worker = Worker::new(trio.client(follower).await, "t", "a").await;
            let mut request = worker.fetch_request(1, &[]);
            request.max_wait_ms = 0;
            let fetched = worker.client.ask(2, &request).await;
            let request = worker.acknowledge_request(&[(0, 0, &[ACCEPT])]);
            let acknowledged = worker.client.ask(2, &request).await;
            let mut named = vec![
                fetched.responses[0].partitions[0].current_leader.leader_id,
                acknowledged.responses[0].partitions[0]
                    .current_leader
                    .leader_id,
            ];
            let endpoints = [fetched.node_endpoints, acknowledged.node_endpoints].concat();
            named.extend(endpoints.iter().map(|it| it.node_id));
            if named == [leader; 4] {
                break;
            }
            pause().await;
        }
    };
    in_time("the hints", agreeing).await;
    trio.stop_all().await;
}
