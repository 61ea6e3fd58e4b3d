//! Errors of Produce and Fetch name the leader.

use super::*;
use crate::common::{fetch_request, produce_request};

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
