//! `--watch` against a real broker. The values of the rates depend on time, and are covered by unit tests.

use std::io::Read as _;
use std::process::Stdio;

use laminarmq_testkit::free_port_block;
use rustix::process::Signal;
use serde_json::Value;

use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::laminarmq;

/// A minute of updates.
const UPDATES_MAX: usize = 600;

/// Starts a watch, and waits for its first document.
fn watch(broker: &Broker, arguments: &[&str]) -> (Running, Value) {
    let arguments = [arguments, &["--watch", "--interval", "100ms", "--json"]].concat();
    let mut watch = Running::start(&mut broker.command(&arguments));
    let first = until(&mut watch, |_| true);
    (watch, first)
}

#[track_caller]
fn until(watch: &mut Running, is_wanted: impl Fn(&Value) -> bool) -> Value {
    for _ in 0..UPDATES_MAX {
        let line = watch.line().expect("the watch continues");
        let document = serde_json::from_str(&line).expect("one document per line");
        if is_wanted(&document) {
            return document;
        }
    }
    panic!("not within {UPDATES_MAX} updates");
}

/// Ends a watch with Ctrl-C, and returns its stderr.
#[track_caller]
fn interrupt(watch: Running) -> String {
    watch.signal(Signal::INT);
    let (status, _, stderr) = watch.end();
    assert_eq!(status.code(), Some(0), "{stderr}");
    stderr
}

fn is_positive(rate: &Value) -> bool {
    rate.as_f64() > Some(0.0)
}

#[test]
fn watches_show_rates_and_outlast_a_topic_and_the_broker() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let address = format!("127.0.0.1:{}", free_port_block(1));
    let start = || Broker::start_with(laminarmq(dir.path()).arg("serve"), &address);
    let broker = start();
    broker.ok(&["topic", "create", "t", "gone"]);
    broker.ok(&["group", "seek", "g", "--to", "start", "--topic", "t"]);
    let (mut topics, first) = watch(&broker, &["topic", "list", "t", "gone"]);
    assert_eq!(first[1]["records_per_second"], Value::Null);
    let (mut group, _) = watch(&broker, &["group", "describe", "g"]);

    broker.produce(&["t"], b"a\n");
    let listed = until(&mut topics, |it| it[1]["records"] == 1);
    assert!(is_positive(&listed[1]["records_per_second"]), "{listed}");
    let behind = until(&mut group, |it| it["lag"] == 1);
    assert!(is_positive(&behind["written_per_second"]), "{behind}");
    assert_eq!(
        behind["lag_change_per_second"],
        behind["written_per_second"]
    );
    broker.ok(&["group", "seek", "g", "--to", "end"]);
    let done = until(&mut group, |it| it["lag"] == 0);
    assert!(
        is_positive(&done["partitions"][0]["consumed_per_second"]),
        "{done}"
    );

    broker.ok(&["topic", "delete", "gone"]);
    until(&mut topics, |it| it[0]["topic"] == "t");
    broker.stop();
    let broker = start();
    broker.produce(&["t"], b"b\n");
    until(&mut topics, |it| it[0]["records"] == 2);
    until(&mut group, |it| it["lag"] == 1);
    interrupt(group);
    let warnings = interrupt(topics);
    assert!(warnings.contains("there is no topic `gone`"), "{warnings}");
}

#[test]
fn a_pipe_gets_plain_text_and_ends_the_watch() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    let missing = broker.fails(&["topic", "list", "nope", "-w"]);
    assert!(missing.contains("no topic `nope`"), "{missing}");
    // No second update is written, so only the pipe itself can show that it is closed.
    let mut command = broker.command(&["topic", "list", "--interval", "1h"]);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("starts");
    let mut stdout = child.stdout.take().expect("piped");
    let mut start = [0; "2026-01-01T00:00:00Z\nTOPIC".len()];
    stdout.read_exact(&mut start).expect("an update");
    assert!(start.ends_with(b"Z\nTOPIC"), "{start:?}");
    drop(stdout);
    let output = child.wait_with_output().expect("ends");
    assert_eq!(
        (output.status.code(), &output.stderr[..]),
        (Some(0), &b""[..])
    );
}
