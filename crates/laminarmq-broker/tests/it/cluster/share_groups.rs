//! A share group whose coordinator and partitions are on different nodes.

use super::*;
use crate::share_consumers::worker::errors;
use crate::share_groups::{JOBS, deletion, offsets, settled, visit};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_group_is_deleted_only_when_all_partitions_have_forgotten_it() {
    let mut trio = Trio::start().await;
    create(&mut trio.client(1).await, JOBS, 3, 1).await;
    for partition in 0..3 {
        trio.produce(1, JOBS, partition, &["before"]).await;
    }
    let first = trio.coordinator(1, JOBS).await;
    visit(&mut trio.client(first).await, 3).await;
    for partition in 0..3 {
        trio.produce(1, JOBS, partition, &["after"]).await;
    }
    assert_eq!(offsets(&mut trio.client(first).await).await, [(1, 1); 3]);

    trio.stop(first).await;
    let other = first % 3 + 1;
    let mut client = trio.client(trio.coordinator(other, JOBS).await).await;
    // The topic is started, so it is assigned although one partition has no leader.
    visit(&mut client, 3).await;
    assert_eq!(
        errors(&client.ask(2, &deletion()).await),
        [ErrorCode::COORDINATOR_LOAD_IN_PROGRESS]
    );

    trio.start_nodes(&[first]).await;
    let mut client = trio.client(trio.coordinator(other, JOBS).await).await;
    assert_eq!(errors(&settled(&mut client, 2, &deletion()).await), []);
    visit(&mut client, 3).await;
    assert_eq!(offsets(&mut client).await, [(2, 0); 3]);
    trio.stop_all().await;
}
