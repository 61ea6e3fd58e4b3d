//! `topic copy`, `export`, `import` and `group copy` keep what the source has.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Stdio;

use laminarmq_kafka::messages::IncrementalAlterConfigsRequest;
use laminarmq_kafka::messages::incremental_alter_configs::{AlterConfigsResource, AlterableConfig};
use laminarmq_testkit::{Client, Deadline, eventually};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::{Said, said};

/// The resource type of brokers in the protocol.
const BROKER: i8 = 4;

fn broker() -> (TempDir, Broker) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    (dir, broker)
}

/// Runs a command whose arguments are separated by spaces. It must succeed, but may print warnings.
#[track_caller]
fn run(broker: &Broker, line: &str) -> Said {
    let done = said(&mut broker.command(&line.split(' ').collect::<Vec<_>>()));
    assert_eq!(done.code, Some(0), "{line}: {done:?}");
    done
}

#[track_caller]
fn run_json(broker: &Broker, line: &str) -> Value {
    serde_json::from_str(&run(broker, &format!("{line} --json")).stdout).expect("JSON")
}

fn write(broker: &Broker, topic: &str, codec: &str, records: &[Value]) {
    let lines: String = records.iter().map(|record| format!("{record}\n")).collect();
    let arguments = [topic, "-q", "--input", "json", "-z", codec];
    broker.produce(&arguments, lines.as_bytes());
}

fn records(broker: &Broker, topic: &str) -> String {
    let lines = run(broker, &format!("consume {topic} -o start -e --json")).stdout;
    lines.replace(&format!("\"topic\":\"{topic}\""), "")
}

fn configs(broker: &Broker, topic: &str) -> BTreeMap<String, Value> {
    let described = run_json(broker, &format!("topic describe {topic}"));
    let settings = described["settings"].as_array().expect("a list").iter();
    let name = |setting: &Value| setting["name"].as_str().expect("text").to_owned();
    settings.map(|it| (name(it), it["value"].clone())).collect()
}

fn client(broker: &Broker) -> Client {
    Client::connect(broker.address.parse().expect("an address")).expect("connects")
}

fn compact_by_default(broker: &Broker) {
    let request = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: BROKER,
            resource_name: String::new(),
            configs: vec![AlterableConfig {
                name: String::from("log.cleanup.policy"),
                config_operation: 0,
                value: Some(String::from("compact")),
            }],
        }],
        validate_only: false,
    };
    let response = client(broker).call(1, &request).expect("a response");
    assert!(response.responses[0].error_code.is_none(), "{response:?}");
}

fn text(path: &Path) -> &str {
    path.to_str().expect("text")
}

#[test]
fn records_that_the_present_configs_reject_arrive_unchanged() {
    let ((dir, source), (_other_dir, target)) = (broker(), broker());
    let future = "message.timestamp.after.max.ms=9223372036854775807";
    run(
        &source,
        &format!("topic create t -c retention.ms=-1 -c {future}"),
    );
    let old = json!({ "timestamp": 1_000_000_000_000_i64, "key": null, "value": "old" });
    let early = json!({ "timestamp": 9_000_000_000_000_i64, "key": "k", "value": "early" });
    write(&source, "t", "none", &[old, early]);
    write(
        &source,
        "t",
        "zstd",
        &[json!({ "key": "k", "value": "x".repeat(50_000) })],
    );
    compact_by_default(&source);
    let strict = [
        "message.timestamp.after.max.ms=1000",
        "message.timestamp.before.max.ms=1000",
        "message.timestamp.type=LogAppendTime",
        "max.message.bytes=10000",
        "min.insync.replicas=2",
    ];
    run(
        &source,
        &format!("topic alter-config t -c {}", strict.join(" -c ")),
    );
    let mut expected = configs(&source, "t");
    assert_eq!(expected["cleanup.policy"], "compact");
    expected.insert(String::from("min.insync.replicas"), json!("1"));

    run(
        &source,
        &format!("topic copy t copy --to-brokers {}", target.address),
    );
    let file = dir.path().join("t.json");
    run(&source, &format!("topic export t {}", text(&file)));
    run(&target, &format!("topic import import {}", text(&file)));
    for topic in ["copy", "import"] {
        assert_eq!(records(&target, topic), records(&source, "t"), "{topic}");
        assert_eq!(configs(&target, topic), expected, "{topic}");
        let stored = client(&target).fetch(topic, 0, 0).expect("a response");
        assert!(
            stored.records.into_bytes().len() < 1000,
            "{topic} is not compressed"
        );
    }
    assert!(
        !run(&target, "group list")
            .stdout
            .contains("laminarmq-configs")
    );

    run(&target, "topic create existing -c retention.ms=86400000");
    run(
        &target,
        "topic alter-config existing -c expiry.suspended=true",
    );
    let stopped = target.fails(&["topic", "import", "existing", text(&file)]);
    assert!(
        stopped.contains("-c cleanup.policy=compact -c retention.ms=-1"),
        "{stopped}"
    );
    assert!(stopped.contains("--without configs"), "{stopped}");
    assert_eq!(target.all("existing", "%s"), "");
    let import = format!("topic import existing {} --without configs", text(&file));
    run(&target, &import);
    assert_eq!(records(&target, "existing"), records(&source, "t"));
    assert_eq!(configs(&target, "existing")["retention.ms"], "86400000");
}

