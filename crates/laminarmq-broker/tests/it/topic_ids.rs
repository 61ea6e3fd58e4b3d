//! Requests that name topics by their ids.

use crate::common::*;
use laminarmq_kafka::messages::offset_commit::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use laminarmq_kafka::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use laminarmq_kafka::messages::{FindCoordinatorRequest, OffsetCommitRequest, OffsetFetchRequest};
use laminarmq_kafka::{ErrorCode, Uuid};

/// One batch takes the fast path, two take the general one.
async fn produce(client: &mut Client, id: Uuid, batches: i32) -> ErrorCode {
    let mut request = produce_request(
        "",
        &Vec::from_iter((0..batches).map(|it| (it, batch(&["x"])))),
        -1,
    );
    request.topic_data[0].topic_id = id;
    let topic = client.ask(13, &request).await.responses.remove(0);
    assert_eq!(topic.topic_id, id);
    topic.partition_responses[0].error_code
}

async fn fetch(client: &mut Client, id: Uuid) -> (ErrorCode, usize) {
    let mut request = fetch_request("", &[(0, 0)]);
    request.topics[0].topic_id = id;
    let topic = client.ask(18, &request).await.responses.remove(0);
    assert_eq!(topic.topic_id, id);
    (
        topic.partitions[0].error_code,
        record_count(&topic.partitions[0]),
    )
}

async fn commit(client: &mut Client, topic_id: Uuid) -> ErrorCode {
    client
        .ask(
            3,
            &FindCoordinatorRequest {
                key: "g".to_owned(),
                ..Default::default()
            },
        )
        .await;
    let partitions = vec![OffsetCommitRequestPartition {
        committed_offset: 7,
        ..Default::default()
    }];
    let topics = vec![OffsetCommitRequestTopic {
        topic_id,
        partitions,
        ..Default::default()
    }];
    let topic = client
        .ask(
            10,
            &OffsetCommitRequest {
                group_id: "g".to_owned(),
                topics,
                ..Default::default()
            },
        )
        .await
        .topics
        .remove(0);
    assert_eq!(topic.topic_id, topic_id);
    topic.partitions[0].error_code
}

async fn committed(client: &mut Client, id: Option<Uuid>) -> Vec<(Uuid, ErrorCode, i64)> {
    let topics = id.map(|topic_id| {
        vec![OffsetFetchRequestTopics {
            topic_id,
            partition_indexes: vec![0],
            ..Default::default()
        }]
    });
    let groups = vec![OffsetFetchRequestGroup {
        group_id: "g".to_owned(),
        topics,
        ..Default::default()
    }];
    let topics = client
        .ask(
            10,
            &OffsetFetchRequest {
                groups,
                ..Default::default()
            },
        )
        .await
        .groups
        .remove(0)
        .topics;
    topics
        .iter()
        .map(|it| {
            (
                it.topic_id,
                it.partitions[0].error_code,
                it.partitions[0].committed_offset,
            )
        })
        .collect()
}

#[tokio::test]
async fn an_id_never_reaches_the_namesake_of_its_topic() {
    let Fixture {
        broker,
        mut client,
        dir: _dir,
    } = fixture().await;
    let (client, none, unknown) = (&mut client, ErrorCode::NONE, ErrorCode::UNKNOWN_TOPIC_ID);
    client.create("t", 2, &[]).await;
    let old = client.topic_id("t").await;
    assert_eq!(
        [
            produce(client, old, 1).await,
            produce(client, old, 2).await,
            commit(client, old).await
        ],
        [none; 3]
    );
    assert_eq!(fetch(client, old).await, (none, 2));
    for wanted in [Some(old), None] {
        assert_eq!(committed(client, wanted).await, [(old, none, 7)]);
    }

    client.delete("t").await;
    client.create("t", 2, &[]).await;
    assert_eq!(
        [
            produce(client, old, 1).await,
            produce(client, old, 2).await,
            commit(client, old).await
        ],
        [unknown; 3]
    );
    assert_eq!(fetch(client, old).await, (unknown, 0));
    assert_eq!(committed(client, Some(old)).await, [(old, unknown, -1)]);
    let new = client.topic_id("t").await;
    assert_eq!(fetch(client, new).await, (none, 0));
    stop(broker).await;
}
