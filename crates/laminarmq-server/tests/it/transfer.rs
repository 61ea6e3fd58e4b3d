//! Exports, imports and copies that are interrupted anywhere, and continued by the same command: no record is lost,
//! repeated or changed.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;
use std::thread;
use std::time::Duration;

use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::said;
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

const PARTITIONS: u32 = 3;
/// The records are older than the default retention.
const RETENTION: &str = "retention=3650d";

fn broker() -> (TempDir, Broker) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    (dir, broker)
}

/// Lines for `topic import` with all kinds of keys, values, headers and timestamps.
fn lines(count: u32) -> String {
    let field = |kind: u32, n: u32| match kind % 4 {
        0 => ("", Value::Null),
        1 => ("", json!("")),
        2 => (
            "",
            json!(format!("w\u{f6}rld\n\u{0}\"{n} {}", "x".repeat(400))),
        ),
        _ => ("_base64", json!("//79AA==")),
    };
    let mut lines = String::new();
    for n in 0..count {
        let ((key, key_value), (value, value_value)) = (field(n, n), field(n / 4, n));
        let (header, header_value) = field(n / 16, n);
        let mut record = json!({ "partition": n % PARTITIONS, "timestamp": 1_700_000_000_000_i64 + i64::from(n) });
        record[format!("key{key}")] = key_value;
        record[format!("value{value}")] = value_value;
        let mut named = json!({ "key": format!("h{n}") });
        named[format!("value{header}")] = header_value;
        record["headers"] = if n % 5 == 0 {
            json!([])
        } else {
            json!([named, named])
        };
        writeln!(lines, "{record}").expect("text");
    }
    lines
}

/// All records of a topic by partition, without their offsets, which must be contiguous from 0.
fn records(broker: &Broker, topic: &str) -> Vec<Vec<Value>> {
    let mut records = vec![Vec::new(); PARTITIONS as usize];
    for line in broker
        .ok(&["consume", topic, "-o", "start", "-e", "--json"])
        .lines()
    {
        let mut record: Value = serde_json::from_str(line).expect("JSON");
        let object = record.as_object_mut().expect("an object");
        object.remove("topic");
        let partition = object["partition"].as_u64().expect("a number");
        let records = &mut records[usize::try_from(partition).expect("small")];
        assert_eq!(
            object.remove("offset"),
            Some(json!(records.len())),
            "{topic}"
        );
        records.push(record);
    }
    records
}

fn text(path: &Path) -> &str {
    path.to_str().expect("text")
}

/// Starts an import from a pipe, and writes `lines` to it.
fn import(broker: &Broker, topic: &str, lines: &str) -> Running {
    let mut command = broker.command(&["topic", "import", topic]);
    let mut import = Running::start(command.stdin(Stdio::piped()));
    import.write(lines);
    import
}

/// The number of records in a topic.
fn record_count(broker: &Broker, topic: &str) -> u64 {
    let described = broker.ok(&["topic", "describe", topic, "--json"]);
    let described: Value = serde_json::from_str(&described).expect("JSON");
    let partitions = described["partitions"].as_array().expect("a list");
    let end = |partition: &Value| partition["end_offset"].as_u64().expect("a number");
    partitions.iter().map(end).sum()
}

/// Waits until the topic has more than `count` records.
fn wait_for_more_records(broker: &Broker, topic: &str, count: u64) {
    for _ in 0..6000 {
        if record_count(broker, topic) > count {
            return;
        }
        thread::park_timeout(Duration::from_millis(10));
    }
    panic!("`{topic}` has only {count} records");
}

