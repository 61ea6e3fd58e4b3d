//! Fault injection in a cluster of three brokers under the load of an idempotent producer, one fault per
//! round.
//!
//! - Each round ends by removing its fault, and then all three brokers are running.
//! - The faults are chosen by a seed; each kind happens once before any kind happens a second time.
//! - The load continues while a majority of the nodes is connected, and each round waits until some of it is
//!   delivered: a cluster that makes no progress is a failure.
//! - A broker exits only because of an injected fault, and never panics.

pub mod check;
mod disk;
mod disks;
mod kind;
mod links;
mod network;
mod processes;

pub use disk::Disk;
pub use kind::Kind;
pub use network::{Namespace, Network};

use std::collections::BTreeMap;
use std::io::Write as _;
use std::time::Duration;

use laminarmq_kafka::ErrorCode;
use laminarmq_testkit::{Client, Deadline, eventually, pause};
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::idempotent::{IdempotentLoad, UNKNOWN_OFFSET};
use laminarmq_testkit::cluster::{NODES, TestCluster};

pub(crate) const TOPIC: &str = "survives";
pub(crate) const PARTITIONS: i32 = 3;
/// Maximum number of deliveries in a round before its fault.
const DELIVERIES_MAX: usize = 2000;
/// Minimum number of deliveries during the fault.
const DELIVERIES_DURING_FAULT: usize = 500;
/// Timeout for deliveries: much longer than an election and a few retries of the client.
const DELIVERIES_SECONDS: u64 = 120;
/// Timeout until all partitions can be read from their leaders.
const READABLE_SECONDS: u64 = 60;

/// The network and the disks of the brokers, into which faults are injected.
#[derive(Debug)]
pub struct Surroundings {
    /// The network between the nodes and the client.
    pub network: Network,
    /// The disk of each node, by index.
    pub disks: Vec<Disk>,
}

/// The brokers, their load, and the faults so far.
pub struct Chaos {
    cluster: TestCluster,
    load: IdempotentLoad,
    rng: ChaCha8Rng,
    surroundings: Option<Surroundings>,
    injected: BTreeMap<Kind, usize>,
}

impl Chaos {
    /// Creates the topic on new brokers, and a producer with these settings of librdkafka. Without
    /// `surroundings`, faults are limited to signals.
    ///
    /// # Panics
    /// If the topic cannot be created.
    #[must_use]
    pub fn new(
        cluster: TestCluster,
        seed: u64,
        settings: &[(&str, &str)],
        surroundings: Option<Surroundings>,
    ) -> Self {
        let mut client = Client::connect(cluster.brokers[0].addr()).expect("connected");
        // Small segments, so that faults happen during segment rolls.
        client.create_topic(TOPIC, PARTITIONS, &[("segment.bytes", "65536")]);
        let load = IdempotentLoad::with_settings(&cluster.bootstrap(), TOPIC, PARTITIONS, settings);
        Self {
            cluster,
            load,
            rng: ChaCha8Rng::seed_from_u64(seed),
            surroundings,
            injected: BTreeMap::new(),
        }
    }

    /// Sets the maximum number of records that wait for their delivery.
    #[must_use]
    pub fn queue_at_most(mut self, records: i32) -> Self {
        self.load = self.load.queue_at_most(records);
        self
    }

