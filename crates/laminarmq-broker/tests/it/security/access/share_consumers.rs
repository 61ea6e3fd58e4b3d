//! The requests of share consumers have ids of topics, and sessions that outlast a change of the ACLs.

use super::{SECRET, TOPIC_DENIED, World};
use crate::common::batch;
use crate::share_consumers::membership::{alter_offset, delete_offsets, describe_offset};
use crate::share_consumers::worker::{Worker, errors};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::share_acknowledge::ACCEPT;
use laminarmq_types::access::Operation::{All, Read};
use laminarmq_types::access::ResourceType::{Group, Topic};

#[tokio::test]
async fn a_waiting_worker_gets_no_job_after_it_has_lost_a_right() {
    for (remaining, code) in [
        (Group, TOPIC_DENIED),
        (Topic, ErrorCode::GROUP_AUTHORIZATION_FAILED),
    ] {
        let mut world = World::start().await;
        world.allow_only(&[(Read, Group), (Read, Topic)]).await;
        let mut worker = Worker::new(world.node.log_in("shop", "shop").await, SECRET, "a").await;
        worker.take(1).await;
        worker.start_waiting().await;
        world.allow_only(&[(Read, remaining)]).await;
        world.admin.produce(SECRET, 0, batch(&["secret"])).await;
        let topics = worker.response().await.responses;
        assert!(
            topics
                .iter()
                .flat_map(|it| &it.partitions)
                .all(|it| it.records.is_empty())
        );
        worker.epoch = -1;
        assert_eq!(worker.acknowledge(&[(0, 0, &[ACCEPT])]).await, [code]);
        world.node.stop().await;
    }
}

#[tokio::test]
async fn the_member_id_of_another_user_opens_neither_its_session_nor_its_jobs() {
    let mut world = World::start().await;
    world.allow_only(&[(Read, Group), (Read, Topic)]).await;
    let mut owner = Worker::new(world.admin, SECRET, "a").await;
    let mut other = Worker::new(world.shop, SECRET, "a").await;
    owner.take(1).await;
    other.fetch(0, &[]).await;
    assert_eq!(
        other.acknowledge(&[(0, 0, &[ACCEPT])]).await,
        [ErrorCode::INVALID_RECORD_STATE]
    );
    assert_eq!(owner.acknowledge(&[(0, 0, &[ACCEPT])]).await, []);
    world.node.stop().await;
}

#[tokio::test]
async fn offsets_need_a_right_for_their_topic() {
    let mut world = World::start().await;
    world.admin.create("jobs", 1, &[]).await;
    let altering =
        async { while !errors(&world.admin.ask(0, &alter_offset("jobs", 0)).await).is_empty() {} };
    crate::common::in_time("the group", altering).await;
    world
        .set_acls(vec![super::allow((All, Group), "jobs")])
        .await;
    let shop = &mut world.shop;
    assert_eq!(
        errors(&shop.ask(0, &alter_offset("jobs", 0)).await),
        [TOPIC_DENIED]
    );
    assert_eq!(
        errors(&shop.ask(0, &delete_offsets("jobs")).await),
        [TOPIC_DENIED]
    );
    let described = shop.ask(1, &describe_offset("jobs")).await;
    assert_eq!(errors(&described), [TOPIC_DENIED]);
    assert!(described.groups[0].topics[0].topic_id.is_zero());
    world.node.stop().await;
}
