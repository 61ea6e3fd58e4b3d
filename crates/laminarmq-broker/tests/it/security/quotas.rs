//! Quotas: Kafka's requests for them, and how clients are held to them. The broker's monotonic clock moves only when a test
//! says so, which makes throttle times exact.

use crate::common::*;
use crate::share_consumers::worker::{Worker, jobs};
use laminarmq_broker::{Broker, Clock, Entropy, Env, FlushMode, Running};
use laminarmq_kafka::messages::alter_client_quotas::{EntityData, EntryData, OpData};
use laminarmq_kafka::messages::describe_client_quotas::ComponentData;
use laminarmq_kafka::messages::{
    AlterClientQuotasRequest, DescribeClientQuotasRequest, FetchRequest, FetchResponse,
    HeartbeatRequest, MetadataRequest, ProduceRequest,
};
use laminarmq_kafka::{ErrorCode, Float64, Request, encode_request};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const PRODUCE: &str = "producer_byte_rate";
const CONSUME: &str = "consumer_byte_rate";
const REQUESTS: &str = "request_percentage";

const NONE: ErrorCode = ErrorCode::NONE;
const INVALID: ErrorCode = ErrorCode::INVALID_REQUEST;

/// The client id with quotas. That of [`Client::ask`] has none.
const SLOW: &str = "slow";

type Entity<'a> = &'a [(&'a str, Option<&'a str>)];

struct Machine {
    system: Env,
    monotonic_ms: AtomicU64,
}

impl Clock for Machine {
    fn now_ms(&self) -> i64 {
        self.system.now_ms()
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(self.monotonic_ms.load(Ordering::Relaxed))
    }

    fn since_boot(&self) -> Duration {
        self.system.since_boot()
    }
}

impl Entropy for Machine {
    fn next_u64(&self) -> u64 {
        self.system.next_u64()
    }
}

/// A broker with the topic `t`, and one quota for [`SLOW`].
struct Limited {
    broker: Running,
    free: Client,
    machine: Arc<Machine>,
    _dir: tempfile::TempDir,
}

impl Limited {
    async fn start(key: &str, value: f64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let machine = Arc::new(Machine {
            system: Env::system(),
            monotonic_ms: AtomicU64::new(0),
        });
        let mut config = config(dir.path());
        config.default_flush = FlushMode::Os;
        let env = Env::new(machine.clone(), machine.clone());
        let starting = in_time("the start", Broker::start_with(config, env));
        let broker = starting.await.unwrap();
        let mut free = Client::connect(broker.kafka_addr()).await;
        free.create("t", 2, &[]).await;
        let quota = entry(&[("client-id", Some(SLOW))], &[(key, Some(value))]);
        assert_eq!(alter(&mut free, vec![quota], false).await, [NONE]);
        Self {
            broker,
            free,
            machine,
            _dir: dir,
        }
    }

    async fn connect(&self) -> Client {
        Client::connect(self.broker.kafka_addr()).await
    }

    fn advance(&self, ms: i32) {
        let ms = ms.unsigned_abs().into();
        self.machine.monotonic_ms.fetch_add(ms, Ordering::Relaxed);
    }
}

fn entry(entity: Entity<'_>, ops: &[(&str, Option<f64>)]) -> EntryData {
    let entity = entity.iter().map(|(kind, name)| EntityData {
        entity_type: (*kind).to_owned(),
        entity_name: name.map(str::to_owned),
    });
    let ops = ops.iter().map(|(key, value)| OpData {
        key: (*key).to_owned(),
        value: Float64(value.unwrap_or(0.0)),
        remove: value.is_none(),
    });
    EntryData {
        entity: entity.collect(),
        ops: ops.collect(),
    }
}

pub(super) fn quota_of(user: &str) -> AlterClientQuotasRequest {
    AlterClientQuotasRequest {
        entries: vec![entry(&[("user", Some(user))], &[(PRODUCE, Some(1000.0))])],
        validate_only: false,
    }
}

async fn alter(
    client: &mut Client,
    entries: Vec<EntryData>,
    validate_only: bool,
) -> Vec<ErrorCode> {
    let request = AlterClientQuotasRequest {
        entries,
        validate_only,
    };
    let results = client.ask(1, &request).await.entries;
    results.iter().map(|it| it.error_code).collect()
}

/// Returns the values of the entities that match.
async fn describe(
    client: &mut Client,
    filter: &[(&str, i8, Option<&str>)],
    strict: bool,
) -> Result<Vec<f64>, ErrorCode> {
    let components = filter.iter().map(|(kind, match_type, name)| ComponentData {
        entity_type: (*kind).to_owned(),
        match_type: *match_type,
        match_name: name.map(str::to_owned),
    });
    let components = components.collect();
    let request = DescribeClientQuotasRequest { components, strict };
    let response = client.ask(1, &request).await;
    let entries = response.entries.ok_or(response.error_code)?;
    let values = entries.iter().flat_map(|it| &it.values);
    Ok(values.map(|it| it.value.0).collect())
}

