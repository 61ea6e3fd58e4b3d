//! Configs of brokers, groups and loggers that clients change.

use super::{DEFAULT, NODE, OF_TOPIC, TOPIC, describe, value};
use crate::common::*;
use laminarmq_kafka::ErrorCode;

const OF_THIS_NODE: i8 = 2;
const OF_ALL_NODES: i8 = 3;

/// Checks the limit of a topic and its source, and whether a batch of 2 MB is accepted accordingly.
async fn assert_limit(client: &mut Client, topic: &str, limit: u32, source: i8) {
    let described = describe(client, TOPIC, topic).await;
    assert_eq!(
        value(&described, "max.message.bytes"),
        (limit.to_string().as_str(), source)
    );
    let produced = client
        .produce(topic, 0, batch(&[&"x".repeat(2_000_000)]))
        .await;
    assert_eq!(
        produced.error_code.is_none(),
        limit > 2_000_000,
        "{produced:?}"
    );
}

async fn set(client: &mut Client, node: &str, name: &str, value: Option<&str>) {
    assert_eq!(
        client.set_broker_config(node, name, value).await,
        ErrorCode::NONE
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn dynamic_configs_apply_at_once_and_after_a_restart() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    let name = "message.max.bytes";
    client.create("t", 1, &[]).await;
    client
        .create("own", 1, &[("max.message.bytes", "500")])
        .await;
    set(client, "", name, Some("3000000")).await;
    assert_limit(client, "t", 3_000_000, OF_ALL_NODES).await;
    assert_limit(client, "own", 500, OF_TOPIC).await;
    set(client, "1", name, Some("7000")).await;
    stop(fixture.broker).await;

    fixture.broker = start(fixture.dir.path()).await;
    let client = &mut Client::connect(fixture.broker.kafka_addr()).await;
    assert_limit(client, "t", 7000, OF_THIS_NODE).await;
    assert_eq!(
        value(&describe(client, NODE, "1").await, name),
        ("7000", OF_THIS_NODE)
    );
    let all = describe(client, NODE, "").await;
    assert_eq!(
        (all.configs.len(), value(&all, name)),
        (1, ("3000000", OF_ALL_NODES))
    );
    set(client, "1", name, None).await;
    assert_limit(client, "t", 3_000_000, OF_ALL_NODES).await;
    set(client, "", name, None).await;
    assert_limit(client, "t", 1_048_588, DEFAULT).await;

    set(client, "", "log.retention.ms", Some("90000")).await;
    client.create("new", 1, &[]).await;
    for (topic, want) in [("t", ("-1", DEFAULT)), ("new", ("90000", OF_ALL_NODES))] {
        assert_eq!(
            value(&describe(client, TOPIC, topic).await, "retention.ms"),
            want
        );
    }
    for (node, name, want) in [
        ("", name, ErrorCode::INVALID_CONFIG),
        ("2", name, ErrorCode::INVALID_REQUEST),
        ("", "flush", ErrorCode::INVALID_REQUEST),
        ("", "", ErrorCode::INVALID_REQUEST),
    ] {
        assert_eq!(
            client.set_broker_config(node, name, Some("os")).await,
            want,
            "{name}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn group_and_logger_configs_survive_a_restart() {
    let mut fixture = fixture().await;
    let configs = [
        ((32, "g"), "consumer.session.timeout.ms", "50000", "45000"),
        ((8, "1"), "laminarmq_broker", "DEBUG", "INFO"),
    ];
    let mut levels = fixture.broker.log_levels();
    for (resource, name, new, _) in configs {
        for (name, new, want) in [
            (name, new, ErrorCode::NONE),
            (name, "x", ErrorCode::INVALID_CONFIG),
            ("x", new, ErrorCode::INVALID_CONFIG),
        ] {
            assert_eq!(
                fixture.client.set_config(resource, name, Some(new)).await,
                want,
                "{name}={new}"
            );
        }
    }
    let changed = in_time("the log level", levels.changed()).await;
    assert_eq!(changed.as_ref().unwrap()["laminarmq_broker"], "DEBUG");
    stop(fixture.broker).await;

    let broker = start(fixture.dir.path()).await;
    assert_eq!(
        in_time("the log level", broker.log_levels().changed()).await,
        changed
    );
    let client = &mut Client::connect(broker.kafka_addr()).await;
    for (resource, name, new, default) in configs {
        for want in [new, default] {
            assert_eq!(
                value(&describe(client, resource.0, resource.1).await, name).0,
                want
            );
            assert_eq!(
                client.set_config(resource, name, None).await,
                ErrorCode::NONE
            );
        }
    }
    stop(broker).await;
}