    /// The kinds of faults that can be injected.
    #[must_use]
    pub fn kinds(&self) -> &'static [Kind] {
        match self.surroundings {
            Some(_) => Kind::ALL,
            None => Kind::OF_PROCESSES,
        }
    }

    /// Runs this number of rounds, and prints the fault of each.
    ///
    /// # Panics
    /// If a broker behaves incorrectly, or a kind of fault was never injected.
    pub fn run(&mut self, rounds: usize) {
        let kinds = self.kinds();
        let mut first = kinds.to_vec();
        first.shuffle(&mut self.rng);
        for round in 0..rounds {
            let before = self.rng.random_range(1..=DELIVERIES_MAX);
            self.deliver(before);
            let any = || *kinds.choose(&mut self.rng).expect("there are kinds");
            let kind = first.get(round).copied().unwrap_or_else(any);
            // Printed before the fault, so that the output of a failure names it.
            print!("round {:3}: {kind}: ", round + 1);
            std::io::stdout()
                .flush()
                .expect("the output can be written");
            let what = self.inject(kind);
            println!("{what}; {} delivered", self.load.delivered());
            for (place, broker) in self.cluster.brokers.iter_mut().enumerate() {
                let running = broker.is_running();
                assert!(
                    running,
                    "node {} exited unexpectedly:\n{}",
                    id(place),
                    broker.output()
                );
            }
            *self.injected.entry(kind).or_default() += 1;
        }
        self.deliver(DELIVERIES_MAX);
        for kind in kinds {
            assert!(self.injected.contains_key(kind), "never injected: {kind}");
        }
    }

    /// Waits until all records are delivered, and compares them with the log of the leaders: first with all
    /// nodes, then with each node stopped once, so that the others lead.
    ///
    /// # Panics
    /// If an acknowledged record is lost, duplicated, out of order or changed.
    pub fn finish(self) {
        let Self {
            mut cluster,
            load,
            injected,
            ..
        } = self;
        let sent = load.sent();
        let delivered = load.finish();
        check_with_each_node_away(&mut cluster, sent, &delivered);
        let offsets = delivered.values().flat_map(BTreeMap::values);
        let unknown = offsets.filter(|&&offset| offset == UNKNOWN_OFFSET).count();
        for (kind, count) in &injected {
            println!("{count:4}  {kind}");
        }
        println!(
            "{sent} records in each of {PARTITIONS} partitions: each stored once, in order; \
             {unknown} acknowledged only by a later response"
        );
    }

    fn inject(&mut self, kind: Kind) -> String {
        match kind {
            Kind::LeaderKilled => self.leader_killed(),
            Kind::Killed => self.killed(),
            Kind::Frozen => self.frozen(),
            Kind::Stopped => self.stopped(),
            Kind::TwoKilled => self.two_killed(),
            Kind::OneWay => self.one_way(),
            Kind::TwoApart => self.two_apart(),
            Kind::Isolated => self.isolated(),
            Kind::Unreachable => self.unreachable(),
            Kind::AllApart => self.all_apart(),
            Kind::DiskFull => self.disk_full(),
            Kind::DiskFullForAMoment => self.disk_full_for_a_moment(),
            Kind::TwoDisksFull => self.two_disks_full(),
        }
    }

    /// Sends until this number of further records is delivered.
    fn deliver(&mut self, more: usize) {
        let goal = self.load.delivered() + more;
        eventually("deliveries", Deadline::seconds(DELIVERIES_SECONDS), || {
            for _ in 0..20 {
                self.load.send();
            }
            (self.load.delivered() >= goal).then_some(())
        });
    }

    /// Sends for a random time of up to `most`, without waiting for deliveries.
    fn let_pass(&mut self, most: Duration) {
        let milliseconds = u64::try_from(most.as_millis()).expect("a short time");
        let time = Duration::from_millis(self.rng.random_range(0..milliseconds));
        let deadline = Deadline::after(time);
        while !deadline.is_past() {
            self.load.send();
            pause(Duration::from_millis(1));
        }
    }

    fn any_place(&mut self) -> usize {
        self.rng.random_range(0..NODES)
    }

    /// A node that leads a partition. All nodes must be running.
    fn a_leader(&mut self) -> usize {
        let all: Vec<_> = (0..NODES).collect();
        let leaders = self.cluster.leaders(0, TOPIC, &all);
        *leaders.choose(&mut self.rng).expect("there are partitions")
    }

    /// A leader in half of the cases, otherwise any node.
    fn often_a_leader(&mut self) -> usize {
        if self.rng.random() {
            self.a_leader()
        } else {
            self.any_place()
        }
    }

    /// Restarts these nodes, which have exited.
    fn restart(&mut self, places: &[usize]) {
        self.cluster.restart(places);
    }
}

pub(crate) fn others(place: usize) -> Vec<usize> {
    (0..NODES).filter(|&other| other != place).collect()
}

/// The node id of an index.
fn id(place: usize) -> usize {
    place + 1
}

/// Shuts down a broker cleanly, and waits for its exit.
pub(crate) fn shut_down(cluster: &mut TestCluster, place: usize) {
    let broker = &mut cluster.brokers[place];
    broker.sigterm();
    let status = broker.wait_for_exit();
    assert!(status.success(), "{status}:\n{}", broker.output());
}

/// Compares the logs with the delivered records: with all nodes, and without each of them. Then stops the brokers.
pub(crate) fn check_with_each_node_away(
    cluster: &mut TestCluster,
    sent: u64,
    delivered: &BTreeMap<i32, BTreeMap<u64, i64>>,
) {
    let all: Vec<_> = (0..NODES).collect();
    check_leaders(cluster, &all, sent, delivered);
    for away in 0..NODES {
        shut_down(cluster, away);
        let others: Vec<_> = all.iter().copied().filter(|&at| at != away).collect();
        check_leaders(cluster, &others, sent, delivered);
        cluster.restart(&[away]);
    }
    for place in 0..NODES {
        shut_down(cluster, place);
    }
}

/// Compares the logs of the leaders with the delivered records, once each partition has a leader in `among`.
fn check_leaders(
    cluster: &TestCluster,
    among: &[usize],
    sent: u64,
    delivered: &BTreeMap<i32, BTreeMap<u64, i64>>,
) {
    for (place, partition) in (0..PARTITIONS).enumerate() {
        // A new leader does not serve reads until it knows the high watermark, and it may return the partition to the preferred one.
        let deadline = Deadline::seconds(READABLE_SECONDS);
        let (leader, batches) = eventually("the leader can be read", deadline, || {
            let leader = cluster.leaders(among[0], TOPIC, among)[place];
            let mut client = Client::connect(cluster.brokers[leader].addr()).ok()?;
            let is_readable = client.fetch(TOPIC, partition, 0).ok()?.error_code == ErrorCode::NONE;
            let batches = is_readable.then(|| client.read_while_leader(TOPIC, partition, 0))??;
            Some((leader, batches))
        });
        let stored = batches.into_iter().flat_map(|batch| batch.records);
        let stored: Vec<_> = stored.collect();
        let acknowledged = &delivered[&partition];
        assert_eq!(acknowledged.len() as u64, sent, "partition {partition}");
        if let Err(wrong) = check::same(partition, &stored, acknowledged) {
            panic!("partition {partition} on node {}: {wrong}", id(leader));
        }
    }
}
