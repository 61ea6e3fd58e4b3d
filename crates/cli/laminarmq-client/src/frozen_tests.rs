//! Tests with a node that hangs or is down: the other nodes respond.

use std::time::Duration;

use laminarmq_kafka::batch::{Compression, NewRecord};

use super::fake_broker::FakeBroker;
use super::*;
use crate::clock;

fn impatient() -> ClientOptions {
    ClientOptions {
        connect_timeout: Duration::from_millis(400),
        query_timeout: Duration::from_millis(400),
        election_timeout: Duration::from_millis(100),
        ..ClientOptions::default()
    }
}

fn at(port: u16) -> BrokerAddress {
    BrokerAddress {
        host: String::from("127.0.0.1"),
        port,
    }
}

/// An address without a listener.
async fn nowhere() -> BrokerAddress {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await;
    at(listener
        .expect("a port")
        .local_addr()
        .expect("bound")
        .port())
}

#[tokio::test]
async fn a_first_address_that_is_dead_or_silent_costs_a_moment() {
    let broker = FakeBroker::start(&[("t", 1)]).await;
    // The kernel accepts connections, but the listener never does.
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let silent = at(silent.local_addr().expect("bound").port());
    for first in [nowhere().await, silent] {
        let options = ClientOptions {
            connect_timeout: Duration::from_secs(3600),
            ..impatient()
        };
        let client = Client::connect(&[first, broker.address()], options).await;
        let topics = client.expect("the second answers").topics().await;
        assert_eq!(topics.expect("told").len(), 1);
    }
}

#[tokio::test]
async fn partitions_of_a_leader_that_hangs_are_named_and_nothing_waits_for_them() {
    let broker = FakeBroker::start(&[("t", 2)]).await;
    let client = Client::connect(&[broker.address()], impatient()).await;
    let client = client.expect("connects");
    broker.move_leader();
    broker.freeze(2);
    let bounds = client.known_bounds("t", &[0, 1]).await;
    assert!(bounds.found.is_empty());
    assert_eq!(bounds.missing.keys().copied().collect::<Vec<_>>(), [0, 1]);
    let nodes = client.cluster().await.expect("told").nodes;
    let silent = client.silent(&nodes).await;
    assert_eq!(silent.keys().copied().collect::<Vec<_>>(), [2]);
}

#[tokio::test]
async fn groups_are_listed_without_the_node_that_hangs() {
    let broker = FakeBroker::start(&[("__consumer_offsets", 1)]).await;
    broker.group("readers", |_| ());
    let client = Client::connect(&[broker.address()], impatient()).await;
    let client = client.expect("connects");
    broker.freeze(2);
    let listed = client.groups().await.expect("listed");
    assert_eq!(listed.groups.len(), 1);
    assert_eq!(
        listed.coverage.silent.keys().copied().collect::<Vec<_>>(),
        [2]
    );
    // Node 1 leads all partitions of the topic.
    assert!(listed.coverage.is_complete());
    broker.move_leader();
    let listed = client.groups().await.expect("listed");
    assert_eq!(listed.coverage.uncoordinated, Some(vec![0]));
}

#[tokio::test]
async fn producer_continues_with_the_next_leader_after_a_hang() {
    let broker = FakeBroker::start(&[("t", 1)]).await;
    broker.move_leader();
    let client = Client::connect(&[broker.address()], impatient()).await;
    let client = client.expect("connects");
    let topic = client.topic("t", Missing::Refuse).await.expect("is there");
    let options = ProducerOptions {
        acks: Acks::All,
        codec: Compression::None,
        linger: Duration::ZERO,
        batch_bytes: 100,
        first_partition: 0,
    };
    let mut producer = Producer::open(&client, &topic, options)
        .await
        .expect("opens");
    for tag in 0..10 {
        if tag == 5 {
            broker.freeze(2);
            broker.lead(1);
        }
        let record = NewRecord {
            value: Some(&[b'x'; 50]),
            ..NewRecord::default()
        };
        let pushed = producer.push(&record, None, tag, clock::now()).await;
        pushed.expect("taken");
    }
    let summary = producer.finish().await;
    assert_eq!(
        (summary.records(), summary.failures.len()),
        (10, 0),
        "{summary:?}"
    );
}
