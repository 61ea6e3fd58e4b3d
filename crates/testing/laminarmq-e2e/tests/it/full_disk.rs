//! Full disks: a node rejects new records with a retriable error. Everything else continues to work, and the
//! node accepts records again when there is free space.

use laminarmq_e2e::chaos::Disk;
use laminarmq_e2e::idempotent::{IdempotentLoad, UNKNOWN_OFFSET};
use laminarmq_e2e::load;
use laminarmq_kafka::ErrorCode;
use laminarmq_testkit::cluster::{NODES, NodeSpec, TestCluster, specs};
use laminarmq_testkit::{
    BrokerProcess, Client, Deadline, Finished, SmallDisk, TestDir, eventually, laminarmq, run,
};

const SMALL: &str = "small";
const BIG: &str = "big";
const DISK_BYTES: u64 = 16 << 20;
/// Timeout of a condition or a command.
const SECONDS: u64 = 60;

#[test]
fn a_full_disk_rejects_only_writes_until_there_is_space() {
    let disk = SmallDisk::mount("full-disk", DISK_BYTES);
    let filler = Disk::new(disk.path());
    let mut broker = BrokerProcess::start(&disk.path().join("data"));
    let mut client = Client::connect(broker.addr()).expect("connected");
    client.create_topic(SMALL, 1, &[]);
    client.create_topic(BIG, 1, &[]);
    client.produce(SMALL, 0, load::batch(0, 0));
    let servers = broker.addr().to_string();
    let small_batches = [("batch.size", "16384")];
    let load = IdempotentLoad::with_settings(&servers, BIG, 1, &small_batches);
    let mut load = load.queue_at_most(2000);
    // Another program uses most of the disk.
    let other = disk.path().join("other");
    std::fs::write(&other, vec![0; 15 << 20]).expect("enough space");
    eventually("the disk is full", Deadline::seconds(SECONDS), || {
        for _ in 0..100 {
            load.send();
        }
        is_rejected(&mut client, SMALL)
    });
    check_reads(&broker);
    consume_in_a_group(&broker);

    // The disk is completely full, also during a restart.
    filler.fill();
    check_reads(&broker);
    broker.kill9();
    filler.fill();
    broker.restart();
    check_reads(&broker);
    assert!(is_rejected(&mut connect(&broker), SMALL).is_some());

    let trimmed = command(&broker, &["topic", "trim", BIG, "--to", "end"]).success();
    assert!(trimmed.text().contains(BIG), "{}", trimmed.text());
    // The pending records are delivered when there is free space, without losses or duplicates.
    filler.free();
    std::fs::remove_file(&other).expect("an existing file");
    let sent = load.sent();
    let delivered = &load.finish()[&0];
    assert_eq!(delivered.len() as u64, sent);
    for (number, offset) in delivered {
        let is_next = u64::try_from(*offset) == Ok(*number);
        assert!(
            is_next || *offset == UNKNOWN_OFFSET,
            "record {number} is at {offset}"
        );
    }
    eventually("records are accepted", Deadline::seconds(SECONDS), || {
        is_rejected(&mut connect(&broker), SMALL)
            .is_none()
            .then_some(())
    });
    broker.sigterm();
    let status = broker.wait_for_exit();
    assert!(status.success(), "{status}: {}", broker.output());
}

#[test]
fn a_topic_can_be_deleted_on_a_full_disk() {
    let disk = SmallDisk::mount("full-disk-delete", DISK_BYTES);
    let filler = Disk::new(disk.path());
    let mut broker = BrokerProcess::start(&disk.path().join("data"));
    let mut client = connect(&broker);
    client.create_topic(SMALL, 1, &[]);
    client.create_topic(BIG, 1, &[]);
    client.produce(SMALL, 0, load::batch(0, 0));
    for number in 0..3000 {
        client.produce(BIG, 0, load::batch(0, number * 16));
    }
    filler.fill();
    broker.kill9();
    // Like a directory of a version without the reserve.
    std::fs::remove_file(disk.path().join("data/reserve")).expect("an existing file");
    filler.fill();
    broker.restart();
    check_reads(&broker);
    let mut client = connect(&broker);
    assert!(is_rejected(&mut client, SMALL).is_some());
    let deleted = client.delete_topic(BIG).expect("a response");
    assert_eq!(deleted, ErrorCode::NONE);
    eventually("records are accepted", Deadline::seconds(SECONDS), || {
        is_rejected(&mut client, SMALL).is_none().then_some(())
    });
}

