//! Resource limits: 256 MiB of memory, 256 file descriptors and a disk of 200 MB that fills up. The broker
//! serves 50 active clients and many idle ones, rejects records while the disk is full, and loses none.
//!
//! `ulimit -n` limits the file descriptors. The memory is measured, but not limited: a cgroup would kill the
//! broker without an error message, and not every host lets a test create one.

#![cfg(target_os = "linux")]

use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use laminarmq_e2e::{is_long, load};
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord};
use laminarmq_kafka::messages::fetch::{FetchPartition, FetchTopic};
use laminarmq_kafka::messages::{ApiVersionsRequest, FetchRequest};
use laminarmq_testkit::{
    BrokerBuilder, BrokerProcess, Client, Deadline, SmallDisk, Stopwatch, eventually, pause,
};

const MEMORY: u64 = 256 << 20;
const DESCRIPTORS: usize = 256;
const SCRIPT: &str = "ulimit -n 256; exec \"$0\" \"$@\"";

/// Each writer has its own partition.
const WRITERS: i32 = 25;
/// Each reader fetches all partitions at once, with the size limits that common clients use.
const READERS: usize = 25;
const READ_BYTES: i32 = 50 << 20;
/// Leaked connections: together with the others more than the file descriptors.
const IDLE: usize = 230;

const BATCHES: u64 = 24;
const BATCH_BYTES: usize = 128 << 10;

const DISK_BYTES: u64 = 200_000_000;
/// Space that other programs use at first: the batches do not fit into the rest.
const OTHER_BYTES: usize = 150_000_000;

const LONG_SECONDS: u64 = 600;

#[test]
fn fifty_clients_are_served_within_small_limits() {
    let disk = SmallDisk::mount("small-limits", DISK_BYTES);
    let other = disk.path().join("other");
    let broker = BrokerBuilder::new(&disk.path().join("data"))
        .wrapper(&["sh", "-c", SCRIPT])
        .args(&["--memory", "256MiB"])
        .start();
    let watch = Stopwatch::start();
    let mut rounds = 0;
    while rounds == 0 || (is_long() && watch.elapsed().as_secs() < LONG_SECONDS) {
        let topic = format!("round-{rounds}");
        round(&broker, &topic, &other);
        rounds += 1;
    }
    println!(
        "{rounds} rounds, at most {} MiB resident",
        peak_bytes(&broker) >> 20
    );
}

fn round(broker: &BrokerProcess, topic: &str, other: &Path) {
    let addr = broker.addr();
    // The files of the previous round may not be deleted yet.
    eventually("free space for other files", Deadline::seconds(60), || {
        std::fs::write(other, vec![0; OTHER_BYTES]).ok()
    });
    let mut client = connect(addr);
    client.create_topic(topic, WRITERS, &[("segment.bytes", "1048576")]);
    let idle: Vec<_> = (0..IDLE).map(|_| TcpStream::connect(addr)).collect();
    let writing = AtomicUsize::new(usize::try_from(WRITERS).expect("a small number"));
    let is_full = AtomicBool::new(false);
    thread::scope(|scope| {
        for partition in 0..WRITERS {
            let (writing, is_full) = (&writing, &is_full);
            scope.spawn(move || {
                let _done = Done(writing);
                write(addr, topic, partition, is_full);
            });
        }
        for _ in 0..READERS {
            scope.spawn(|| read_while(addr, topic, || writing.load(Ordering::Relaxed) > 0));
        }
        eventually("the disk is full", Deadline::seconds(120), || {
            is_full.load(Ordering::Relaxed).then_some(())
        });
        std::fs::remove_file(other).expect("the file exists");
    });
    drop(idle);
    let open = std::fs::read_dir(format!("/proc/{}/fd", broker.pid())).expect("the broker runs");
    assert!(open.count() <= DESCRIPTORS);
    let peak = peak_bytes(broker);
    assert!(peak <= MEMORY, "{} MiB were resident", peak >> 20);

    let mut client = connect(addr);
    for partition in 0..WRITERS {
        let stored = client.read_from(topic, partition, 0);
        let records = stored.iter().flat_map(|batch| &batch.records);
        let mut numbers: Vec<_> = records
            .map(|record| {
                let number = record.key.as_deref().and_then(load::number);
                let number = number.expect("a record of this test");
                assert!(record.value.as_deref() == Some(&value(partition, number)[..]));
                number
            })
            .collect();
        // A batch can be stored although the response was an error.
        numbers.dedup();
        assert_eq!(numbers, (0..BATCHES).collect::<Vec<_>>(), "{partition}");
    }
    assert_eq!(
        client.delete_topic(topic).expect("a response"),
        ErrorCode::NONE
    );
}

/// Connects again, as real clients do, if the broker closes a new connection because too many wait at its limit.
fn connect(addr: SocketAddr) -> Client {
    eventually("a place for a connection", Deadline::seconds(60), || {
        let mut client = Client::connect(addr).expect("the broker accepts connections");
        let answer = client.call(0, &ApiVersionsRequest::default());
        answer.ok().map(|_| client)
    })
}

fn value(partition: i32, number: u64) -> Vec<u8> {
    let mut value = load::value(partition, number);
    value.resize(BATCH_BYTES, partition.to_be_bytes()[3]);
    value
}

fn batch(partition: i32, number: u64) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    let record = NewRecord {
        timestamp: 0,
        key: Some(&load::key(number)),
        value: Some(&value(partition, number)),
        ..NewRecord::default()
    };
    builder.push(&record).expect("the record fits");
    builder.build()
}

/// Decrements the number of running writers when dropped, also during a panic: the readers stop after the
/// last writer.
struct Done<'a>(&'a AtomicUsize);

impl Drop for Done<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Writes all batches in order, and retries each one until it is acknowledged.
fn write(addr: SocketAddr, topic: &str, partition: i32, is_full: &AtomicBool) {
    let mut client = connect(addr);
    let mut number = 0;
    while number < BATCHES {
        let sent = client.send_batch(topic, partition, -1, batch(partition, number));
        sent.expect("the batch is sent");
        let ack = client.receive_ack().expect("a Produce response");
        let (_, ack) = ack.expect("an open connection");
        if ack.error_code == ErrorCode::NONE {
            number += 1;
        } else {
            assert!(ack.error_code.retriable(), "{:?}", ack.error_message);
            is_full.store(true, Ordering::Relaxed);
            pause(Duration::from_millis(20));
        }
    }
}

/// Reads all partitions from the start repeatedly.
fn read_while(addr: SocketAddr, topic: &str, is_writing: impl Fn() -> bool) {
    let mut client = connect(addr);
    let partition = |partition| FetchPartition {
        partition,
        partition_max_bytes: READ_BYTES,
        ..FetchPartition::default()
    };
    let request = FetchRequest {
        max_bytes: READ_BYTES,
        topics: vec![FetchTopic {
            topic: topic.to_owned(),
            partitions: (0..WRITERS).map(partition).collect(),
            ..FetchTopic::default()
        }],
        ..FetchRequest::default()
    };
    while is_writing() {
        client.call(12, &request).expect("a Fetch response");
    }
}

/// The peak resident memory of the broker.
fn peak_bytes(broker: &BrokerProcess) -> u64 {
    let path = format!("/proc/{}/status", broker.pid());
    let status = std::fs::read_to_string(path).expect("the broker runs");
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let peak = peak.and_then(|peak| peak.trim().strip_suffix("kB")?.trim().parse().ok());
    peak.map(|kibibytes: u64| kibibytes << 10)
        .expect("Linux reports VmHWM")
}
