//! Retention: old records are deleted, recent ones are retained, and disk space is freed.

use crate::common::*;
use laminarmq_broker::{Broker, Clock, Entropy, Env, FlushMode};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use laminarmq_kafka::messages::{DescribeLogDirsRequest, IncrementalAlterConfigsRequest};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

/// A clock that the test sets.
#[derive(Default)]
struct Hand(AtomicI64);

impl Clock for Hand {
    fn now_ms(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }
}

struct Counter(AtomicU64);

impl Entropy for Counter {
    fn next_u64(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed)
    }
}

/// Starts a broker that checks retention continuously, with this clock.
async fn looking(now_ms: i64) -> (Fixture, Arc<Hand>) {
    let clock = Arc::new(Hand::default());
    clock.0.store(now_ms, Ordering::Relaxed);
    let env = Env::new(
        Arc::clone(&clock) as _,
        Arc::new(Counter(AtomicU64::new(1))),
    );
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.default_flush = FlushMode::Os;
    config.retention_check = Duration::from_millis(2);
    let broker = Broker::start_with(config, env);
    let broker = in_time("the start", broker).await.unwrap();
    let client = Client::connect(broker.kafka_addr()).await;
    let fixture = Fixture {
        broker,
        client,
        dir,
    };
    (fixture, clock)
}

/// Repeats a request until it returns `want`.
async fn until<T: PartialEq + std::fmt::Debug>(want: T, mut ask: impl AsyncFnMut() -> T) {
    let asking = async {
        while ask().await != want {
            pause().await;
        }
    };
    in_time(&format!("{want:?}"), asking).await;
}

async fn set(client: &mut Client, topic: &str, name: &str, value: &str) {
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: 2,
            resource_name: topic.to_owned(),
            configs: vec![AlterableConfig {
                name: name.to_owned(),
                config_operation: 0,
                value: Some(value.to_owned()),
            }],
        }],
        validate_only: false,
    };
    let response = client.ask(1, &request).await;
    assert_eq!(response.responses[0].error_code, ErrorCode::NONE);
}

async fn start_of(client: &mut Client, partition: i32) -> i64 {
    client.offset("t", partition, -2).await.1
}

