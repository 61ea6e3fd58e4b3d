//! A tiered topic whose store is a directory, across kills of the broker.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{laminarmq, ok, words};
use laminarmq_testkit::{Deadline, TestDir, eventually};
use serde_json::Value;

/// 64 records fill a segment.
const VALUE_BYTES: usize = 16 << 10;

fn start(dir: &TestDir) -> Broker {
    let store = format!("file://{}", dir.join("store").display());
    let mut serve = laminarmq(dir.path());
    serve.args(["serve", "--backup", &store, "--backup-interval", "1h"]);
    Broker::start_with(&mut serve, "127.0.0.1:0")
}

fn value(offset: u64) -> String {
    let label = format!("<{offset:06}>");
    label.repeat(VALUE_BYTES / label.len())
}

fn produce(broker: &Broker, offsets: Range<u64>) {
    let lines: String = offsets.map(|offset| value(offset) + "\n").collect();
    broker.produce(&["events"], lines.as_bytes());
}

fn segments(partition: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(partition).expect("the directory of the partition");
    let mut paths: Vec<_> = files.map(|file| file.expect("a file").path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    paths
}

/// Reads the files themselves, so the result does not depend on what the broker reports.
fn is_on_disk(dir: &TestDir, offset: u64) -> bool {
    let label = format!("<{offset:06}>");
    segments(&dir.join("data/topics/events-0"))
        .iter()
        // An eviction may delete a segment after it was listed.
        .filter_map(|segment| fs::read(segment).ok())
        .any(|content| String::from_utf8_lossy(&content).contains(&label))
}

fn local_start(broker: &Broker) -> Option<u64> {
    let described = broker.ok(&words("topic describe events --json"));
    let described: Value = serde_json::from_str(&described).expect("JSON");
    described["partitions"][0]["local_start_offset"].as_u64()
}

/// Uploads all records, and waits until the one at `offset` has left the disk.
fn upload_and_evict(dir: &TestDir, broker: &Broker, offset: u64) {
    ok(&mut broker.command(&words("backup now")));
    eventually("the eviction", Deadline::seconds(90), || {
        (local_start(broker) > Some(offset) && !is_on_disk(dir, offset)).then_some(())
    });
}

#[track_caller]
fn assert_has_records(broker: &Broker, count: u64) {
    let consume = &mut broker.command(&words("consume events -o start -e -f"));
    // A consumer retries for as long as an object is unreadable.
    let read = laminarmq_testkit::run(consume.arg("%o %v\n"), Deadline::seconds(90)).success();
    let mut lines = read.text().lines();
    for offset in 0..count {
        let expected = format!("{offset} {}", value(offset));
        let line = lines.next().unwrap_or("nothing");
        assert!(line == expected, "expected {offset}, but read {line:.30}");
    }
    assert_eq!(lines.count(), 0, "records after the last one");
}

#[test]
fn evicted_and_local_records_survive_kills() {
    let dir = TestDir::new("tiering");
    fs::create_dir(dir.join("store")).expect("a directory");
    let broker = start(&dir);
    broker.ok(&words(
        "topic create events -c remote.storage.enable=true -c segment.bytes=1MiB -c local.retention.bytes=1",
    ));
    produce(&broker, 0..160);
    upload_and_evict(&dir, &broker, 0);
    // A broker on a rather full disk uploads before its interval ends. This config keeps the next records out of the tier.
    broker.ok(&words(
        "topic alter-config events -c remote.log.copy.disable=true",
    ));
    produce(&broker, 160..200);

    drop(broker);
    let broker = start(&dir);
    assert!(!is_on_disk(&dir, 0) && is_on_disk(&dir, 160));
    assert_has_records(&broker, 200);

    // The tier continues with the records from before the kill.
    broker.ok(&words(
        "topic alter-config events -c remote.log.copy.disable=false",
    ));
    produce(&broker, 200..330);
    upload_and_evict(&dir, &broker, 199);

    drop(broker);
    let broker = start(&dir);
    assert_has_records(&broker, 330);
}
