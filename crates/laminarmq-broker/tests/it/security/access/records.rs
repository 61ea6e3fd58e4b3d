//! Producers and consumers whose rights change.

use super::table::trim;
use super::{SECRET, TOPIC_DENIED, World, allow, deny, metadata_request};
use crate::common::exposition::Page;
use crate::common::pause;
use crate::common::{batch, fetch_request, http, in_time, produce_request, values};
use bytes::Bytes;
use laminarmq_broker::AclMode;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord, ProducerStamp};
use laminarmq_kafka::messages::{FetchRequest, InitProducerIdRequest};
use laminarmq_types::access::Operation::{All, Delete, Read, Write};
use laminarmq_types::access::ResourceType::{Cluster, Topic};

#[tokio::test]
async fn waiting_fetch_returns_nothing_of_a_topic_whose_right_was_revoked() {
    let mut world = World::start_with(|config| {
        config.http = Some("127.0.0.1:0".parse().unwrap());
        config.security.open_metrics = true;
    })
    .await;
    world.admin.create("open", 1, &[]).await;
    world.admin.produce("open", 0, batch(&["open"])).await;
    world
        .set_acls(vec![
            allow((Read, Topic), SECRET),
            allow((Read, Topic), "open"),
        ])
        .await;
    let mut request = fetch_request(SECRET, &[(0, 1)]);
    request
        .topics
        .extend(fetch_request("open", &[(0, 0)]).topics);
    // The denial of the last topic shows that the fetch has been authorized.
    request
        .topics
        .extend(fetch_request("denied", &[(0, 0)]).topics);
    (request.max_wait_ms, request.min_bytes) = (60_000, 1000);
    world.shop.send(12, &request).await;
    let address = world.node.broker.http_addr().unwrap();
    let denials = async || {
        let page = Page::parse(&http::get(address, "/metrics").await.body);
        page.value("laminarmq_authorization_denials_total", &[])
    };
    let authorized = async {
        while denials().await < 1.0 {
            pause().await;
        }
    };
    in_time("the fetch", authorized).await;

    world.add_acls(vec![deny((Read, Topic), SECRET)]).await;
    world
        .admin
        .produce(SECRET, 0, batch(&[&"s".repeat(1000)]))
        .await;
    let (_, response) = world.shop.receive::<FetchRequest>(12).await;
    let partitions = response.responses.iter().map(|it| &it.partitions[0]);
    let found = partitions.map(|it| (it.error_code, it.high_watermark, it.records.is_empty()));
    let found: Vec<_> = found.collect();
    let (denied, open) = ((TOPIC_DENIED, -1, true), (ErrorCode::NONE, 1, false));
    assert_eq!(found, [denied, open, denied]);
    world.node.stop().await;
}

#[tokio::test]
async fn fetch_by_id_needs_the_right_for_the_name() {
    let mut world = World::start().await;
    let topics = world
        .admin
        .ask(12, &metadata_request(Some(SECRET), 12))
        .await
        .topics;
    let id = topics[0].topic_id.to_string();
    world.set_acls(vec![allow((Read, Topic), &id)]).await;
    assert_eq!(world.shop.fetch(&id, 0, 0).await.error_code, TOPIC_DENIED);
    world.allow_only(&[(Read, Topic)]).await;
    assert_eq!(values(&world.shop.fetch(&id, 0, 0).await), ["secret"]);
    world.node.stop().await;
}

fn stamped(id: i64, base_sequence: i32) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.set_producer(Some(ProducerStamp {
        id,
        epoch: 0,
        base_sequence,
    }));
    builder.push(&NewRecord::default()).unwrap();
    builder.build()
}

#[tokio::test]
async fn denied_batch_neither_blocks_nor_reorders_its_producer() {
    let mut world = World::start().await;
    world.allow_only(&[(Write, Topic)]).await;
    let id = world
        .shop
        .ask(4, &InitProducerIdRequest::default())
        .await
        .producer_id;
    assert_eq!(
        world
            .shop
            .produce(SECRET, 1, stamped(id, 0))
            .await
            .base_offset,
        0
    );
    world.allow_only(&[]).await;
    assert_eq!(
        world
            .shop
            .produce(SECRET, 1, stamped(id, 1))
            .await
            .error_code,
        TOPIC_DENIED
    );
    world.allow_only(&[(Write, Topic)]).await;
    let early = world.shop.produce(SECRET, 1, stamped(id, 2)).await;
    assert_eq!(early.error_code, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    for sequence in 1..=2 {
        let response = world.shop.produce(SECRET, 1, stamped(id, sequence)).await;
        assert_eq!(response.base_offset, i64::from(sequence));
    }
    // Without acknowledgements, closing is the only way to tell the client.
    world
        .shop
        .send(9, &produce_request("other", &[(0, batch(&["x"]))], 0))
        .await;
    assert_eq!(world.shop.receive_frame().await, None);
    world.node.stop().await;
}

#[tokio::test]
async fn rights_for_the_cluster_open_no_records_and_none_changes_an_internal_topic() {
    const OFFSETS: &str = "__consumer_offsets";
    let mut world = World::start().await;
    world.allow_only(&[(All, Cluster), (Delete, Cluster)]).await;
    assert_eq!(
        world.shop.fetch(OFFSETS, 0, 0).await.error_code,
        TOPIC_DENIED
    );
    let trimmed = world.shop.ask(2, &trim(SECRET)).await;
    assert_eq!(trimmed.topics[0].partitions[0].error_code, TOPIC_DENIED);
    world.set_acls(vec![allow((All, Topic), "*")]).await;
    assert_ne!(
        world.shop.fetch(OFFSETS, 0, 0).await.error_code,
        TOPIC_DENIED
    );
    for client in [&mut world.shop, &mut world.admin] {
        let response = client.produce(OFFSETS, 0, batch(&["x"])).await;
        assert_eq!(response.error_code, ErrorCode::INVALID_TOPIC_EXCEPTION);
    }
    world.node.stop().await;
}

#[tokio::test]
async fn log_mode_serves_and_records_denied_requests() {
    let mut world = World::start_with(|it| it.security.acl_mode = AclMode::Log).await;
    assert_eq!(values(&world.shop.fetch(SECRET, 0, 0).await), ["secret"]);
    let listing = world.shop.ask(12, &metadata_request(None, 12)).await;
    assert_eq!(listing.topics.len(), 2);
    let file = world.node.config.security_dir().join("audit.log");
    let recorded = async {
        loop {
            let log = std::fs::read_to_string(&file).unwrap_or_default();
            if log.contains("Fetch") {
                return log;
            }
            pause().await;
        }
    };
    let log = in_time("the audit log", recorded).await;
    let has_line = |words: &[&str]| {
        log.lines()
            .any(|line| words.iter().all(|it| line.contains(it)))
    };
    assert!(
        has_line(&["User:shop", "Fetch", "Read", "Topic:secret-a", "would"]),
        "{log}"
    );
    assert!(
        has_line(&["User:admin", "CreateTopics", "Topic:secret-a", "allowed"]),
        "{log}"
    );
    assert!(!has_line(&["Metadata"]) && !has_line(&["Produce"]), "{log}");
    world.node.stop().await;
}