fn frame<R: Request>(version: i16, request: &R) -> Vec<u8> {
    let pieces = encode_request(version, 0, Some(SLOW), request);
    pieces.unwrap().concat()
}

async fn ask<R: Request>(client: &mut Client, version: i16, request: &R) -> R::Response {
    client.write(&frame(version, request)).await;
    client.receive::<R>(version).await.1
}

fn write_of(bytes: usize, partitions: &[i32], acks: i16) -> ProduceRequest {
    let batches = partitions
        .iter()
        .map(|it| (*it, batch(&[&"x".repeat(bytes)])));
    produce_request("t", &batches.collect::<Vec<_>>(), acks)
}

fn record_count(response: &FetchResponse) -> usize {
    let partitions = response.responses.iter().flat_map(|it| &it.partitions);
    partitions.map(|it| records(it).len()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_match_as_in_kafka_after_a_restart() {
    let Fixture {
        broker,
        mut client,
        dir,
    } = fixture().await;
    let entities: [Entity<'_>; 4] = [
        &[("client-id", Some("c"))],
        &[("user", None)],
        &[("user", Some("u"))],
        &[("client-id", None), ("user", Some("u"))],
    ];
    let entries = (1..).zip(entities);
    let entries = entries.map(|(n, it)| entry(it, &[(PRODUCE, Some(f64::from(n) * 1e6))]));
    assert_eq!(
        alter(&mut client, entries.collect(), false).await,
        [NONE; 4]
    );
    stop(broker).await;
    let broker = start(dir.path()).await;
    let client = &mut Client::connect(broker.kafka_addr()).await;
    let (exact, any) = (("user", 0, Some("u")), ("user", 2, None));
    let unsupported = ErrorCode::UNSUPPORTED_VERSION;
    for (filter, strict, expected) in [
        (&[][..], false, Ok(vec![1e6, 2e6, 3e6, 4e6])),
        (&[], true, Ok(vec![])),
        (&[exact], false, Ok(vec![3e6, 4e6])),
        (&[exact], true, Ok(vec![3e6])),
        (&[any], true, Ok(vec![2e6, 3e6])),
        (&[any, ("client-id", 1, None)], true, Ok(vec![4e6])),
        (&[("ip", 2, None)], false, Ok(vec![])),
        (&[any, ("ip", 2, None)], false, Err(INVALID)),
        (&[any, exact], false, Err(INVALID)),
        (&[("user", 0, None)], false, Err(INVALID)),
        (&[("user", 3, None)], false, Err(INVALID)),
        (&[("planet", 2, None)], false, Err(unsupported)),
    ] {
        let found = describe(client, filter, strict).await;
        assert_eq!(found, expected, "{filter:?} {strict}");
    }
    let removal = entry(entities[2], &[(PRODUCE, None), ("unknown", None)]);
    assert_eq!(alter(client, vec![removal], false).await, [NONE]);
    assert_eq!(describe(client, &[exact], true).await, Ok(vec![]));
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_and_validated_changes_store_nothing() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    let (user, valid) = (("user", Some("u")), (REQUESTS, Some(0.5)));
    let long = "x".repeat(30_000);
    let entities: [Entity<'_>; 6] = [
        &[],
        &[user, user],
        &[("user", Some(""))],
        &[("user", Some(&long))],
        &[("ip", Some("192.0.2.1"))],
        &[(&long, None)],
    ];
    let mut entries = Vec::from(entities.map(|it| entry(it, &[valid])));
    for value in [0.0, -1.0, 1e-9, 1.5, 1e19, f64::NAN, f64::INFINITY] {
        entries.push(entry(&[user], &[valid, (CONSUME, Some(value))]));
    }
    entries.push(entry(&[user], &[("controller_mutation_rate", Some(1.0))]));
    entries.push(entry(&[user], &[valid, valid]));
    for entry in entries {
        let codes = alter(client, vec![entry.clone()], false).await;
        assert_eq!(codes, [INVALID], "{entry:?}");
    }
    let valid = entry(&[user], &[valid]);
    let twice = vec![valid.clone(), valid.clone()];
    assert_eq!(alter(client, twice, false).await, [INVALID; 2]);
    assert_eq!(alter(client, vec![valid], true).await, [NONE]);
    assert_eq!(describe(client, &[], false).await, Ok(vec![]));
}

#[tokio::test(flavor = "multi_thread")]
async fn produce_responses_have_the_time_of_the_debt() {
    let mut limited = Limited::start(PRODUCE, 1000.0).await;
    for (version, partitions) in [(3, &[0][..]), (9, &[0]), (9, &[0, 1])] {
        let request = write_of(5000, partitions, -1);
        let bytes = i32::try_from(frame(version, &request).len() - 4).unwrap();
        let response = ask(&mut limited.connect().await, version, &request).await;
        assert_eq!(
            response.responses[0].partition_responses[0].error_code,
            NONE
        );
        assert_eq!(response.throttle_time_ms, bytes - 1000);
        assert_eq!(limited.free.ask(9, &request).await.throttle_time_ms, 0);
        limited.advance(bytes);
    }
    let response = ask(&mut limited.connect().await, 9, &write_of(500_000, &[0], 1)).await;
    // The debt is 500 s.
    assert!((50_000..=60_000).contains(&response.throttle_time_ms));
    stop(limited.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn producer_far_beyond_its_quota_waits_unread_and_keeps_its_connection() {
    let mut limited = Limited::start(PRODUCE, 1000.0).await;
    let request = write_of(500_000, &[0], 1);
    let mut established = limited.connect().await;
    ask(&mut established, 9, &request).await;
    let mut new = limited.connect().await;
    for client in [&mut established, &mut new] {
        client.write(&frame(9, &write_of(20_000, &[0], 1))).await;
    }
    for offset in 1..20 {
        let response = limited.free.produce("t", 0, batch(&["free"])).await;
        assert_eq!(response.base_offset, offset);
    }
    let removal = entry(&[("client-id", Some(SLOW))], &[(PRODUCE, None)]);
    assert_eq!(alter(&mut limited.free, vec![removal], false).await, [NONE]);
    for client in [&mut established, &mut new] {
        let (_, response) = client.receive::<ProduceRequest>(9).await;
        assert!(response.responses[0].partition_responses[0].base_offset >= 20);
    }
    stop(limited.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn producer_gains_nothing_by_pipelining_or_reconnecting() {
    let mut limited = Limited::start(PRODUCE, 100.0).await;
    let mut pipelining = limited.connect().await;
    let unanswered = frame(9, &write_of(1900, &[0], 0));
    pipelining.write(&unanswered.repeat(3)).await;
    let appended = async { while limited.free.offset("t", 0, -1).await.1 == 0 {} };
    in_time("the first record", appended).await;

    let mut reconnected = limited.connect().await;
    let heartbeat = ask(&mut reconnected, 4, &HeartbeatRequest::default()).await;
    assert_eq!(heartbeat.throttle_time_ms, 0);
    reconnected.write(&unanswered).await;
    for offset in 1..20 {
        let response = limited.free.produce("t", 0, batch(&["free"])).await;
        assert_eq!(response.base_offset, offset);
    }
    stop(limited.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn consumer_gets_one_second_of_its_quota_or_one_batch() {
    let mut limited = Limited::start(CONSUME, 1000.0).await;
    for _ in 0..3 {
        limited.free.ask(9, &write_of(10_000, &[0], -1)).await;
    }
    let mut consumer = limited.connect().await;
    let from = |offset| FetchRequest {
        max_bytes: 50 << 20,
        min_bytes: 1 << 20,
        ..fetch_request("t", &[(0, offset)])
    };
    for offset in 0..3 {
        let response = ask(&mut consumer, 12, &from(offset)).await;
        assert_eq!(record_count(&response), 1);
        let throttle = response.throttle_time_ms;
        assert!((9000..10_100).contains(&throttle), "{throttle}");

        let reconnected = ask(&mut limited.connect().await, 4, &from(0)).await;
        assert_eq!(record_count(&reconnected), 0);
        assert_eq!(reconnected.throttle_time_ms, throttle);
        limited.advance(throttle);
    }
    assert_eq!(record_count(&limited.free.ask(12, &from(0)).await), 3);

    let pipelined = [frame(12, &from(0)), frame(12, &from(1))];
    consumer.write(&pipelined.concat()).await;
    // It ends the wait of the second fetch.
    consumer.send(4, &HeartbeatRequest::default()).await;
    for expected in [1, 0] {
        let (_, response) = consumer.receive::<FetchRequest>(12).await;
        assert_eq!(record_count(&response), expected);
    }
    stop(limited.broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn request_time_throttles_anonymous_clients_except_for_heartbeats() {
    let mut fixture = fixture().await;
    let client = &mut fixture.client;
    let quota = |value| vec![entry(&[("user", Some("ANONYMOUS"))], &[(REQUESTS, value)])];
    assert_eq!(alter(client, quota(Some(1e-6)), false).await, [NONE]);
    let metadata = MetadataRequest::default();
    let throttled = async { while client.ask(9, &metadata).await.throttle_time_ms == 0 {} };
    in_time("a throttle time", throttled).await;
    let heartbeat = client.ask(4, &HeartbeatRequest::default()).await;
    assert_eq!(heartbeat.throttle_time_ms, 0);
    assert_eq!(alter(client, quota(None), false).await, [NONE]);
    assert_eq!(client.ask(9, &metadata).await.throttle_time_ms, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn share_consumer_acquires_nothing_beyond_its_quota() {
    let mut limited = Limited::start(CONSUME, 1000.0).await;
    for _ in 0..3 {
        limited.free.ask(9, &write_of(10_000, &[0], -1)).await;
    }
    for (id, expected) in [("a", 1), ("b", 0)] {
        let mut worker = Worker::new(limited.connect().await, "t", id).await;
        let request = worker.fetch_request(10, &[]);
        let response = ask(&mut worker.client, 2, &request).await;
        assert_eq!(jobs(&response).len(), expected);
        assert!((9000..10_100).contains(&response.throttle_time_ms));
    }
    stop(limited.broker).await;
}
