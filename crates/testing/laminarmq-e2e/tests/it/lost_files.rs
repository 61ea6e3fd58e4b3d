//! Files that another program removes or replaces while a node runs.

use std::fs;
use std::path::Path;

use laminarmq_testkit::cluster::TestCluster;
use laminarmq_testkit::{
    BrokerBuilder, BrokerProcess, Deadline, TestDir, eventually, free_port_block,
};

use crate::journal::{Records, ask, create, read, send, write};

const TOPIC: &str = "t";
const PARTITION: &str = "topics/t-0";
const STORE: &str = "topics/t-0/00000000000000000001.log";
const STARTED_AGAIN: &str = "starting the broker again";

type Harm = fn(&Path);

fn remove(path: &Path) {
    if path.is_dir() {
        fs::remove_dir_all(path).expect("it exists");
    } else {
        fs::remove_file(path).expect("it exists");
    }
}

/// Puts a copy in the place of the file, as an editor or `rsync` does.
fn replace(path: &Path) {
    let copy = path.with_extension("copy");
    fs::copy(path, &copy).expect("it exists");
    fs::rename(copy, path).expect("it exists");
}

/// Waits until the node serves again after it has noticed a loss.
fn until_started_again(node: &BrokerProcess, times: usize) {
    eventually("the next start", Deadline::seconds(120), || {
        (node.output().matches(STARTED_AGAIN).count() == times).then_some(())
    });
    ask(node, "cluster health");
}

#[test]
fn single_node_keeps_all_acknowledged_records_of_files_that_were_still_open() {
    let dir = TestDir::new("lost-files");
    // The port must be the same after each start.
    let address = ([127, 0, 0, 1], free_port_block(1)).into();
    let node = BrokerBuilder::new(&dir.join("data"))
        .listen(address)
        .start();
    create(&node, TOPIC);
    let mut written = Records::new();
    let rows: [(&str, Harm); 6] = [
        (PARTITION, remove),
        (STORE, remove),
        (STORE, replace),
        ("journal-0", remove),
        ("journal-1", replace),
        ("raft-state", remove),
    ];
    for (number, (name, harm)) in rows.into_iter().enumerate() {
        let nodes = std::slice::from_ref(&node);
        written.extend(write(nodes, TOPIC, &format!("before-{number}")));
        harm(&node.data_dir().join(name));
        written.extend(send(node.addr(), TOPIC, &format!("after-{number}"), -1, -1));
        until_started_again(&node, number + 1);
        assert!(
            read(&node, TOPIC).is_superset(&written),
            "row {number}: {}",
            node.output()
        );
    }
}

#[test]
fn node_whose_data_directory_is_removed_stops_and_creates_no_new_one() {
    let dir = TestDir::new("lost-directory");
    let mut node = BrokerProcess::start(&dir.join("data"));
    create(&node, TOPIC);
    fs::rename(node.data_dir(), dir.join("moved")).unwrap();
    assert_eq!(node.wait_for_exit().code(), Some(1));
    let output = node.output();
    assert!(
        output.contains("is no longer the data directory"),
        "{output}"
    );
    assert!(
        !output.contains("records are kept") && !node.data_dir().exists(),
        "{output}"
    );
}

#[test]
fn partition_that_is_moved_away_is_copied_from_the_other_replicas() {
    let dir = TestDir::new("lost-files-cluster");
    let mut cluster = TestCluster::start(&dir);
    create(&cluster.brokers[0], TOPIC);
    let written = write(&cluster.brokers, TOPIC, "first");
    let partition = cluster.brokers[0].data_dir().join(PARTITION);
    ask(&cluster.brokers[0], "cluster health");
    fs::rename(partition, dir.join("moved")).unwrap();
    until_started_again(&cluster.brokers[0], 1);
    cluster.brokers[1].kill9();
    assert_eq!(read(&cluster.brokers[0], TOPIC), written);
}
