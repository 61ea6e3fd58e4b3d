//! Wall clocks that jump or differ: no record expires by a time that is not certain, and no current timestamp is rejected.

use crate::common::*;
use laminarmq_broker::{
    Broker, BrokerConfig, Clock, ClusterConfig, Entropy, Env, FlushMode, HostPort, Member, NodeId,
    Running,
};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::create_topics::CreatableReplicaAssignment;
use laminarmq_testkit::free_addresses;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

const HOUR: i64 = 3_600_000;
const DAY: i64 = 24 * HOUR;
/// A day in 2030.
const NOW: i64 = 1_900_000_000_000;

/// The clocks of a host, set by the test.
struct Machine {
    since_boot_ms: AtomicI64,
    /// The wall clock minus the time since boot.
    offset_ms: AtomicI64,
    random: AtomicU64,
}

impl Clock for Machine {
    fn now_ms(&self) -> i64 {
        self.since_boot_ms.load(Ordering::Relaxed) + self.offset_ms.load(Ordering::Relaxed)
    }

    fn monotonic(&self) -> Duration {
        let ms = self.since_boot_ms.load(Ordering::Relaxed);
        Duration::from_millis(ms.unsigned_abs())
    }

    fn boot_id(&self) -> Option<String> {
        Some("one".to_owned())
    }
}

impl Entropy for Machine {
    fn next_u64(&self) -> u64 {
        self.random.fetch_add(1, Ordering::Relaxed)
    }
}

impl Machine {
    fn new(wall_ms: i64) -> Arc<Self> {
        Arc::new(Self {
            since_boot_ms: AtomicI64::new(HOUR),
            offset_ms: AtomicI64::new(wall_ms - HOUR),
            random: AtomicU64::new(1),
        })
    }

    /// Moves the wall clock, but not the monotonic one.
    fn jump(&self, ms: i64) {
        self.offset_ms.fetch_add(ms, Ordering::Relaxed);
    }

    fn pass(&self, ms: i64) {
        self.since_boot_ms.fetch_add(ms, Ordering::Relaxed);
    }

    /// Starts a broker that checks for expired records continuously.
    async fn start(self: &Arc<Self>, dir: &Path) -> (Running, Client) {
        self.start_with(config(dir)).await
    }

    async fn start_with(self: &Arc<Self>, mut config: BrokerConfig) -> (Running, Client) {
        config.default_flush = FlushMode::Os;
        config.default_retention = BrokerConfig::default().default_retention;
        config.retention_check = Duration::from_millis(2);
        let env = Env::new(Arc::clone(self) as _, Arc::clone(self) as _);
        let broker = in_time("the start", Broker::start_with(config, env)).await;
        let broker = broker.unwrap();
        let client = Client::connect(broker.kafka_addr()).await;
        (broker, client)
    }
}

async fn until_start(client: &mut Client, topic: &str, start: i64) {
    let asking = async {
        while client.offset(topic, 0, -2).await.1 != start {
            pause().await;
        }
    };
    in_time("the expiry", asking).await;
}

/// Waits until a retention check has run that started after this call. The check reaches the records of topic `u` after
/// those of `t`, and they are older than a second at `now_ms`. The check that deletes the first one may have started
/// before the call, so there is a second one.
async fn looked(client: &mut Client, now_ms: i64) {
    for _ in 0..2 {
        let record = batch_at(now_ms - 2000, &["old"]);
        let produced = client.produce("u", 0, record).await;
        assert_eq!(produced.error_code, ErrorCode::NONE);
        until_start(client, "u", produced.base_offset + 1).await;
    }
}

/// Creates topic `t` with a current record, retained for seven days.
async fn fill(client: &mut Client) {
    client.create("t", 1, &[]).await;
    client.create("u", 1, &[("retention.ms", "1000")]).await;
    let produced = client.produce("t", 0, batch_at(NOW, &["a"])).await;
    assert_eq!(produced.error_code, ErrorCode::NONE);
}

/// Whether a record with this timestamp is accepted.
async fn accepts(client: &mut Client, time_ms: i64) -> bool {
    let produced = client.produce("v", 0, batch_at(time_ms, &["a"])).await;
    produced.error_code != ErrorCode::INVALID_TIMESTAMP
}

