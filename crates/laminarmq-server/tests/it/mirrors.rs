//! `mirror run` between two brokers, across kills of the command and of the target.

use std::ops::Range;

use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::{laminarmq, said, words};
use laminarmq_testkit::{Deadline, TestDir, eventually, free_addresses};
use serde_json::Value;

/// The source is trimmed to this offset, so a copy that numbers the records by itself has other offsets.
const START: u64 = 5;
/// At the lowest rate of a mirror, 1 KiB a second, each batch takes more than a minute.
const BATCH_RECORDS: u64 = 20;
const VALUE_BYTES: usize = 4 << 10;

fn start(dir: &TestDir, address: &str) -> Broker {
    Broker::start_with(laminarmq(dir.path()).arg("serve"), address)
}

fn start_mirror(source: &Broker, target: &str, flags: &str) -> Running {
    let line = format!("mirror run --to-brokers {target} --no-schemas {flags}");
    Running::start(&mut source.command(&words(&line)))
}

fn value(offset: u64) -> String {
    format!("{offset:08}").repeat(VALUE_BYTES / 8)
}

fn produce(source: &Broker, offsets: Range<u64>) {
    let lines: String = offsets.map(|offset| value(offset) + "\n").collect();
    source.produce(&["orders"], lines.as_bytes());
}

/// A number in the first partition that a `describe` command prints. `None` until the topic or the group exists.
fn described(broker: &Broker, line: &str, field: &str) -> Option<u64> {
    let output = said(broker.command(&words(line)).arg("--json"));
    let json: Value = serde_json::from_str(&output.stdout).ok()?;
    json["partitions"][0][field].as_u64()
}

/// Waits until the topic ends at `offset` or later, and returns its end.
#[track_caller]
fn wait_for_end(target: &Broker, offset: u64) -> u64 {
    eventually("records in the target", Deadline::seconds(90), || {
        described(target, "topic describe orders", "end_offset").filter(|end| *end >= offset)
    })
}

#[track_caller]
fn assert_has_records(target: &Broker, offsets: Range<u64>) {
    let read = target.all("orders", "%o %v\n");
    let mut lines = read.lines();
    for offset in offsets {
        let expected = format!("{offset} {}", value(offset));
        let line = lines.next().unwrap_or("nothing");
        assert!(line == expected, "expected {offset}, but read {line:.30}");
    }
    assert_eq!(lines.count(), 0, "records after the last one");
}

#[test]
fn records_and_group_offsets_are_copied_once_across_kills() {
    let source_dir = TestDir::new("mirror-source");
    let target_dir = TestDir::new("mirror-target");
    let address = free_addresses(1)[0].to_string();
    let source = Broker::start(source_dir.path());
    let target = start(&target_dir, &address);
    let end = 5 * BATCH_RECORDS;
    for first in (0..5).map(|batch| batch * BATCH_RECORDS) {
        produce(&source, first..first + BATCH_RECORDS);
    }
    source.ok(&words(&format!("topic trim orders --to {START}")));
    source.ok(&words("consume orders -g billing -o start -n 70"));

    // The rate holds the copy in its middle, where the command and the target are killed.
    let mirror = start_mirror(&source, &address, "--rate 1KiB");
    let copied = wait_for_end(&target, START + 1);
    drop(mirror);
    drop(target);
    let target = start(&target_dir, &address);
    let kept = wait_for_end(&target, copied);
    assert!(kept < end, "the copy was complete before the kill");
    assert_has_records(&target, START..kept);

    // The second command continues the copy, and outlives a further kill of the target.
    let _mirror = start_mirror(&source, &address, "");
    wait_for_end(&target, end);
    drop(target);
    produce(&source, end..end + BATCH_RECORDS);
    let target = start(&target_dir, &address);
    wait_for_end(&target, end + BATCH_RECORDS);

    let committed = eventually("the group in the target", Deadline::seconds(90), || {
        described(&target, "group describe billing", "committed_offset")
    });
    assert_eq!(committed, START + 70);
    assert_has_records(&target, START..end + BATCH_RECORDS);
    let timed = "%o %T\n";
    assert_eq!(target.all("orders", timed), source.all("orders", timed));
}
