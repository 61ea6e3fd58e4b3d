//! Partitions with one replica that have lost files while their node was stopped, and `cluster discard-lost`.

use std::fs;
use std::path::{Path, PathBuf};

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::said;
use serde_json::{Value, json};

const GROUP: [&str; 7] = ["consume", "t", "-g", "billing", "-o", "start", "-e"];

fn partition(directory: &Path) -> PathBuf {
    directory.join("data/topics/t-0")
}

/// A stopped node whose topic `t` has four records in two segments. A group has read them.
fn stopped_node() -> tempfile::TempDir {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start(dir.path());
    broker.ok(&["topic", "create", "t", "-c", "segment.bytes=1048576"]);
    for _ in 0..4 {
        broker.produce(&["t"], "x".repeat(400_000).as_bytes());
    }
    assert_eq!(broker.ok(&GROUP).lines().count(), 4);
    broker.stop();
    dir
}

fn files_of(directory: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(directory).expect("readable");
    let mut files: Vec<_> = files.map(|file| file.expect("an entry").path()).collect();
    files.sort();
    files
}

fn offsets(broker: &Broker) -> Vec<u64> {
    let text = broker.ok(&["consume", "t", "-o", "start", "-e", "-f", "%o\n"]);
    let parse = |line: &str| line.parse().expect("an offset");
    text.lines().map(parse).collect()
}

fn assert_lost(broker: &Broker, loss: &str) {
    let health = said(&mut broker.command(&["cluster", "health"]));
    assert_eq!(health.code, Some(1), "{health:?}");
    assert!(health.stdout.contains("cluster discard-lost"), "{health:?}");
    assert!(!health.stdout.contains("previous data"), "{health:?}");
    let asked = said(&mut broker.command(&["cluster", "discard-lost", "--json"]));
    assert!(asked.stderr.contains("--yes"), "{asked:?}");
    let lost = json!({ "node": 1, "topic": "t", "partitions": [0], "loss": loss });
    assert_eq!(
        serde_json::from_str::<Value>(&asked.stdout).expect("JSON"),
        json!({ "discarded": false, "lost": [lost] })
    );
}

/// Returns the number of old records that are left.
fn discard_after(loss: &str, remove: impl FnOnce(&Path)) -> usize {
    let dir = stopped_node();
    remove(&partition(dir.path()));
    // The first start has changed the files.
    Broker::start(dir.path()).stop();
    let broker = Broker::start(dir.path());
    assert_lost(&broker, loss);
    broker.produce(&["other"], b"is not affected\n");

    broker.ok(&["cluster", "discard-lost", "--yes"]);
    broker.ok(&["cluster", "health"]);
    broker.produce(&["t"], b"new\n");
    assert_eq!(broker.ok(&GROUP), "new\n");
    let before = offsets(&broker);
    assert!(before.last() > Some(&3), "{before:?}");
    broker.stop();

    let broker = Broker::start(dir.path());
    broker.ok(&["cluster", "health"]);
    assert_eq!(offsets(&broker), before);
    before.len() - 1
}

#[test]
fn partition_without_its_directory_continues_at_higher_offsets() {
    let remove = |directory: &Path| fs::remove_dir_all(directory).expect("it exists");
    assert_eq!(discard_after("directory", remove), 0);
}

#[test]
fn partition_with_an_emptied_directory_continues_at_higher_offsets() {
    let empty = |directory: &Path| {
        for file in files_of(directory) {
            fs::remove_file(file).expect("it exists");
        }
    };
    assert_eq!(discard_after("end", empty), 0);
}

#[test]
fn partition_without_its_last_segment_keeps_the_others() {
    let remove_last = |directory: &Path| {
        let files = files_of(directory);
        let [.., index, store, _meta] = &files[..] else {
            panic!("{files:?}");
        };
        for file in [index, store] {
            fs::remove_file(file).expect("it exists");
        }
    };
    assert_eq!(discard_after("end", remove_last), 3);
}

#[test]
fn directory_that_is_put_back_continues_at_its_end() {
    let dir = stopped_node();
    let aside = dir.path().join("aside");
    fs::rename(partition(dir.path()), &aside).expect("it exists");
    let broker = Broker::start(dir.path());
    assert_lost(&broker, "directory");
    broker.stop();

    fs::rename(&aside, partition(dir.path())).expect("the name is free");
    let broker = Broker::start(dir.path());
    broker.ok(&["cluster", "health"]);
    broker.produce(&["t"], b"new\n");
    assert_eq!(offsets(&broker), [0, 1, 2, 3, 4]);
}

#[test]
fn lost_offsets_of_groups_are_reported_and_can_be_discarded() {
    let dir = stopped_node();
    for directory in files_of(&dir.path().join("data/topics")) {
        if directory.to_string_lossy().contains("__consumer_offsets") {
            fs::remove_dir_all(directory).expect("it exists");
        }
    }
    let broker = Broker::start(dir.path());
    let health = said(&mut broker.command(&["cluster", "health"]));
    assert!(
        health.stdout.contains("node 1: __consumer_offsets/"),
        "{health:?}"
    );
    broker.ok(&["cluster", "discard-lost", "--yes"]);
    broker.ok(&["cluster", "health"]);
    assert_eq!(broker.ok(&GROUP).lines().count(), 4);
}

#[test]
fn queue_takes_jobs_after_the_loss_of_its_directory() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start(dir.path());
    broker.ok(&["queue", "create", "t"]);
    broker.produce(&["t"], b"old\n");
    broker.stop();
    fs::remove_dir_all(partition(dir.path())).expect("it exists");
    let broker = Broker::start(dir.path());
    broker.ok(&["cluster", "discard-lost", "--yes"]);
    broker.produce(&["t"], b"new\n");
    assert_eq!(offsets(&broker), [0], "jobs are counted by their offsets");
    broker.ok(&["cluster", "health"]);
}

#[test]
fn lost_partition_ends_with_its_topic() {
    let dir = stopped_node();
    fs::remove_dir_all(partition(dir.path())).expect("it exists");
    let broker = Broker::start(dir.path());
    broker.ok(&["topic", "delete", "t", "--yes"]);
    broker.ok(&["cluster", "health"]);
    broker.produce(&["t"], b"new\n");
    assert_eq!(offsets(&broker), [0]);
}
