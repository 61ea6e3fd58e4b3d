//! Everyday tasks, also with the syntax of `rpk`, `kcat` and Kafka's scripts.

use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::thread;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{run, said, words};
use serde_json::Value;
use tempfile::TempDir;

fn broker() -> (TempDir, Broker) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    (dir, broker)
}

#[test]
fn other_tools_spell_the_same_tasks() {
    let (_dir, broker) = broker();
    for line in [
        "topic create orders -p 3 -c retention=7d",
        "topic create --topic logs --partitions 2 --replication-factor 1 --config retention.ms=7d",
        "topic create events -p 3 -r 1 --topic-config max.message.bytes=2MiB",
        "topic list",
        "topics ls",
        "topic describe --topic logs",
        "topic alter-config orders --set retention.ms=86400000",
        "topic alter-config logs -s retention=1d --delete segment.bytes",
        "topic alter logs --add-config retention.bytes=1GiB",
        "topic add-partitions orders -n 1",
        "topic add-partitions --topic logs -p 4",
    ] {
        broker.ok(&words(line));
    }
    broker.produce(
        &["--topic", "orders", "-k", ".id"],
        b"{\"id\":1}\n{\"id\":2}\n{\"id\":3}\n",
    );
    for line in [
        "consume orders -o start -e",
        "consume orders -o earliest -n 3",
        "consume -t orders -o beginning -c 3 -e",
        "consume --topic orders --from-beginning --max-messages 3",
        "topic consume orders -o start -n 3 -f %v\\n",
        "consume orders -o -1h -e",
    ] {
        let lines = broker.ok(&words(line));
        assert_eq!(lines.lines().count(), 3, "{line}: {lines}");
    }
    for line in [
        "consume orders -g billing -o start -n 3",
        "group list",
        "group describe --group billing",
        "group seek billing --to end",
        "group reset billing --to earliest",
        "group reset-offsets --group billing --topic orders --to-latest --execute",
        "group seek billing --to -1h --topics orders",
        "topic trim-prefix orders -o 1 -p 0 --dry-run",
        "topic trim orders --to -1h --dry-run",
        "cluster info",
        "cluster health",
        "cluster finalize-upgrade --dry-run",
        "cluster finalize-upgrade",
    ] {
        broker.ok(&words(line));
    }
    // Like Kafka's script, it only shows the plan unless `--execute` is given.
    let line = "group reset --group billing --topic orders --to-earliest";
    let plan = said(&mut broker.command(&words(line)));
    assert!(plan.stdout.starts_with("would move"), "{plan:?}");
    assert!(plan.stderr.contains("--execute"), "{plan:?}");
    let first = said(
        broker
            .command(&["-b", &broker.address, "topic", "list"])
            .env_remove("LAMINARMQ_BROKERS"),
    );
    assert_eq!(first.code, Some(0), "{first:?}");
    let wrong = broker.fails(&words("topic create a -c retentoin.ms=7d"));
    assert!(wrong.contains("did you mean `retention.ms`?"), "{wrong}");
}

#[test]
fn the_newest_records_are_those_of_the_topic() {
    let (_dir, broker) = broker();
    broker.ok(&words("topic create t -p 3 -c retention=none"));
    let lines: String = (0..30)
        .map(|n| {
            format!(
                "{{\"partition\":{},\"timestamp\":{},\"value\":\"{n}\"}}\n",
                n % 3,
                1000 + n
            )
        })
        .collect();
    broker.produce(&["t", "-q", "--input", "json"], lines.as_bytes());
    let newest = broker.ok(&words("consume t -o -10 -n 10"));
    let want: String = (20..30).map(|n| format!("{n}\n")).collect();
    assert_eq!(newest, want);
    assert_eq!(broker.ok(&words("consume t -o -10 -n 2")), "28\n29\n");
    let list = broker.ok(&words("topic list"));
    assert!(
        list.lines()
            .any(|line| line.split_whitespace().nth(3) == Some("30")),
        "{list}"
    );
}

