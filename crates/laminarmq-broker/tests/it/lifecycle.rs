//! Startup, shutdown and restart.

#![allow(clippy::cast_possible_truncation, reason = "this is test code")]

use crate::common::http::get;
use crate::common::*;
use laminarmq_broker::{
    Broker, BrokerConfig, Clock, DataDirError, Entropy, Env, FlushMode, StartError,
};
use laminarmq_kafka::messages::{
    ApiVersionsRequest, FetchRequest, MetadataRequest, ProduceRequest,
};
use laminarmq_kafka::{ErrorCode, decode_response, encode_request};
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, ThreadId};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn topics_and_records_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut ids = Vec::new();
    for round in 0..3i64 {
        let broker = start(dir.path()).await;
        let mut client = Client::connect(broker.kafka_addr()).await;
        if round == 0 {
            client
                .create("t", 3, &[("max.message.bytes", "1000")])
                .await;
            client.create("os", 1, &[("flush", "os")]).await;
        }
        let metadata = client
            .ask(
                12,
                &MetadataRequest {
                    topics: None,
                    ..Default::default()
                },
            )
            .await;
        ids.push((metadata.cluster_id, metadata.topics[1].topic_id));
        let epoch = metadata.topics[1].partitions[0].leader_epoch;
        assert_eq!(
            i64::from(epoch),
            round + 1,
            "each start is a new leadership"
        );
        for (topic, partition) in [("t", 0), ("t", 2), ("os", 0)] {
            let before = values(&client.fetch(topic, partition, 0).await);
            let want: Vec<_> = (0..round)
                .map(|n| format!("{topic}-{partition}-{n}"))
                .collect();
            assert_eq!(before, want);
            let value = format!("{topic}-{partition}-{round}");
            let produced = client.produce(topic, partition, batch(&[&value])).await;
            assert_eq!(
                (produced.error_code, produced.base_offset),
                (ErrorCode::NONE, round)
            );
        }
        let refused = client.produce("t", 1, batch(&[&"x".repeat(2000)])).await;
        assert_eq!(
            refused.error_code,
            ErrorCode::MESSAGE_TOO_LARGE,
            "settings are kept"
        );
        assert!(records(&client.fetch("t", 1, 0).await).is_empty());
        if round == 1 {
            // An unclean shutdown: acknowledged records are retained nevertheless.
            drop(broker);
            wait_until_free(dir.path()).await;
        } else {
            stop(broker).await;
        }
    }
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
}