#[test]
fn an_import_that_is_stopped_or_killed_continues_exactly() {
    let (dir, broker) = broker();
    broker.ok(&["topic", "create", "t", "-p", "3", "-c", RETENTION]);
    // More than a batch in each partition.
    let all = lines(12_000);
    let whole: Vec<&str> = all.split_inclusive('\n').collect();
    for (stop, end) in [
        (Signal::INT, 10),
        (Signal::KILL, 9_000),
        (Signal::TERM, 10_000),
    ] {
        let before = record_count(&broker, "t");
        let import = import(&broker, "t", &whole[..end].concat());
        import.wait_until_read();
        if stop == Signal::KILL {
            // The next import must find records that were written after the stored positions.
            wait_for_more_records(&broker, "t", before);
        }
        import.signal(stop);
        let (status, _, stderr) = import.end();
        assert!(!status.success());
        if stop != Signal::KILL {
            assert!(
                stderr.contains("run the same command again to continue"),
                "{stderr}"
            );
        }
    }
    fs::write(dir.path().join("all"), &all).expect("written");
    let file = File::open(dir.path().join("all")).expect("there");
    let last = said(broker.command(&["topic", "import", "t"]).stdin(file));
    assert_eq!(last.code, Some(0), "{last:?}");
    assert!(last.stderr.contains("continuing after"), "{last:?}");
    let found = records(&broker, "t");
    assert_eq!(found.iter().map(Vec::len).sum::<usize>(), 12_000);
    for (n, line) in whole.iter().enumerate() {
        let sent: Value = serde_json::from_str(line).expect("JSON");
        assert_eq!(found[n % 3][n / 3], sent);
    }
    // Nothing is left of a complete import.
    let groups = broker.ok(&["group", "list"]);
    assert!(!groups.contains("laminarmq-import"), "{groups}");
}

#[test]
fn an_export_that_is_cut_anywhere_continues_exactly() {
    let (dir, broker) = broker();
    let file = dir.path().join("t.json");
    let part = dir.path().join("t.json.part");
    let lines = lines(300);
    broker.ok(&["topic", "create", "t", "-p", "3", "-c", RETENTION]);
    broker.produce(&["t", "-q", "--input", "json"], lines.as_bytes());
    broker.ok(&["topic", "export", "t", text(&file)]);
    let whole = fs::read(&file).expect("exported");
    for at in [0, 1, 50, whole.len() / 2, whole.len() - 1] {
        fs::remove_file(&file).expect("there");
        fs::write(&part, &whole[..at]).expect("written");
        let incomplete = broker.fails(&["topic", "import", "u", text(&part)]);
        assert!(incomplete.contains("incomplete export"), "{incomplete}");
        broker.ok(&["topic", "export", "t", text(&file)]);
        assert!(!part.exists());
        let mut found: Vec<_> = fs::read_to_string(&file)
            .expect("text")
            .lines()
            .map(str::to_owned)
            .collect();
        let mut expected: Vec<_> = String::from_utf8(whole.clone())
            .expect("text")
            .lines()
            .map(str::to_owned)
            .collect();
        found.sort_unstable();
        expected.sort_unstable();
        assert_eq!(found.len(), 300, "{at}");
        assert_eq!(found[1..], expected[1..], "{at}");
    }
    // The new records are added, and a missing topic is created like the first one.
    broker.produce(&["t", "-q", "--input", "json"], lines.as_bytes());
    let added = broker.ok(&["topic", "export", "t", text(&file)]);
    assert!(
        added.contains("exported 300 records") && added.contains("600 records"),
        "{added}"
    );
    broker.ok(&["topic", "import", "u", text(&file)]);
    assert_eq!(records(&broker, "t"), records(&broker, "u"));
    let described = broker.ok(&["topic", "describe", "u", "--json"]);
    assert!(described.contains("315360000000"), "{described}");
    let again = broker.fails(&["topic", "import", "u", text(&file)]);
    assert!(again.contains("has 600 records already"), "{again}");
}

