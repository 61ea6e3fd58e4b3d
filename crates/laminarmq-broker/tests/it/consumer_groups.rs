//! Groups with the consumer protocol over the wire.

use crate::common::*;
use laminarmq_kafka::messages::consumer_group_describe::DescribedGroup;
use laminarmq_kafka::messages::{
    ApiVersionsRequest, ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse, DescribeGroupsRequest, FindCoordinatorRequest,
    ListGroupsRequest,
};
use laminarmq_kafka::{ErrorCode, Uuid};

pub(crate) fn joining(
    group: &str,
    topics: &[&str],
    pattern: Option<&str>,
) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(topics.iter().map(ToString::to_string).collect()),
        subscribed_topic_regex: pattern.map(str::to_owned),
        topic_partitions: Some(Vec::new()),
        group_id: group.to_owned(),
        ..beating(0)
    }
}

fn beating(member_epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: "g".to_owned(),
        member_id: "m".to_owned(),
        member_epoch,
        ..Default::default()
    }
}

pub(crate) fn assigned(response: &ConsumerGroupHeartbeatResponse) -> Vec<(Uuid, Vec<i32>)> {
    assert_eq!(response.error_code, ErrorCode::NONE, "{response:?}");
    let topics = response
        .assignment
        .iter()
        .flat_map(|it| &it.topic_partitions);
    topics
        .map(|it| (it.topic_id, it.partitions.clone()))
        .collect()
}

async fn with_coordinator() -> Fixture {
    let mut fixture = fixture().await;
    fixture.client.create("orders", 2, &[]).await;
    fixture
        .client
        .ask(
            3,
            &FindCoordinatorRequest {
                key: "g".to_owned(),
                ..Default::default()
            },
        )
        .await;
    fixture
}

async fn describe(client: &mut Client) -> DescribedGroup {
    let request = ConsumerGroupDescribeRequest {
        group_ids: vec!["g".to_owned()],
        ..Default::default()
    };
    client.ask(1, &request).await.groups.remove(0)
}

#[tokio::test]
async fn a_member_keeps_its_assignment_over_a_restart_and_appears_everywhere() {
    let Fixture {
        broker,
        mut client,
        dir,
    } = with_coordinator().await;
    let features = client
        .ask(4, &ApiVersionsRequest::default())
        .await
        .finalized_features;
    assert!(
        features
            .iter()
            .any(|it| it.name == "group.version" && it.max_version_level == 1)
    );
    assert_eq!(
        client
            .set_config((32, "g"), "consumer.heartbeat.interval.ms", Some("2500"))
            .await,
        ErrorCode::NONE
    );
    assert_eq!(
        describe(&mut client).await.error_code,
        ErrorCode::GROUP_ID_NOT_FOUND
    );
    let joined = client.ask(1, &joining("g", &["orders"], None)).await;
    assert_eq!(
        assigned(&joined),
        [(client.topic_id("orders").await, vec![0, 1])]
    );
    assert_eq!(joined.heartbeat_interval_ms, 2500);

    stop(broker).await;
    let broker = start(dir.path()).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    let again = client.ask(1, &beating(joined.member_epoch)).await;
    assert_eq!(
        (assigned(&again), again.member_epoch),
        (vec![], joined.member_epoch)
    );
    assert_listed_and_described(&mut client).await;
    stop(broker).await;
}

async fn assert_listed_and_described(client: &mut Client) {
    let group = describe(client).await;
    assert_eq!(
        (&*group.group_state, &*group.assignor_name),
        ("Stable", "uniform")
    );
    assert_eq!(
        group.members[0].assignment.topic_partitions[0].topic_name,
        "orders"
    );
    let listed = client
        .ask(
            5,
            &ListGroupsRequest {
                types_filter: vec!["Consumer".to_owned()],
                ..Default::default()
            },
        )
        .await
        .groups;
    assert_eq!(
        (&*listed[0].group_id, &*listed[0].group_type),
        ("g", "consumer")
    );
    let classic = client
        .ask(
            5,
            &DescribeGroupsRequest {
                groups: vec!["g".to_owned()],
                ..Default::default()
            },
        )
        .await
        .groups;
    assert!(
        classic[0].members[0]
            .member_assignment
            .windows(6)
            .any(|it| it == b"orders")
    );
}

#[tokio::test]
async fn a_pattern_matches_whole_names_of_present_and_later_topics() {
    let Fixture {
        broker,
        mut client,
        dir: _dir,
    } = with_coordinator().await;
    client.create("old-orders", 1, &[]).await;
    let joined = client
        .ask(1, &joining("g", &[], Some(r"ord\w{1,200}|.*offsets")))
        .await;
    assert_eq!(
        assigned(&joined),
        [(client.topic_id("orders").await, vec![0, 1])]
    );
    client.create("orders_eu", 1, &[]).await;
    let added = (client.topic_id("orders_eu").await, vec![0]);
    let assigning = async {
        while !assigned(&client.ask(1, &beating(joined.member_epoch)).await).contains(&added) {}
    };
    in_time("the new topic", assigning).await;
    stop(broker).await;
}

#[tokio::test]
async fn mistakes_get_an_error_with_the_reason() {
    let Fixture {
        broker,
        mut client,
        dir: _dir,
    } = with_coordinator().await;
    let invalid = ErrorCode::INVALID_REGULAR_EXPRESSION;
    let sticky = ConsumerGroupHeartbeatRequest {
        server_assignor: Some("sticky".to_owned()),
        ..joining("g", &[], None)
    };
    for (request, code, reason) in [
        (joining("g", &[], Some("a)|(b")), invalid, "unopened group"),
        (
            joining("g", &[], Some("(a{1000}){1000}")),
            invalid,
            "size limit",
        ),
        (
            joining("g", &[], Some(&"a".repeat(9000))),
            invalid,
            "8192 bytes",
        ),
        (sticky, ErrorCode::UNSUPPORTED_ASSIGNOR, "uniform or range"),
        (beating(0), ErrorCode::INVALID_REQUEST, "subscription"),
        (beating(1), ErrorCode::UNKNOWN_MEMBER_ID, "no such member"),
    ] {
        let response = client.ask(1, &request).await;
        assert_eq!(response.error_code, code, "{response:?}");
        assert!(
            response.error_message.as_ref().unwrap().contains(reason),
            "{response:?}"
        );
    }
    assert_eq!(
        client.ask(5, &ListGroupsRequest::default()).await.groups,
        []
    );
    stop(broker).await;
}