#[tokio::test(flavor = "multi_thread")]
async fn forward_clock_jump_expires_no_records() {
    let machine = Machine::new(NOW);
    let dir = tempfile::tempdir().unwrap();
    let (broker, mut client) = machine.start(dir.path()).await;
    let client = &mut client;
    fill(client).await;
    client.create("v", 1, &[]).await;
    assert!(!accepts(client, NOW + 9 * DAY).await);
    machine.jump(9 * DAY);
    assert!(accepts(client, NOW + 9 * DAY).await);
    looked(client, NOW).await;
    assert_eq!(client.offset("t", 0, -2).await.1, 0);
    // The clock runs steadily for a day, so it is trusted.
    machine.pass(DAY);
    until_start(client, "t", 1).await;
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backward_clock_jump_rejects_no_current_timestamps() {
    let machine = Machine::new(NOW);
    let dir = tempfile::tempdir().unwrap();
    let (broker, mut client) = machine.start(dir.path()).await;
    client.create("v", 1, &[]).await;
    machine.jump(-9 * DAY);
    assert!(accepts(&mut client, NOW).await);
    assert!(!accepts(&mut client, NOW + 2 * HOUR).await);
    machine.pass(DAY);
    assert!(!accepts(&mut client, NOW).await);
    stop(broker).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clock_jump_during_downtime_is_detected_at_start() {
    let machine = Machine::new(NOW);
    let dir = tempfile::tempdir().unwrap();
    let (broker, mut client) = machine.start(dir.path()).await;
    fill(&mut client).await;
    stop(broker).await;
    machine.jump(9 * DAY);
    machine.pass(HOUR);
    let (broker, mut client) = machine.start(dir.path()).await;
    looked(&mut client, NOW + HOUR).await;
    assert_eq!(client.offset("t", 0, -2).await.1, 0);
    stop(broker).await;
    // Without the persisted time, the clock is trusted.
    std::fs::remove_file(dir.path().join("clock.json")).unwrap();
    let (broker, mut client) = machine.start(dir.path()).await;
    until_start(&mut client, "t", 1).await;
    stop(broker).await;
}

/// Starts a cluster with one node per machine. Returns the nodes, each with a client.
async fn cluster(machines: &[Arc<Machine>], dirs: &[tempfile::TempDir]) -> Vec<(Running, Client)> {
    let free = free_addresses(machines.len()).into_iter();
    let peers: Vec<HostPort> = free.map(|it| it.to_string().parse().unwrap()).collect();
    let members = (1..).zip(&peers).map(|(node, peer)| Member {
        node: NodeId::new(node).unwrap(),
        peer: peer.clone(),
    });
    let members: Vec<_> = members.collect();
    let starting = (machines.iter().zip(dirs).zip(&members)).map(|((machine, dir), me)| {
        let mut config = config(dir.path());
        config.cluster = Some(ClusterConfig {
            node: me.node,
            members: members.clone(),
            listen: None,
            default_replication: 1,
            cluster_id: Some(format!("clocks-{}", peers[0].port)),
        });
        let machine = Arc::clone(machine);
        tokio::spawn(async move { machine.start_with(config).await })
    });
    let starting: Vec<_> = starting.collect();
    let mut started = Vec::new();
    for node in starting {
        started.push(node.await.unwrap());
    }
    started
}

/// Creates a topic on the first node, and stores a record with this timestamp.
async fn store_on_first_node(
    client: &mut Client,
    topic: &str,
    configs: &[(&str, &str)],
    time_ms: i64,
) {
    let mut request = create_request(topic, -1, configs);
    request.topics[0].assignments = vec![CreatableReplicaAssignment {
        partition_index: 0,
        broker_ids: vec![1],
    }];
    let created = client.ask(7, &request).await;
    assert_eq!(created.topics[0].error_code, ErrorCode::NONE);
    let producing = async {
        while client
            .produce(topic, 0, batch_at(time_ms, &["a"]))
            .await
            .error_code
            != ErrorCode::NONE
        {
            pause().await;
        }
    };
    in_time("an accepted record", producing).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clock_that_is_wrong_from_the_start_expires_nothing_early_and_rejects_nothing_current() {
    for (error_ms, size) in [(9 * DAY, 3), (9 * DAY, 2), (-9 * DAY, 3)] {
        let machines = [NOW + error_ms, NOW, NOW].map(Machine::new);
        let dirs = Vec::from_iter((0..size).map(|_| tempfile::tempdir().unwrap()));
        let mut nodes = cluster(&machines[..size], &dirs).await;
        let client = &mut nodes[0].1;
        store_on_first_node(client, "t", &[], NOW).await;
        let earliest_ms = NOW.min(NOW + error_ms);
        store_on_first_node(client, "u", &[("retention.ms", "1000")], earliest_ms - 2000).await;
        looked(client, earliest_ms).await;
        assert_eq!(client.offset("t", 0, -2).await.1, 0);
        stop_all(nodes).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn clock_jump_is_confirmed_by_other_nodes() {
    // The clock of the first node is wrong, and is then corrected.
    let machines = [NOW, NOW + 9 * DAY, NOW + 9 * DAY].map(Machine::new);
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let mut nodes = cluster(&machines, &dirs).await;
    let client = &mut nodes[0].1;
    store_on_first_node(client, "t", &[], NOW).await;
    assert_eq!(client.offset("t", 0, -2).await.1, 0);
    machines[0].jump(9 * DAY);
    until_start(client, "t", 1).await;
    stop_all(nodes).await;
}

async fn stop_all(nodes: Vec<(Running, Client)>) {
    let stopping: Vec<_> = (nodes.into_iter())
        .map(|(broker, _)| tokio::spawn(stop(broker)))
        .collect();
    for stopping in stopping {
        stopping.await.unwrap();
    }
}
