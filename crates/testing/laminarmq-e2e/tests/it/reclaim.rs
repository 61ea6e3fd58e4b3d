//! The remedies of the manual free a full disk, also if all records of a partition are in one segment.

use std::time::{SystemTime, UNIX_EPOCH};

use laminarmq_e2e::chaos::Disk;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord};
use laminarmq_kafka::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use laminarmq_testkit::{BrokerProcess, Client, Deadline, SmallDisk, eventually};

use crate::journal::ask;

const DISK_BYTES: u64 = 128 << 20;
const VALUE_BYTES: usize = 40_000;
const PARTITIONS: i32 = 4;
/// Those of one partition.
const RECORDS: usize = 70;

/// Writes a record with this timestamp, and returns whether it is accepted.
fn write(client: &mut Client, partition: i32, timestamp: i64) -> bool {
    let mut batch = BatchBuilder::new(Compression::None);
    let record = NewRecord {
        value: Some(&vec![7; VALUE_BYTES]),
        timestamp,
        ..NewRecord::default()
    };
    batch.push(&record).expect("one record fits");
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: 10_000,
        topic_data: vec![TopicProduceData {
            name: "t".to_owned(),
            partition_data: vec![PartitionProduceData {
                index: partition,
                records: Some(batch.build()),
            }],
            ..TopicProduceData::default()
        }],
        ..ProduceRequest::default()
    };
    let response = client.call(9, &request).expect("a response");
    response.responses[0].partition_responses[0].error_code == ErrorCode::NONE
}

#[expect(clippy::disallowed_methods, reason = "the broker has the real clock")]
fn now_ms() -> i64 {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("after 1970");
    now.as_millis().try_into().expect("it fits")
}

/// All but the last two records of each partition are a year old.
fn follow(remedy: &str, flush: &str) {
    let disk = SmallDisk::mount("reclaim", DISK_BYTES);
    let mut node = BrokerProcess::start(&disk.path().join("data"));
    let configs = format!("-c retention.ms=-1 -c segment.bytes=512MiB -c flush={flush}");
    ask(&node, &format!("topic create t -p {PARTITIONS} {configs}"));
    let mut client = Client::connect(node.addr()).expect("connected");
    for remaining in (0..RECORDS).rev() {
        let timestamp = now_ms() - i64::from(remaining >= 2) * 365 * 86_400_000;
        assert!((0..PARTITIONS).all(|partition| write(&mut client, partition, timestamp)));
    }
    Disk::new(disk.path()).fill();
    eventually("a full disk", Deadline::seconds(120), || {
        node.output().contains("the disk is full").then_some(())
    });
    let newest = "consume t -p 3 -o -2 -e -f %o:%S\\n";
    let before = ask(&node, newest).text().to_owned();

    ask(&node, remedy);
    eventually("free space", Deadline::seconds(120), || {
        let freed = node
            .output()
            .matches("freed the space of deleted records")
            .count();
        (freed == PARTITIONS as usize && write(&mut client, 0, now_ms())).then_some(())
    });
    node.kill9();
    node.restart();
    assert_eq!(ask(&node, newest).text(), before);
    ask(&node, "cluster health");
}

#[test]
fn trim_frees_a_full_disk() {
    follow("topic trim t --to -2", "sync");
}

#[test]
fn trim_frees_a_full_disk_of_a_topic_without_syncs() {
    follow("topic trim t --to -2", "os");
}

#[test]
fn trim_without_room_for_its_copy_warns_and_a_larger_trim_frees_the_disk() {
    let disk = SmallDisk::mount("reclaim", DISK_BYTES);
    let node = BrokerProcess::start(&disk.path().join("data"));
    ask(&node, "topic create t -p 1 -c segment.bytes=512MiB");
    let mut client = Client::connect(node.addr()).expect("connected");
    assert!((0..1200).all(|_| write(&mut client, 0, now_ms())));
    Disk::new(disk.path()).fill();
    let wait_for_line = |text: &str| {
        eventually(text, Deadline::seconds(120), || {
            node.output().contains(text).then_some(())
        });
    };
    wait_for_line("the disk is full");

    ask(&node, "topic trim t --to -900");
    wait_for_line("trim more of the partition");
    ask(&node, "topic trim t --to -2");
    wait_for_line("freed the space of deleted records");
}

#[test]
fn lower_size_frees_a_full_disk() {
    follow(
        "topic alter-config t -c retention.bytes=100000 --yes",
        "sync",
    );
}

#[test]
fn shorter_retention_frees_a_full_disk() {
    follow("topic alter-config t -c retention=3d --yes", "sync");
}
