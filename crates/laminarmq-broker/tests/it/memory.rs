//! Buffers and the state of producers are limited to their share of the memory.

use crate::common::exposition::Page;
use crate::common::http::get;
use crate::common::*;
use laminarmq_broker::{Broker, Clock, Entropy, Env, FlushMode, HostPort, limits};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord, ProducerStamp};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

#[tokio::test(flavor = "multi_thread")]
async fn fetch_returns_less_while_unread_responses_hold_the_memory() {
    let mut fixture = fixture_with(|config| {
        config.limits.memory = limits::MEMORY_MIN;
        config.default_flush = FlushMode::Os;
        config.http = Some(HostPort {
            host: "127.0.0.1".to_owned(),
            port: 0,
        });
    })
    .await;
    let http = fixture.broker.http_addr().expect("it is on");
    fixture.client.create("t", 1, &[]).await;
    let value = "x".repeat(30_000);
    for _ in 0..30 {
        fixture.client.produce("t", 0, batch(&[&value])).await;
    }
    assert_eq!(record_count(&fixture.client.fetch("t", 0, 0).await), 30);
    let mut stalled = Vec::new();
    for _ in 0..12 {
        let mut client = Client::connect(fixture.broker.kafka_addr()).await;
        // More responses than the socket buffers hold for a client that does not read.
        for _ in 0..100 {
            client.send(12, &fetch_request("t", &[(0, 0)])).await;
        }
        stalled.push(client);
    }
    let shortened = async {
        while record_count(&fixture.client.fetch("t", 0, 0).await) == 30 {
            pause().await;
        }
    };
    in_time("a shorter response", shortened).await;
    assert_eq!(values(&fixture.client.fetch("t", 0, 29).await), [value]);
    let page = Page::parse(&get(http, "/metrics").await.body);
    let of = |name: &str| page.value(name, &[]);
    assert!(of("laminarmq_fetch_bytes_in_flight") < of("laminarmq_fetch_bytes_in_flight_max"));
}

/// A monotonic clock that the test advances, and numbers that do not repeat.
#[derive(Default)]
struct Manual {
    seconds: AtomicU64,
    number: AtomicU64,
}

impl Clock for Manual {
    fn now_ms(&self) -> i64 {
        1_000_000 + 1000 * self.seconds.load(Relaxed).cast_signed()
    }
}

impl Entropy for Manual {
    fn next_u64(&self) -> u64 {
        self.number.fetch_add(1, Relaxed) + 1
    }
}

const PARTITIONS: i32 = 20;

/// Sends the first batch of a producer to all partitions. Returns the first error, or else the offset in partition 0.
async fn first_batches(client: &mut Client, id: i64) -> Result<i64, ErrorCode> {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.set_producer(Some(ProducerStamp {
        id,
        epoch: 0,
        base_sequence: 0,
    }));
    builder.push(&NewRecord::default()).unwrap();
    let batch = builder.build();
    let batches: Vec<_> = (0..PARTITIONS).map(|it| (it, batch.clone())).collect();
    let response = client.ask(9, &produce_request("t", &batches, -1)).await;
    let partitions = &response.responses[0].partition_responses;
    let failed = partitions
        .iter()
        .find(|it| it.error_code != ErrorCode::NONE);
    failed.map_or(Ok(partitions[0].base_offset), |it| Err(it.error_code))
}

/// Waits until a metric of the producer state is above zero. Returns the used fraction of the share.
async fn until_positive(http: SocketAddr, metric: &str) -> f64 {
    let waiting = async {
        loop {
            let page = Page::parse(&get(http, "/metrics").await.body);
            let of = |name| page.value(&format!("laminarmq_producer_state_{name}"), &[]);
            if of(metric) > 0.0 {
                return of("bytes") / of("bytes_max");
            }
            pause().await;
        }
    };
    in_time(metric, waiting).await
}

#[tokio::test(flavor = "multi_thread")]
async fn producers_of_all_partitions_stay_within_their_share() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.memory = limits::MEMORY_MIN;
    config.default_flush = FlushMode::Os;
    config.http = Some(HostPort {
        host: "127.0.0.1".to_owned(),
        port: 0,
    });
    let manual = Arc::new(Manual::default());
    let env = Env::new(Arc::clone(&manual) as _, Arc::clone(&manual) as _);
    let broker = in_time("the start", Broker::start_with(config, env)).await;
    let broker = broker.unwrap();
    let http = broker.http_addr().expect("it is on");
    let mut client = Client::connect(broker.kafka_addr()).await;
    client.create("t", PARTITIONS, &[]).await;
    assert_eq!(first_batches(&mut client, 0).await, Ok(0));
    until_positive(http, "bytes").await;

    let mut id = 1;
    while first_batches(&mut client, id).await.is_ok() {
        id += 1;
        assert!(id < 2000, "the share is exceeded");
    }
    let rejected = first_batches(&mut client, id + 1).await;
    assert_eq!(rejected, Err(ErrorCode::NOT_ENOUGH_REPLICAS));
    assert_eq!(first_batches(&mut client, 0).await, Ok(0), "a duplicate");
    let used = until_positive(http, "rejections_total").await;
    assert!((0.5..1.01).contains(&used), "{used}");

    let accepted = async {
        while first_batches(&mut client, id + 1).await.is_err() {
            manual.seconds.fetch_add(10, Relaxed);
            pause().await;
        }
    };
    in_time("an eviction", accepted).await;
    until_positive(http, "evictions_total").await;
    stop(broker).await;
}