/// Exports the topic `t`, whose retention is the default. Partition 0 has a new record, and partition 1 one of the year 2001.
fn export_with_old_record(broker: &Broker, file: &Path) {
    run(broker, "topic create t -p 2 -c expiry.suspended=true");
    let new = json!({ "partition": 0, "value": "new" });
    let old = json!({ "partition": 1, "timestamp": 1_000_000_000_000_i64, "value": "old" });
    write(broker, "t", "none", &[new, old]);
    run(broker, &format!("topic export t {}", text(file)));
    let exported = fs::read_to_string(file).expect("exported");
    let unsuspended = exported.replace(r#""expiry.suspended":"true","#, "");
    fs::write(file, unsuspended).expect("written");
}

#[test]
fn new_target_suspends_its_expiry_only_for_old_records() {
    let (dir, broker) = broker();
    let file = dir.path().join("t.json");
    export_with_old_record(&broker, &file);
    let plain = dir.path().join("plain.json");
    fs::write(&plain, "{\"timestamp\":1,\"value\":\"old\"}\n").expect("written");
    for (topic, file) in [("exported", &file), ("plain", &plain)] {
        let noted = run(&broker, &format!("topic import {topic} {}", text(file))).stderr;
        assert!(noted.contains("resume-expiry"), "{noted}");
        assert_eq!(configs(&broker, topic)["expiry.suspended"], "true");
    }
    broker.produce(&["young", "-q"], b"new\n");
    run(&broker, "topic copy young copy");
    assert_eq!(configs(&broker, "copy"), configs(&broker, "young"));

    // These topics have the default retention.
    let of_all = "kafka-configs --alter --entity-type brokers --entity-default";
    run(
        &broker,
        &format!("{of_all} --add-config log.retention.ms=-1"),
    );
    for topic in ["exported", "plain", "copy"] {
        assert_eq!(configs(&broker, topic)["retention.ms"], "-1", "{topic}");
    }
}

#[test]
fn existing_topic_rejects_expired_records_before_the_first_write() {
    let (dir, broker) = broker();
    let file = dir.path().join("t.json");
    export_with_old_record(&broker, &file);
    run(&broker, "topic create u -p 2");
    let import = ["topic", "import", "u", text(&file)];
    let produce = ["produce", "u", "--json", text(&file)];
    for command in [import, produce, ["topic", "copy", "t", "u"]] {
        let rejected = broker.fails(&command);
        assert!(rejected.contains("older than the retention"), "{rejected}");
        assert_eq!(broker.all("u", "%s "), "", "{command:?}");
    }
    // These do not read ahead.
    fs::write(&file, "{\"timestamp\":1,\"value\":\"old\"}\n").expect("written");
    for line in ["topic import u", "produce u --input json --on-error skip"] {
        let mut command = broker.command(&Vec::from_iter(line.split(' ')));
        let rejected = said(command.stdin(fs::File::open(&file).expect("there"))).stderr;
        assert!(rejected.contains("older than the retention"), "{rejected}");
        assert_eq!(broker.all("u", "%s "), "", "{line}");
    }
    run(&broker, "topic alter-config -c retention=none u");
    run(&broker, "topic copy t u");
    assert_eq!(broker.all("u", "%s ").len(), "new old ".len());
}

#[test]
fn a_killed_import_is_repeated_with_the_original_configs() {
    let (dir, broker) = broker();
    let line = |n: i64| {
        let timestamp = 1_000_000_000_000 + n;
        let record = json!({ "partition": 0, "offset": n, "timestamp": timestamp, "value": "x".repeat(1000) });
        format!("{record}\n")
    };
    let lines: String = (0..30).map(line).collect();
    let file = dir.path().join("lines");
    fs::write(&file, &lines).expect("written");
    for (topic, is_trimmed) in [("kept", false), ("trimmed", true)] {
        let given = "-c message.timestamp.type=LogAppendTime -c max.message.bytes=5000";
        run(
            &broker,
            &format!("topic create {topic} {given} -c cleanup.policy=compact"),
        );
        let mut expected = configs(&broker, topic);
        let mut command = broker.command(&["topic", "import", topic]);
        let mut import = Running::start(command.stdin(Stdio::piped()));
        import.write(&lines[..20 * line(10).len()]);
        let mut client = client(&broker);
        eventually(
            "the full batches are written",
            Deadline::seconds(60),
            || (client.end_offset(topic, 0).ok()? == 16).then_some(()),
        );
        import.signal(Signal::KILL);
        import.end();
        assert_eq!(configs(&broker, topic)["cleanup.policy"], "delete");
        // A change by the user is not undone.
        run(
            &broker,
            &format!("topic alter-config {topic} -c retention.ms=-1"),
        );
        expected.insert(String::from("retention.ms"), json!("-1"));
        if is_trimmed {
            // As retention would: the log no longer has the sequence numbers of the killed import.
            run(&broker, &format!("topic trim {topic} --to 16"));
        }

        let mut command = broker.command(&["topic", "import", topic]);
        let again = said(command.stdin(fs::File::open(&file).expect("there")));
        assert_eq!(again.code, Some(0), "{again:?}");
        assert_eq!(configs(&broker, topic), expected);
        let timestamps: String = (0..30).map(|n| format!("10000000000{n:02} ")).collect();
        assert_eq!(broker.all(topic, "%T "), timestamps, "{topic}");
    }
}

#[test]
fn records_that_the_source_lost_between_runs_are_reported() {
    let (dir, broker) = broker();
    let file = dir.path().join("t.json");
    let export = format!("topic export t {}", text(&file));
    let to = |partition: i32, count| vec![json!({ "partition": partition, "value": "v" }); count];
    run(&broker, "topic create t -p 2");
    write(&broker, "t", "none", &to(0, 3));
    for command in ["topic copy t u", &export] {
        assert_eq!(run_json(&broker, command)["gaps"], json!([]));
    }
    write(&broker, "t", "none", &[to(0, 7), to(1, 10)].concat());
    run(&broker, "topic trim t --to 8");
    let gaps = json!([
        { "partition": 0, "first_offset": 3, "last_offset": 7 },
        { "partition": 1, "first_offset": 0, "last_offset": 7 },
    ]);
    for command in ["topic copy t u", &export] {
        let stopped = broker.fails(&Vec::from_iter(command.split(' ')));
        assert!(stopped.contains("--accept-gaps"), "{stopped}");
        let done = run(&broker, &format!("{command} --accept-gaps --json"));
        assert!(
            done.stderr.contains("offsets 3 to 7 of partition 0"),
            "{done:?}"
        );
        let result: Value = serde_json::from_str(&done.stdout).expect("JSON");
        assert_eq!((&result["gaps"], &result["records"]), (&gaps, &json!(4)));
        assert_eq!(run(&broker, command).stderr, "");
    }
}

#[test]
fn a_group_gets_no_offsets_in_a_copy_with_other_partitions() {
    let ((_dir, source), (_other_dir, target)) = (broker(), broker());
    let to = format!("--to-brokers {}", target.address);
    let record = json!({ "partition": 0, "timestamp": 4_000_000_000_000_i64, "value": "same" });
    for (topic, partitions) in [("equal", 1), ("more", 2)] {
        let future = "-c message.timestamp.after.max.ms=9223372036854775807";
        run(&source, &format!("topic create {topic} {future}"));
        run(&target, &format!("topic create {topic} -p {partitions}"));
        write(&source, topic, "none", &vec![record.clone(); 10]);
        run(&source, &format!("topic trim {topic} --to 2"));
        run(&source, &format!("group seek g --to 6 --topic {topic}"));
        run(&source, &format!("topic copy {topic} {topic} {to}"));
    }
    let rejected = source.fails(&["group", "copy", "g", "--to-brokers", &target.address]);
    assert!(
        rejected.contains("`more` (the number of partitions is 1"),
        "{rejected}"
    );
    let described = run_json(&target, "group describe g");
    let partitions = described["partitions"].as_array().expect("a list").iter();
    let committed: Vec<_> = partitions
        .map(|it| json!([it["topic"], it["committed_offset"]]))
        .collect();
    assert_eq!(committed, [json!(["equal", 4])]);
}