#[test]
fn a_copy_continues_with_new_records() {
    let (_dir, broker) = broker();
    let lines = lines(300);
    broker.ok(&["topic", "create", "t", "-p", "3", "-c", RETENTION]);
    for count in [300, 600] {
        broker.produce(&["t", "-q", "--input", "json"], lines.as_bytes());
        assert_eq!(
            broker.ok(&["topic", "copy", "t", "u"]),
            "copied 300 records of `t` to `u`\n"
        );
        assert_eq!(records(&broker, "t"), records(&broker, "u"));
        assert_eq!(
            records(&broker, "u").iter().map(Vec::len).sum::<usize>(),
            count
        );
    }
    broker.ok(&["topic", "delete", "u"]);
    assert_eq!(
        broker.ok(&["topic", "copy", "t", "u"]),
        "copied 600 records of `t` to `u`\n"
    );
}

#[test]
fn offsets_of_groups_follow_their_records_to_another_cluster() {
    let ((_dir, source), (_other_dir, target)) = (broker(), broker());
    source.ok(&["topic", "create", "t", "-p", "3", "-c", RETENTION]);
    source.produce(&["t", "-q", "--input", "json"], lines(300).as_bytes());
    source.ok(&["topic", "trim", "t", "--to", "40"]);
    let groups = [
        ("begins", "start", 0),
        ("reads", "75", 35),
        ("ends", "end", 60),
    ];
    for (group, to, _) in groups {
        source.ok(&["group", "seek", group, "--to", to, "--topic", "t"]);
    }
    let to = ["--to-brokers", &target.address];
    let early = source.fails(&[&["group", "copy", "reads"], &to[..]].concat());
    assert!(early.contains("`t` (not copied yet)"), "{early}");
    succeeds(source.command(&[&["topic", "copy", "t", "t"], &to[..]].concat()));
    source.ok(&[&["group", "copy", "begins", "reads", "ends"], &to[..]].concat());
    for (group, _, offset) in groups {
        let described = target.ok(&["group", "describe", group, "--json"]);
        let described: Value = serde_json::from_str(&described).expect("JSON");
        let partitions = described["partitions"].as_array().expect("a list");
        let committed: Vec<_> = partitions
            .iter()
            .map(|it| &it["committed_offset"])
            .collect();
        assert_eq!(committed, [offset; 3], "{group}");
    }
}

#[test]
fn group_copy_skips_no_direct_write_and_rewinds_only_on_request() {
    let ((_dir, source), (_other_dir, target)) = (broker(), broker());
    let to = ["--to-brokers", &target.address];
    let copy_topic = || {
        source.produce(&["t", "-q"], b"a\nb\n");
        succeeds(source.command(&[&["topic", "copy", "t", "t"], &to[..]].concat()));
        source.ok(&["group", "seek", "g", "--to", "end", "--topic", "t"]);
    };
    let copy_group = |flags: &[&str], offset: i64, is_exact: bool| {
        let printed =
            succeeds(source.command(&[&["group", "copy", "g", "--json"], &to[..], flags].concat()));
        let printed: Value = serde_json::from_str(&printed).expect("JSON");
        assert_eq!(printed["offsets"][0]["exact"], is_exact);
        let described: Value =
            serde_json::from_str(&target.ok(&["group", "describe", "g", "--json"])).expect("JSON");
        assert_eq!(described["partitions"][0]["committed_offset"], offset);
    };
    copy_topic();
    copy_topic();
    copy_group(&[], 4, true);
    target.produce(&["t", "-q"], b"direct\n");
    copy_topic();
    copy_group(&[], 4, false);
    target.ok(&["group", "seek", "g", "--to", "6", "--topic", "t"]);
    let stopped = source.fails(&[&["group", "copy", "g"], &to[..]].concat());
    for flag in ["--rewind", "--keep-offsets"] {
        assert!(stopped.contains(flag), "{stopped}");
    }
    copy_group(&["--keep-offsets"], 6, false);
    copy_group(&["--rewind"], 4, false);
}

/// Runs a command that may print a note or a warning, and returns its output.
pub(crate) fn succeeds(mut command: std::process::Command) -> String {
    let output = command.output().expect("the command starts");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}
