//! Commands of kcat, `rpk` and Kafka's scripts give the result of the original.

use serde_json::Value;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{said, words};

/// A broker with the topics `a` (three records in partition 0, none in 1) and `b` (empty).
fn broker() -> (tempfile::TempDir, Broker) {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start(dir.path());
    broker.ok(&words("topic create a b -p 2 -c retention=none"));
    let records = [1, 2, 3].map(|n| format!("{{\"timestamp\":{n}000,\"value\":\"{n}\"}}\n"));
    broker.produce(
        &words("a -q -p 0 --input json"),
        records.concat().as_bytes(),
    );
    (dir, broker)
}

#[test]
fn lists_and_offsets_have_the_format_of_the_original() {
    let (_dir, broker) = broker();
    broker.ok(&words("topic trim a -p 0 --to 1"));
    broker.ok(&words("group seek g --topic a --to end"));
    for (line, prints) in [
        ("kafka-topics --list --exclude-internal", "a\nb\n"),
        ("kafka-topics --list --topic b,c.*", "b\n"),
        ("kafka-topics --describe --under-replicated-partitions", ""),
        ("kafka-consumer-groups --list", "g\n"),
        ("kafka-get-offsets --topic a", "a:0:3\na:1:0\n"),
        ("kafka-get-offsets --topic a --time -2", "a:0:1\na:1:0\n"),
        ("kafka-get-offsets --topic a --time 2500", "a:0:2\n"),
        (
            "kafka-get-offsets --topic-partitions a:-1,b:1-",
            "a:0:3\nb:1:0\n",
        ),
        (
            "kcat -Q -t a:0:-1 -t b:1:-2",
            "a [0] offset 3\nb [1] offset 0\n",
        ),
        ("kcat -Q -t a:0:3001", "a [0] offset -1\n"),
    ] {
        assert_eq!(broker.ok(&words(line)), prints, "{line}");
    }
    let described = broker.ok(&words("kafka-topics --describe --topic b"));
    let lines: Vec<_> = described.lines().collect();
    assert!(
        lines[0].contains("\tPartitionCount: 2\tReplicationFactor: 1\tConfigs: "),
        "{described}"
    );
    assert!(
        lines[2].starts_with("\tTopic: b\tPartition: 1\tLeader: 1\tReplicas: 1\tIsr: 1"),
        "{described}"
    );
    broker.fails(&words("kafka-topics --describe --topic c"));
    broker.fails(&words("kafka-get-offsets --topic c"));

    let directories = broker.ok(&words(
        "kafka-log-dirs --describe --topic-list a --broker-list 1",
    ));
    let json: Value =
        serde_json::from_str(directories.lines().nth(2).expect("three lines")).expect("JSON");
    let partitions = json["brokers"][0]["logDirs"][0]["partitions"]
        .as_array()
        .expect("a list");
    let names: Vec<_> = partitions.iter().map(|it| &it["partition"]).collect();
    assert_eq!(names, ["a-0", "a-1"]);
}

#[test]
fn kafka_configs_changes_the_defaults_of_brokers() {
    let (_dir, broker) = broker();
    let defaults = "kafka-configs --entity-type brokers --entity-default";
    let altered = broker.ok(&words(&format!(
        "{defaults} --alter --add-config message.max.bytes=8000000"
    )));
    assert_eq!(
        altered,
        "Completed updating default config for brokers in the cluster.\n"
    );
    let inherited = broker.ok(&words(
        "kafka-configs --describe --entity-type topics --entity-name a --all",
    ));
    assert!(
        inherited.contains(
            "\n  max.message.bytes=8000000 sensitive=false synonyms={DYNAMIC_DEFAULT_BROKER_CONFIG:"
        ),
        "{inherited}"
    );
    broker.ok(&words(&format!(
        "{defaults} --alter --delete-config message.max.bytes"
    )));
    let described = broker.ok(&words(&format!("{defaults} --describe")));
    assert_eq!(
        described,
        "Default configs for brokers in the cluster are:\n"
    );
    let rejected = broker.fails(&words(&format!(
        "{defaults} --alter --add-config message.max.bytes=many"
    )));
    assert!(
        rejected.contains("cannot alter the configs of brokers"),
        "{rejected}"
    );
}

#[test]
fn kcat_starts_a_group_at_its_position_despite_committed_offsets() {
    let (_dir, broker) = broker();
    broker.ok(&words("group seek g --topic a --to end"));
    let read = said(&mut broker.command(&words("kcat -G g -o beginning -e a")));
    assert_eq!(
        (read.code, read.stdout.as_str()),
        (Some(0), "1\n2\n3\n"),
        "{read:?}"
    );
}

#[test]
fn producers_write_the_records_of_the_original() {
    let (dir, broker) = broker();
    broker.ok(&words("topic create k -p 3"));
    let file = dir.path().join("lines");
    let file = file.to_str().expect("text");
    // The partitions are those that kcat 1.7 selects.
    std::fs::write(file, "k1:\nk2:\nk3:\nk4:\nk5:\nk6:\n").expect("written");
    assert_eq!(broker.ok(&["kcat", "-P", "-t", "k", "-K:", "-l", file]), "");
    let placed = broker.all("k", "%k %p\\n");
    let mut placed: Vec<_> = placed.lines().collect();
    placed.sort_unstable();
    assert_eq!(placed, ["k1 1", "k2 0", "k3 2", "k4 2", "k5 1", "k6 0"]);

    std::fs::write(file, "a\n\n \nb\r\n").expect("written");
    broker.ok(&["kcat", "-P", "-t", "lines", "-k", ".id", "-l", file]);
    assert_eq!(broker.all("lines", "%k=%s;"), ".id=a;.id= ;.id=b\r;");

    let script = "kafka-console-producer --topic keyed --property parse.key=true";
    let mut command = broker.command(&words(script));
    let rejected = said(command.stdin(std::fs::File::open(file).expect("written")));
    assert_eq!(rejected.code, Some(1), "{rejected:?}");
    assert!(rejected.stderr.contains("no delimiter"), "{rejected:?}");
}
