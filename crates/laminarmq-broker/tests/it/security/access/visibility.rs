//! What a user with some rights learns about the rest.

use super::table::find_coordinator;
use super::{MISSING, SECRET, TOPIC_DENIED, World, allow, metadata_request, new};
use crate::common::create_request;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::*;
use laminarmq_types::access::Operation::{All, Create, Delete, Describe, Read};
use laminarmq_types::access::ResourceType::{Cluster, Group, Topic};

fn assert_discreet(response: &impl std::fmt::Debug) {
    let text = format!("{response:?}");
    assert!(!text.contains("secret"), "{text}");
}

#[tokio::test]
async fn ids_pages_offsets_and_similar_names_do_not_name_a_secret_topic() {
    let mut world = World::start().await;
    world.admin.create("open", 1, &[]).await;
    world.admin.create("secret.c", 1, &[]).await;
    world.commit("open", "open").await;
    world.commit("open", SECRET).await;
    let acls = [
        ((All, Topic), "open"),
        ((All, Group), "open"),
        ((Create, Topic), "secret_c"),
    ];
    world
        .set_acls(acls.map(|(right, name)| allow(right, name)).to_vec())
        .await;
    let id = world
        .admin
        .ask(12, &metadata_request(Some(SECRET), 12))
        .await
        .topics[0]
        .topic_id;
    let shop = &mut world.shop;

    let topic = new!(metadata::MetadataRequestTopic {
        topic_id: id,
        name: None
    });
    let described = shop
        .ask(
            12,
            &new!(MetadataRequest {
                topics: vec![topic]
            }),
        )
        .await;
    assert_eq!(described.topics[0].error_code, TOPIC_DENIED);
    assert_discreet(&described);
    let topic = new!(delete_topics::DeleteTopicState { topic_id: id });
    let deleted = shop
        .ask(6, &new!(DeleteTopicsRequest { topics: [topic] }))
        .await;
    assert_eq!(deleted.responses[0].error_code, TOPIC_DENIED);
    assert_discreet(&deleted);

    let request = new!(DescribeTopicPartitionsRequest {
        response_partition_limit: 1
    });
    let page = shop.ask(0, &request).await;
    assert_eq!((page.topics.len(), page.next_cursor), (1, None));
    let offsets = shop
        .ask(
            7,
            &new!(OffsetFetchRequest {
                group_id: "open",
                topics: None
            }),
        )
        .await;
    assert_eq!(offsets.topics.len(), 1);
    assert_discreet(&offsets);
    let similar = shop
        .ask(7, &create_request("secret_c", 1, &[]))
        .await
        .topics
        .remove(0);
    assert_eq!(similar.error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
    assert_discreet(&similar.error_message);
    let transaction = shop.ask(3, &find_coordinator("open", 1, 3)).await;
    assert_eq!(
        transaction.error_code,
        ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    );
    world.node.stop().await;
}

#[tokio::test]
async fn each_topic_of_a_request_has_its_own_result() {
    let mut world = World::start().await;
    world
        .set_acls(vec![allow((Create, Topic), "b"), allow((All, Topic), "d")])
        .await;
    let topics = ["a", "b", "c", "d"].map(|it| create_request(it, 2, &[]).topics.remove(0));
    let response = world
        .shop
        .ask(7, &new!(CreateTopicsRequest { topics: topics }))
        .await;
    let results = response.topics.iter().map(|it| {
        let has_configs = it.configs.as_ref().is_some_and(|it| !it.is_empty());
        (
            &*it.name,
            it.error_code,
            it.topic_config_error_code,
            it.num_partitions,
            has_configs,
        )
    });
    let none = ErrorCode::NONE;
    let expected = [
        ("a", TOPIC_DENIED, none, -1, false),
        ("b", none, TOPIC_DENIED, -1, false),
        ("c", TOPIC_DENIED, none, -1, false),
        ("d", none, none, 2, true),
    ];
    assert_eq!(results.collect::<Vec<_>>(), expected);

    let partitions = [alter_partition_reassignments::ReassignablePartition::default()];
    let topic = new!(alter_partition_reassignments::ReassignableTopic {
        name: "d",
        partitions: partitions
    });
    let request = new!(AlterPartitionReassignmentsRequest { topics: [topic] });
    let response = world.shop.ask(0, &request).await;
    let code = response.responses[0].partitions[0].error_code;
    assert_eq!(code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);

    world.allow_only(&[(Delete, Cluster)]).await;
    let names = ["a", "b"].map(str::to_owned);
    let request = new!(DeleteTopicsRequest {
        topic_names: names,
        timeout_ms: 30_000
    });
    let response = world.shop.ask(5, &request).await;
    let codes: Vec<_> = response.responses.iter().map(|it| it.error_code).collect();
    assert_eq!(codes, [ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, none]);
    world.node.stop().await;
}

#[tokio::test]
async fn creation_on_first_use_needs_describe_and_create() {
    let mut world = World::start_with(|it| it.auto_create_topics = true).await;
    let mut request = metadata_request(Some(MISSING), 12);
    request.allow_auto_topic_creation = true;
    for (operations, is_created) in [
        (&[Describe][..], false),
        (&[Create], false),
        (&[Describe, Create], true),
    ] {
        let acls = operations.iter().map(|it| allow((*it, Topic), MISSING));
        world.set_acls(acls.collect()).await;
        let code = world.shop.ask(12, &request).await.topics[0].error_code;
        assert_eq!(
            code,
            if is_created {
                ErrorCode::NONE
            } else {
                TOPIC_DENIED
            }
        );
        let found = world
            .admin
            .ask(12, &metadata_request(Some(MISSING), 12))
            .await;
        assert_eq!(found.topics[0].error_code.is_none(), is_created);
    }
    world.node.stop().await;
}

#[tokio::test]
async fn authorized_operations_are_those_of_the_caller() {
    let mut world = World::start().await;
    world
        .allow_only(&[(Read, Topic), (Delete, Group), (Create, Cluster)])
        .await;
    let bit = |operation| 1 << operation as i32;
    let mut request = metadata_request(Some(SECRET), 10);
    request.include_topic_authorized_operations = true;
    request.include_cluster_authorized_operations = true;
    let response = world.shop.ask(10, &request).await;
    assert_eq!(
        response.topics[0].topic_authorized_operations,
        bit(Read) | bit(Describe)
    );
    assert_eq!(response.cluster_authorized_operations, 0);
    let page = world
        .shop
        .ask(0, &DescribeTopicPartitionsRequest::default())
        .await;
    assert_eq!(
        page.topics[0].topic_authorized_operations,
        bit(Read) | bit(Describe)
    );
    let request = new!(DescribeGroupsRequest {
        groups: [SECRET.to_owned()],
        include_authorized_operations: true
    });
    let response = world.shop.ask(5, &request).await;
    assert_eq!(
        response.groups[0].authorized_operations,
        bit(Delete) | bit(Describe)
    );

    world
        .allow_only(&[(Describe, Cluster), (Create, Cluster)])
        .await;
    let request = new!(DescribeClusterRequest {
        include_cluster_authorized_operations: true
    });
    let response = world.shop.ask(0, &request).await;
    assert_eq!(
        response.cluster_authorized_operations,
        bit(Create) | bit(Describe)
    );
    assert_eq!(
        world
            .shop
            .ask(4, &ListGroupsRequest::default())
            .await
            .groups
            .len(),
        1
    );
    world.node.stop().await;
}