#[test]
fn exported_records_can_be_imported_and_copied() {
    let (dir, broker) = broker();
    broker.ok(&words("topic create a -p 3 -c retention=none"));
    let lines = "\
{\"partition\":2,\"timestamp\":5,\"key\":\"k\",\"value\":\"v\",\"headers\":[{\"key\":\"h\",\"value\":\"1\"},{\"key\":\"n\",\"value\":null}]}
{\"partition\":0,\"timestamp\":6,\"key_base64\":\"//79\",\"value_base64\":\"AP8=\"}
{\"partition\":2,\"timestamp\":7,\"key\":\"k\",\"value\":null}
";
    broker.produce(&["a", "-q", "--input", "json"], lines.as_bytes());
    let all = |topic: &str| {
        let lines = broker.ok(&["consume", topic, "-o", "start", "-e", "--json"]);
        let name = format!("\"topic\":\"{topic}\"");
        let records = lines.lines().map(|line| line.replace(&name, ""));
        let mut records: Vec<String> = records.collect();
        records.sort_unstable();
        records
    };
    let exported = broker.ok(&words("consume a -o start -e --json"));
    assert_eq!(exported.lines().count(), 3);
    std::fs::write(dir.path().join("a.json"), exported).expect("written");
    broker.ok(&words("topic create b -p 3 -c retention=none"));
    let file = dir.path().join("a.json");
    let file = file.to_str().expect("text");
    // `--json` is the only option needed for the output of `consume --json`.
    broker.ok(&["produce", "b", "--json", file]);
    assert_eq!(all("a"), all("b"));

    let copied = broker.ok(&words("topic copy a c"));
    assert_eq!(copied, "copied 3 records of `a` to `c`\n");
    assert_eq!(all("a"), all("c"));
    let described = broker.ok(&words("topic describe c --json"));
    let described: Value = serde_json::from_str(&described).expect("JSON");
    let settings = described["settings"].as_array().expect("a list");
    let retention = settings
        .iter()
        .find(|setting| setting["name"] == "retention.ms");
    assert_eq!(retention.expect("a setting")["value"], "-1");
    let again = broker.ok(&words("topic copy a c"));
    assert_eq!(again, "copied 0 records of `a` to `c`\n");
    assert_eq!(all("a"), all("c"));
}

#[test]
fn csv_is_imported_and_suggested_for_text_that_looks_like_it() {
    let (dir, broker) = broker();
    std::fs::write(dir.path().join("a.csv"), "id,name\r\n7,\"a, b\"\r\n").expect("written");
    let file = dir.path().join("a.csv");
    let file = file.to_str().expect("text");
    broker.ok(&["produce", "rows", "-q", "--input", "csv", "-k", ".id", file]);
    assert_eq!(
        broker.all("rows", "%k %s;"),
        "7 {\"id\":\"7\",\"name\":\"a, b\"};"
    );
    let text = said(&mut broker.command(&["produce", "text", "-q", file]));
    assert_eq!(text.code, Some(0));
    assert!(text.stderr.contains("--input csv"), "{text:?}");
}

#[test]
fn new_group_reports_its_start_position() {
    let (_dir, broker) = broker();
    broker.produce(&["t", "-q"], b"a\nb\n");
    let told = said(&mut broker.command(&words("consume t -g billing -e")));
    assert_eq!((told.code, told.stdout.as_str()), (Some(0), ""));
    assert!(
        told.stderr.contains("-o start reads the 2 records"),
        "{told:?}"
    );
    let list = broker.ok(&words("group list"));
    assert!(
        list.lines()
            .next()
            .is_some_and(|heading| heading.ends_with("LAG")),
        "{list}"
    );
}

#[test]
fn http_port_is_recognised_with_advice() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("bound").to_string();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.expect("a connection");
            let _ = stream.read(&mut [0; 1024]);
            let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\n\r\n");
        }
    });
    let told = run(Path::new("/"), &["topic", "list", "-b", &address]);
    assert_eq!(told.code, Some(1), "{told:?}");
    assert!(told.stderr.contains("it speaks HTTP"), "{told:?}");
    assert!(
        told.stderr.contains("-b needs the port for Kafka clients"),
        "{told:?}"
    );
}

#[test]
fn only_a_command_that_names_the_deletion_deletes() {
    let (_dir, broker) = broker();
    broker.produce(&["t", "-q"], b"a\n");
    broker.ok(&words("group seek g --to end --topic t"));
    for line in [
        "kafka-consumer-groups --delete-offsets --group g",
        "group offset-delete g",
        "group delte g",
        "topic remove t",
        "topic delte t",
        "topics --topic t --delet",
        "kafka-topics --topic t",
        "delete t",
    ] {
        let told = said(&mut broker.command(&words(line)));
        assert_eq!(told.code, Some(2), "{line}: {told:?}");
    }
    assert!(broker.ok(&words("topic list t")).contains("t "));
    assert!(broker.ok(&words("group list")).contains("g "));
}
