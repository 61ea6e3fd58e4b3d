//! Data directories of the first released version, `node` and `cluster` in `tests/fixtures/data-v1.tar.gz`:
//! every later version opens them and serves all of their data. They are frozen. A change that makes this
//! test fail breaks directories that users have: change the code, never the files.
//!
//! `node` was shut down cleanly. Of the three nodes of `cluster`, node 2 was killed, then ten more records were
//! written, then the others were shut down. Contents of each, written by kcat and the command line:
//!
//! | topic | partitions | records | what else |
//! |---|---|---|---|
//! | `orders` | 3 | 300 in each; 310 in partition 0 of `cluster` | small segments |
//! | `trimmed` | 1 | 300, deleted before offset 155, which lies inside a batch | |
//! | `settings` | 2 | 1 in partition 1 | [`SETTINGS`] |
//! | `again` | 1 | 1 | created again after it was deleted |
//! | `gone` | | | deleted |
//! | `single` | 3 | 50 in each | one replica, only in `cluster` |
//!
//! Groups: `billing` has read 450 records of `orders`; [`COMMITTED`] lists the offsets of the others.

use std::collections::BTreeMap;

use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::messages::OffsetFetchRequest;
use laminarmq_testkit::{
    BrokerProcess, Client, Deadline, TestDir, cluster::TestCluster, laminarmq, run, unpack_data_v1,
};
use serde_json::Value;

const COMMAND_SECONDS: u64 = 60;

/// Settings of the topic `settings`, all set by its creator but the second, which was altered.
const SETTINGS: [(&str, &str); 7] = [
    ("retention.ms", "315360000000000"),
    ("retention.bytes", "2147483648"),
    ("segment.bytes", "65536"),
    ("segment.ms", "600000"),
    ("max.message.bytes", "2097152"),
    ("flush", "os"),
    ("message.timestamp.type", "LogAppendTime"),
];

/// Group, topic, partition, offset, metadata (their client appended the NUL).
const COMMITTED: [(&str, &str, i32, i64, &str); 4] = [
    ("reports", "orders", 0, 7, "seven\0"),
    ("reports", "orders", 1, 8, ""),
    ("reports", "trimmed", 0, 160, "\0"),
    ("settings", "settings", 1, 1, "ü\0"),
];

/// Runs a command against these brokers; it must succeed.
fn command(brokers: &str, arguments: &[&str]) -> String {
    let mut command = laminarmq();
    command.args(arguments).args(["--brokers", brokers]);
    let finished = run(&mut command, Deadline::seconds(COMMAND_SECONDS));
    finished.success().text().to_owned()
}

fn json(brokers: &str, arguments: &[&str]) -> Value {
    let arguments = [arguments, &["--json"]].concat();
    serde_json::from_str(&command(brokers, &arguments)).expect("JSON")
}

/// All records of a topic as "partition/offset key value", and nothing else.
fn has_records(brokers: &str, topic: &str, ranges: &[(u32, std::ops::Range<u64>)]) {
    let format = "%p/%o %k %s\\n";
    let text = command(
        brokers,
        &["consume", topic, "-o", "start", "-e", "-f", format],
    );
    let mut found: Vec<_> = text.lines().map(str::to_owned).collect();
    let record = |partition: &u32, n: u64| format!("{partition}/{n} k{n} {topic}-{partition}-{n}");
    let mut expected: Vec<_> = ranges
        .iter()
        .flat_map(|(partition, range)| range.clone().map(move |n| record(partition, n)))
        .collect();
    found.sort();
    expected.sort();
    assert_eq!(found, expected, "{topic}");
}

fn has_settings(brokers: &str) {
    let described = json(brokers, &["topic", "describe", "settings"]);
    let settings = described["settings"].as_array().expect("settings");
    let values: BTreeMap<_, _> = settings
        .iter()
        .map(|it| {
            (
                it["name"].as_str(),
                (it["value"].as_str(), it["source"].as_str()),
            )
        })
        .collect();
    for (name, value) in SETTINGS {
        assert_eq!(values[&Some(name)], (Some(value), Some("topic")), "{name}");
    }
    // Existing topics have no default retention.
    let described = json(brokers, &["topic", "describe", "orders"]);
    let settings = described["settings"].as_array().expect("settings");
    let retention = settings.iter().find(|it| it["name"] == "retention.ms");
    assert_eq!(retention.expect("listed")["value"], "-1");
}

fn has_groups(brokers: &str) {
    let billing = json(brokers, &["group", "describe", "billing"]);
    let partitions = billing["partitions"].as_array().expect("partitions");
    let committed = partitions.iter().map(|it| it["committed_offset"].as_u64());
    assert_eq!(committed.map(Option::unwrap_or_default).sum::<u64>(), 450);

    for (group, topic, partition, offset, metadata) in COMMITTED {
        let described = json(brokers, &["group", "describe", group]);
        let coordinator = &described["coordinator"];
        let host = coordinator["host"].as_str().expect("a host");
        let port = &coordinator["port"];
        let addr = format!("{host}:{port}").parse().expect("an address");
        let request = OffsetFetchRequest {
            group_id: group.to_owned(),
            topics: None,
            ..OffsetFetchRequest::default()
        };
        let mut client = Client::connect(addr).expect("the coordinator accepts connections");
        let response = client.call(7, &request).expect("a response");
        assert_eq!(response.error_code, ErrorCode::NONE, "{group}");
        let found = response
            .topics
            .iter()
            .filter(|it| it.name == topic)
            .flat_map(|it| &it.partitions)
            .find(|it| it.partition_index == partition)
            .unwrap_or_else(|| panic!("no offset of {group} for {topic}-{partition}"));
        let found = (found.committed_offset, found.metadata.as_deref());
        assert_eq!(
            found,
            (offset, Some(metadata)),
            "{group} {topic}-{partition}"
        );
    }
}

/// The data of both directories. `more`: the number of records in `orders-0` after the first 300.
fn serves_everything(brokers: &str, more: u64) {
    has_records(
        brokers,
        "orders",
        &[(0, 0..300 + more), (1, 0..300), (2, 0..300)],
    );
    has_records(brokers, "trimmed", &[(0, 155..300)]);
    has_records(brokers, "settings", &[(1, 0..1)]);
    has_records(brokers, "again", &[(0, 0..1)]);
    let topics = json(brokers, &["topic", "list"]);
    assert!(!topics.to_string().contains("\"gone\""), "{topics}");
    has_settings(brokers);
    has_groups(brokers);
}

#[test]
fn directory_of_one_node_opens_and_survives_a_kill() {
    let dir = TestDir::new("released-node");
    let data = dir.join("data");
    unpack_data_v1("node", &data);
    let mut broker = BrokerProcess::start(&data);
    serves_everything(&broker.addr().to_string(), 0);
    broker.kill9();
    broker.restart();
    serves_everything(&broker.addr().to_string(), 0);
}

#[test]
fn directories_of_three_nodes_open() {
    let dir = TestDir::new("released-cluster");
    unpack_data_v1("cluster", dir.path());
    let cluster = TestCluster::start_with(&dir, &["--cluster-id", "fixture"]);
    let _ = cluster.leaders(0, "single", &[0, 1, 2]);
    let brokers = cluster.bootstrap();
    serves_everything(&brokers, 10);
    has_records(&brokers, "single", &[(0, 0..50), (1, 0..50), (2, 0..50)]);
}