/// Appends one record per segment, with these timestamps.
async fn fill(client: &mut Client, partition: i32, times: &[i64]) {
    for time in times {
        let value = "x".repeat(1200);
        let produced = client
            .produce("t", partition, batch_at(*time, &[&value]))
            .await;
        assert_eq!(produced.error_code, ErrorCode::NONE);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn records_expire_after_retention_ms() {
    let (mut fixture, clock) = looking(10_000).await;
    let client = &mut fixture.client;
    client.create("t", 2, &[("segment.bytes", "1024")]).await;
    fill(client, 0, &[1000, 2000, 3000, 4000]).await;
    fill(client, 1, &[1000, 9000]).await;
    // No record is old enough to be deleted: several checks pass.
    set(client, "t", "retention.ms", "1000000").await;
    assert_eq!(start_of(client, 0).await, 0);
    set(client, "t", "retention.ms", "7500").await;
    until(2, async || start_of(client, 0).await).await;
    until(true, async || start_of(client, 1).await > 0).await;
    assert_eq!(start_of(client, 1).await, 1, "the last one is young");
    assert_eq!(records(&client.fetch("t", 1, 1).await).len(), 1);
    // The write segment expires last, once no records are added to it.
    clock.0.store(16_400, Ordering::Relaxed);
    until(4, async || start_of(client, 0).await).await;
    assert_eq!(client.offset("t", 0, -1).await.1, 4);
    assert_eq!(start_of(client, 1).await, 1, "it is 7400 ms old");
    let produced = client.produce("t", 0, batch_at(16_000, &["next"])).await;
    assert_eq!((produced.base_offset, produced.log_start_offset), (4, 4));
    let gone = client.fetch("t", 0, 3).await;
    assert_eq!(gone.error_code, ErrorCode::OFFSET_OUT_OF_RANGE);
    // Deleted records do not reappear, even if retention is now unlimited.
    set(client, "t", "retention.ms", "-1").await;
    stop(fixture.broker).await;
    let broker = start(fixture.dir.path()).await;
    let client = &mut Client::connect(broker.kafka_addr()).await;
    assert_eq!(start_of(client, 0).await, 4);
    assert_eq!(
        records(&client.fetch("t", 0, 4).await),
        [(4, "next".to_owned())]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn old_segments_are_deleted_beyond_retention_bytes() {
    let (mut fixture, _) = looking(0).await;
    let client = &mut fixture.client;
    let settings = [("segment.bytes", "1024"), ("retention.bytes", "4000")];
    client.create("t", 1, &settings).await;
    fill(client, 0, &[0; 10]).await;
    // Three segments of about 1300 bytes are smaller than 4000 bytes, four are larger. Trims are entries, too: those of
    // a check in between may reduce the number by one.
    until(true, async || (6..=7).contains(&start_of(client, 0).await)).await;
    fill(client, 0, &[0; 2]).await;
    until(true, async || (8..=9).contains(&start_of(client, 0).await)).await;
    let folder = fixture.dir.path().join("topics/t-0");
    until(true, async || {
        let names = std::fs::read_dir(&folder).unwrap();
        let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        let files = names.filter(|name| name.ends_with(".log")).count();
        (3..=4).contains(&files)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn next_record_rolls_expired_segment() {
    // Segment files get the time of the host's clock, so all of them are old by this one.
    let (mut fixture, _) = looking(i64::MAX / 2).await;
    let client = &mut fixture.client;
    client.create("t", 1, &[("retention.ms", "-1")]).await;
    let folder = fixture.dir.path().join("topics/t-0");
    let segments = || {
        let names = std::fs::read_dir(&folder).unwrap();
        let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.ends_with(".log")).count()
    };
    until(true, async || {
        client.produce("t", 0, batch(&["a"])).await;
        segments() >= 3
    })
    .await;
    set(client, "t", "segment.ms", &i64::MAX.to_string()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn segment_is_rolled_without_a_periodic_check() {
    let mut fixture =
        fixture_with(|config| config.retention_check = Duration::from_secs(3_600)).await;
    let (client, dir) = (&mut fixture.client, fixture.dir.path());
    client.create("t", 1, &[("segment.ms", "1")]).await;
    let longest = i64::MAX.to_string();
    client.create("u", 1, &[("segment.ms", &longest)]).await;
    until(true, async || {
        for topic in ["t", "u"] {
            client.produce(topic, 0, batch(&["a"])).await;
        }
        segment_files(dir, "t-0").len() >= 4
    })
    .await;
    assert_eq!(segment_files(dir, "u-0").len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn fully_expired_segment_frees_its_space() {
    let (mut fixture, _) = looking(10_000).await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    let large = "x".repeat(900_000);
    for _ in 0..2 {
        client.produce("t", 0, batch_at(1000, &[&large])).await;
    }
    let request = DescribeLogDirsRequest { topics: None };
    let size = async |client: &mut Client| {
        let response = client.ask(4, &request).await;
        response.results[0].topics[0].partitions[0].partition_size
    };
    assert!(size(client).await > 1_800_000);
    set(client, "t", "retention.ms", "5000").await;
    until(true, async || size(client).await < 10_000).await;
    assert_eq!(start_of(client, 0).await, 2);
    client.produce("t", 0, batch_at(9000, &["next"])).await;
    assert_eq!(values(&client.fetch("t", 0, 2).await), ["next"]);
}

/// A day in 2030. Segment files get the time of the host's clock, and are years old by this one.
const IN_2030: i64 = 1_900_000_000_000;

#[tokio::test(flavor = "multi_thread")]
async fn timestamps_more_than_an_hour_ahead_are_rejected() {
    let (mut fixture, _) = looking(IN_2030).await;
    let client = &mut fixture.client;
    client.create("t", 1, &[]).await;
    let latest = IN_2030 + 3_600_000;
    let produced = client.produce("t", 0, batch_at(latest, &["a"])).await;
    assert_eq!(produced.error_code, ErrorCode::NONE);
    // Each timestamp is one millisecond after the previous one.
    let produced = client
        .produce("t", 0, batch_at(latest - 1, &["a", "b", "c", "d"]))
        .await;
    assert_eq!(produced.error_code, ErrorCode::INVALID_TIMESTAMP);
    let rejected = produced
        .record_errors
        .iter()
        .map(|record| record.batch_index);
    assert_eq!(rejected.collect::<Vec<_>>(), [2, 3]);
    assert_eq!(client.offset("t", 0, -1).await.1, 1, "nothing was written");
    // If the broker sets the timestamps, those of producers are ignored.
    set(client, "t", "message.timestamp.type", "LogAppendTime").await;
    let produced = client
        .produce("t", 0, batch_at(latest * 1000, &["a"]))
        .await;
    assert_eq!(
        (produced.error_code, produced.log_append_time_ms),
        (ErrorCode::NONE, IN_2030)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn future_timestamp_does_not_retain_old_records() {
    let (mut fixture, _) = looking(IN_2030).await;
    let client = &mut fixture.client;
    let unlimited = ("message.timestamp.after.max.ms", "9223372036854775807");
    let keep = ("retention.ms", "-1");
    client
        .create("t", 1, &[("segment.bytes", "1024"), unlimited, keep])
        .await;
    // The second timestamp is in microseconds.
    fill(client, 0, &[5, IN_2030 * 1000, IN_2030]).await;
    set(client, "t", "retention.ms", "1000").await;
    until(2, async || start_of(client, 0).await).await;
    assert_eq!(client.offset("t", 0, -1).await.1, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn timestamps_outside_the_limits_of_the_topic_are_rejected() {
    let (mut fixture, _) = looking(IN_2030).await;
    let client = &mut fixture.client;
    let limits = [
        ("message.timestamp.before.max.ms", "500"),
        ("message.timestamp.after.max.ms", "70"),
    ];
    client.create("t", 1, &limits).await;
    // The second record is a millisecond later than the first.
    for (first, want) in [(-501, Some(0)), (-500, None), (69, None), (70, Some(1))] {
        let produced = client
            .produce("t", 0, batch_at(IN_2030 + first, &["a", "b"]))
            .await;
        let rejected: Vec<_> = produced
            .record_errors
            .iter()
            .map(|it| it.batch_index)
            .collect();
        assert_eq!(rejected, want.as_slice(), "{first}");
        assert_eq!(
            produced.error_code,
            want.map_or(ErrorCode::NONE, |_| ErrorCode::INVALID_TIMESTAMP)
        );
    }
    let without_timestamp = client.produce("t", 0, batch_at(-1, &["a"])).await;
    assert_eq!(without_timestamp.error_code, ErrorCode::NONE);
}