#[test]
fn a_cluster_tolerates_a_full_disk_on_one_node() {
    let disk = SmallDisk::mount("full-disk-of-one", 2 * DISK_BYTES);
    let filler = Disk::new(disk.path());
    let dir = TestDir::new("full-disk-others");
    let mut specs = specs(&dir.join(""), &[]);
    specs[0] = NodeSpec {
        data_dir: disk.path().join("data"),
        ..specs[0].clone()
    };
    let mut cluster = TestCluster::start_at(&specs);
    let partitions = 3;
    connect(&cluster.brokers[0]).create_topic(BIG, partitions, &[]);
    let mut load = IdempotentLoad::with_settings(&cluster.bootstrap(), BIG, partitions, &[]);
    deliver(&mut load, 1000);
    filler.fill();
    deliver(&mut load, 10_000);
    let others: Vec<_> = (1..NODES).collect();
    let _ = cluster.leaders(1, BIG, &others);
    deliver(&mut load, 1000);
    assert!(
        cluster.brokers[0].is_running(),
        "{}",
        cluster.brokers[0].output()
    );

    // With free space the node catches up, and another one can fail.
    filler.free();
    deliver(&mut load, 1000);
    cluster.brokers[1].kill9();
    deliver(&mut load, 10_000);
    let sent = load.sent();
    for (partition, delivered) in load.finish() {
        assert_eq!(delivered.len() as u64, sent, "partition {partition}");
    }
}

fn connect(broker: &BrokerProcess) -> Client {
    Client::connect(broker.addr()).expect("connected")
}

fn deliver(load: &mut IdempotentLoad, more: usize) {
    let goal = load.delivered() + more;
    eventually("deliveries", Deadline::seconds(SECONDS), || {
        for _ in 0..20 {
            load.send();
        }
        (load.delivered() >= goal).then_some(())
    });
}

/// Whether a record is rejected with the error for a full disk.
fn is_rejected(client: &mut Client, topic: &str) -> Option<()> {
    client
        .send_batch(topic, 0, -1, load::batch(0, 0))
        .expect("sent");
    let (_, ack) = client
        .receive_ack()
        .expect("a response")
        .expect("a response");
    match ack.error_code {
        ErrorCode::NONE => None,
        error => {
            assert_eq!(error, ErrorCode::KAFKA_STORAGE_ERROR);
            assert!(error.retriable());
            Some(())
        }
    }
}

fn check_reads(broker: &BrokerProcess) {
    let mut client = connect(broker);
    let batches = client.read_from(SMALL, 0, 0);
    assert_eq!(
        batches[0].records[0].key.as_deref(),
        Some(&load::key(0)[..])
    );
}

/// Creates the topic of consumer groups on the full disk, and commits an offset.
fn consume_in_a_group(broker: &BrokerProcess) {
    let arguments = ["consume", SMALL, "-g", "readers", "-o", "start", "-n", "1"];
    let read = command(broker, &arguments).success();
    assert!(!read.stdout.is_empty());
    let shown = command(broker, &["group", "describe", "readers"]).success();
    assert!(shown.text().contains(SMALL), "{}", shown.text());
}

fn command(broker: &BrokerProcess, arguments: &[&str]) -> Finished {
    let servers = broker.addr().to_string();
    let mut command = laminarmq();
    let command = command.args(arguments).env("LAMINARMQ_BROKERS", servers);
    run(command, Deadline::seconds(SECONDS))
}
