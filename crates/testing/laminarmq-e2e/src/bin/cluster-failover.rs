//! Measures the failover time: from the SIGKILL of a partition's leader to the first acknowledged write. The
//! cluster has three brokers, with replication factor 3 and acks=all, so the time covers an election, the
//! no-op entry of the new leader on two disks, and a batch on two disks.
//!
//!     LAMINARMQ_BIN=target/release/laminarmq cargo run --release -p laminarmq-e2e --bin cluster-failover -- 100

use std::process::ExitCode;
use std::time::{Duration, Instant};

use laminarmq_e2e::load;
use laminarmq_kafka::ErrorCode;
use laminarmq_testkit::cluster::TestCluster;
use laminarmq_testkit::{Client, TestDir, pause};

const TOPIC: &str = "failover";
const ALL: [usize; 3] = [0, 1, 2];
/// Timeout for a write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

#[expect(clippy::disallowed_methods, reason = "this measures time")]
fn now() -> Instant {
    Instant::now()
}

fn main() -> ExitCode {
    let kills = std::env::args().nth(1);
    let Some(Ok(kills)) = kills.map_or(Some(Ok(100)), |text| Some(text.parse::<usize>())) else {
        eprintln!("usage: cluster-failover [KILLS]");
        return ExitCode::from(2);
    };
    let dir = TestDir::new("cluster-failover");
    let mut cluster = TestCluster::start(&dir);
    let mut client = Client::connect(cluster.brokers[0].addr()).expect("connected");
    client.create_topic(TOPIC, 1, &[]);
    drop(client);
    let mut number = 0;
    let mut times = Vec::with_capacity(kills);
    for kill in 0..kills {
        let leader = cluster.leaders(0, TOPIC, &ALL)[0];
        write(&cluster, &ALL, &mut number);
        cluster.brokers[leader].kill9();
        let began = now();
        let others: Vec<_> = ALL.into_iter().filter(|place| *place != leader).collect();
        write(&cluster, &others, &mut number);
        let took = began.elapsed();
        println!(
            "{kill:4}  node {}  {:6.0} ms",
            leader + 1,
            took.as_secs_f64() * 1e3
        );
        times.push(took);
        cluster.restart(&[leader]);
    }
    times.sort_unstable();
    let at = |share: f64| {
        #[expect(
            clippy::cast_sign_loss,
            clippy::cast_possible_truncation,
            clippy::cast_precision_loss,
            reason = "an index in a short list"
        )]
        let place = ((times.len() as f64 * share).ceil() as usize).clamp(1, times.len()) - 1;
        times[place].as_secs_f64() * 1e3
    };
    println!(
        "{kills} kills: p50 {:.0} ms, p90 {:.0} ms, p99 {:.0} ms, most {:.0} ms",
        at(0.5),
        at(0.9),
        at(0.99),
        at(1.0)
    );
    ExitCode::SUCCESS
}

/// Writes one batch: tries one node after the other until the leader acknowledges it.
fn write(cluster: &TestCluster, among: &[usize], number: &mut u64) {
    let began = now();
    loop {
        for place in among {
            if try_write(cluster, *place, *number) {
                *number += 1;
                return;
            }
        }
        assert!(began.elapsed() < WRITE_TIMEOUT, "no node accepts a write");
        pause(Duration::from_millis(10));
    }
}

fn try_write(cluster: &TestCluster, place: usize, number: u64) -> bool {
    let Ok(mut client) = Client::connect(cluster.brokers[place].addr()) else {
        return false;
    };
    if client
        .send_batch(TOPIC, 0, -1, load::batch(0, number))
        .is_err()
    {
        return false;
    }
    match client.receive_ack() {
        Ok(Some((_, ack))) => ack.error_code == ErrorCode::NONE,
        _ => false,
    }
}