/// A dropped broker shuts down in the background.
async fn wait_until_free(dir: &std::path::Path) {
    in_time("letting the directory go", async {
        loop {
            let file = fs::File::open(dir.join("LOCK")).unwrap();
            if file.try_lock().is_ok() {
                return;
            }
            pause().await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn data_directory_in_use_error_names_the_process() {
    let fixture = fixture().await;
    let error = Broker::start(config(fixture.dir.path())).await.unwrap_err();
    let StartError::DataDir(DataDirError::InUse { path, pid }) = &error else {
        panic!("{error}")
    };
    assert_eq!(
        (path.as_path(), *pid),
        (fixture.dir.path(), Some(std::process::id()))
    );
    // Once the directory is free, another broker can use it.
    stop(fixture.broker).await;
    stop(start(fixture.dir.path()).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn port_in_use_is_reported_before_data_directory_is_created() {
    let fixture = fixture().await;
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(&dir.path().join("data"));
    config.listen.port = fixture.broker.kafka_addr().port();
    let error = Broker::start(config).await.unwrap_err();
    assert!(matches!(error, StartError::Listen { .. }), "{error}");
    assert!(!dir.path().join("data").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn default_host_serves_ipv4_and_ipv6_clients() {
    let fixture = fixture_with(|config| config.listen.host = "localhost".to_owned()).await;
    assert_eq!(BrokerConfig::default().listen.host, "localhost");
    let addresses = fixture.broker.kafka_addrs();
    assert_eq!(fixture.broker.kafka_addr(), addresses[0]);
    // On a host without IPv6, or without ::1 in the hosts file, there is only one address.
    for address in addresses {
        let mut client = Client::connect(*address).await;
        let metadata = client.ask(12, &MetadataRequest::default()).await;
        let told = &metadata.brokers[0];
        assert_eq!(told.host, address.ip().to_string());
        assert_eq!(told.port, i32::from(address.port()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_settings_are_rejected_before_data_directory_is_created() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(&dir.path().join("data"));
    config.flush_threads = 0;
    let error = Broker::start(config).await.unwrap_err();
    assert!(matches!(error, StartError::Config(_)), "{error}");
    assert!(!dir.path().join("data").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_answers_requests_that_were_read() {
    let mut fixture = fixture_with(|config| config.default_flush = FlushMode::Sync).await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    let mut waiting = Client::connect(fixture.broker.kafka_addr()).await;
    let mut fetch = fetch_request("t", &[(0, 100)]);
    fetch.topics[0].partitions[0].fetch_offset = 0;
    fetch.max_wait_ms = i32::MAX;
    fetch.min_bytes = i32::MAX;
    waiting.send(12, &fetch).await;
    for _ in 0..30 {
        client
            .send(9, &produce_request("t", &[(0, batch(&["x"]))], -1))
            .await;
    }
    // The first response shows that the broker is processing the requests.
    client.receive::<ProduceRequest>(9).await;
    let stopping = tokio::spawn(stop(fixture.broker));
    let mut answered = 1;
    while let Some(frame) = client.receive_frame().await {
        let (_, response) = decode_response::<ProduceRequest>(frame, 9).unwrap();
        assert_eq!(
            response.responses[0].partition_responses[0].error_code,
            ErrorCode::NONE
        );
        answered += 1;
    }
    // The pending fetch ends, and returns the records that are there.
    let (_, response) = waiting.receive::<FetchRequest>(12).await;
    let seen = values(&response.responses[0].partitions[0]).len();
    assert_eq!(waiting.receive_frame().await, None);
    stopping.await.unwrap();
    let broker = start(fixture.dir.path()).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    let stored = values(&client.fetch("t", 0, 0).await).len();
    assert!(
        stored >= answered && stored >= seen,
        "{stored} {answered} {seen}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_ends_fetch_of_client_with_unread_requests() {
    // The shutdown may start before the broker has read anything. Then there is nothing to check.
    for _ in 0..20 {
        let mut fixture = fixture_with(|config| config.limits.requests_in_flight = 1).await;
        let client = &mut fixture.client;
        client.create("t", 1, &[]).await;
        let mut fetch = fetch_request("t", &[(0, 0)]);
        fetch.max_wait_ms = i32::MAX;
        let first = encode_request(3, 1, None, &ApiVersionsRequest::default())
            .unwrap()
            .concat();
        let fetch = encode_request(12, 2, None, &fetch).unwrap().concat();
        client.write(&[first, fetch.repeat(5)].concat()).await;
        client.receive::<ApiVersionsRequest>(3).await;
        stop(fixture.broker).await;
        if let Some(frame) = client.receive_frame().await {
            let (id, response) = decode_response::<FetchRequest>(frame, 12).unwrap();
            assert_eq!(id, 2);
            assert!(records(&response.responses[0].partitions[0]).is_empty());
            return;
        }
    }
    panic!("no fetch was ever answered");
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_partition_data_is_renamed_and_kept() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    client.create("t", 1, &[]).await;
    client.produce("t", 0, batch(&["kept"])).await;
    stop(broker).await;
    let topics = dir.path().join("topics");
    fs::rename(topics.join("t-0"), topics.join("other-0")).unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    let offline = client.fetch("t", 0, 0).await.error_code;
    assert_eq!(offline, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert!(topics.join("1.0.stray/00000000000000000001.log").is_file());
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_partitions_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let broker = start(dir.path()).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    client.create("t", 100, &[]).await;
    for partition in 0..100 {
        client
            .produce("t", partition, batch(&[&partition.to_string()]))
            .await;
    }
    stop(broker).await;
    let broker = start(dir.path()).await;
    let mut client = Client::connect(broker.kafka_addr()).await;
    for partition in 0..100 {
        assert_eq!(
            values(&client.fetch("t", partition, 0).await),
            [partition.to_string()]
        );
    }
    stop(broker).await;
}

const CLOCK_PANIC: &str = "the clock of the test is broken";

/// The system's clock, which panics once on one thread after it is armed.
struct BrokenClock {
    system: Env,
    thread: ThreadId,
    armed: AtomicBool,
}

impl Clock for BrokenClock {
    fn now_ms(&self) -> i64 {
        self.system.now_ms()
    }

    // The other clocks are read under a lock. A panic there would poison it, and another thread could report that first.
    fn monotonic(&self) -> Duration {
        if thread::current().id() == self.thread && self.armed.swap(false, Ordering::Relaxed) {
            panic!("{CLOCK_PANIC}");
        }
        self.system.monotonic()
    }

    fn since_boot(&self) -> Duration {
        self.system.since_boot()
    }
}

impl Entropy for BrokenClock {
    fn next_u64(&self) -> u64 {
        self.system.next_u64()
    }
}

/// The runtime has one thread, so all tasks run on the thread of the test.
#[tokio::test]
async fn a_panic_in_a_background_task_stops_the_node() {
    // While an upgrade waits to be finalized, the task `feature levels` reads the monotonic clock every second.
    let dir = tempfile::tempdir().unwrap();
    laminarmq_testkit::unpack_data_v1("broker", dir.path());
    let config = BrokerConfig {
        http: Some("127.0.0.1:0".parse().unwrap()),
        finalize_upgrade_delay: Some(Duration::from_secs(3600)),
        ..config(dir.path())
    };
    let clock = Arc::new(BrokenClock {
        system: Env::system(),
        thread: thread::current().id(),
        armed: AtomicBool::new(false),
    });
    let env = Env::new(clock.clone(), clock.clone());
    let running = in_time("the start", Broker::start_with(config, env))
        .await
        .unwrap();
    let http = running.http_addr().expect("it is on");
    assert_eq!(get(http, "/livez").await.status, 200);

    clock.armed.store(true, Ordering::Relaxed);
    let reason = in_time("the failure", running.failed()).await.reason;
    for part in ["the task `", "panicked", CLOCK_PANIC] {
        assert!(reason.contains(part), "{reason}");
    }
    assert_eq!(get(http, "/livez").await.status, 503);
}

/// Compiles only while a program can move the shutdown to another thread.
const _: fn(laminarmq_broker::Running) -> Box<dyn Send> = |running| Box::new(running.shutdown());
