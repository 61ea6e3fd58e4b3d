//! ACLs apply to the name of a topic, also if a request has its id, or a pattern, or is part of a session.

use super::{SECRET, TOPIC_DENIED, World, commit_request, table};
use crate::common::{batch, fetch_request, produce_request};
use crate::consumer_groups::{assigned, joining};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, FetchRequest,
};
use laminarmq_types::access::Operation::{Describe, Read, Write};
use laminarmq_types::access::ResourceType::{Group, Topic};

#[tokio::test]
async fn an_id_needs_the_rights_for_the_name() {
    let mut world = World::start().await;
    let id = world.admin.topic_id(SECRET).await;
    let (mut fetch, mut commit, mut offsets) = (
        fetch_request("", &[(0, 0)]),
        commit_request(SECRET, "", 1),
        table::fetch_offset("", 10),
    );
    (fetch.topics[0].topic_id, commit.topics[0].topic_id) = (id, id);
    offsets.groups[0].group_id = SECRET.to_owned();
    offsets.groups[0].topics.as_mut().unwrap()[0].topic_id = id;
    for (rights, code) in [
        (&[(Read, Group)][..], TOPIC_DENIED),
        (
            &[(Read, Group), (Read, Topic), (Write, Topic)],
            ErrorCode::NONE,
        ),
    ] {
        world.allow_only(rights).await;
        for batches in [1, 2] {
            let mut produce = produce_request("", &vec![(0, batch(&["x"])); batches], -1);
            produce.topic_data[0].topic_id = id;
            assert_eq!(
                world.shop.ask(13, &produce).await.responses[0].partition_responses[0].error_code,
                code
            );
        }
        assert_eq!(
            world.shop.ask(18, &fetch).await.responses[0].partitions[0].error_code,
            code
        );
        assert_eq!(
            world.shop.ask(10, &commit).await.topics[0].partitions[0].error_code,
            code
        );
        assert_eq!(
            world.shop.ask(10, &offsets).await.groups[0].topics[0].partitions[0].error_code,
            code
        );
    }
    world.node.stop().await;
}

#[tokio::test]
async fn an_idle_partition_of_a_session_is_authorized_again() {
    let mut world = World::start().await;
    world.allow_only(&[(Read, Topic)]).await;
    let session_id = world
        .shop
        .ask(
            12,
            &FetchRequest {
                session_epoch: 0,
                ..fetch_request(SECRET, &[(0, 1)])
            },
        )
        .await
        .session_id;
    world.allow_only(&[]).await;
    let response = world
        .shop
        .ask(
            12,
            &FetchRequest {
                session_id,
                session_epoch: 1,
                ..FetchRequest::default()
            },
        )
        .await;
    assert_eq!(response.responses[0].partitions[0].error_code, TOPIC_DENIED);
    world.node.stop().await;
}

#[tokio::test]
async fn patterns_and_descriptions_show_only_topics_that_the_user_may_describe() {
    let mut world = World::start().await;
    world.allow_only(&[(Read, Group)]).await;
    let joined = world.shop.ask(1, &joining(SECRET, &[], Some(".*"))).await;
    assert_eq!(assigned(&joined), []);

    world.allow_only(&[(Read, Group), (Describe, Topic)]).await;
    let beat = ConsumerGroupHeartbeatRequest {
        group_id: SECRET.to_owned(),
        member_id: joined.member_id.unwrap(),
        member_epoch: joined.member_epoch,
        ..Default::default()
    };
    crate::common::in_time("the topic", async {
        while assigned(&world.shop.ask(1, &beat).await).is_empty() {}
    })
    .await;

    world.allow_only(&[(Read, Group)]).await;
    let describe = ConsumerGroupDescribeRequest {
        group_ids: vec![SECRET.to_owned()],
        ..Default::default()
    };
    let group = world.shop.ask(1, &describe).await.groups.remove(0);
    assert_eq!((group.error_code, group.members.len()), (TOPIC_DENIED, 0));
    world.node.stop().await;
}
