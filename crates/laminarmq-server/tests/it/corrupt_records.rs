//! `topic discard-corrupt`, and what `cluster health` says before it.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::thread;

use laminarmq_testkit::{Deadline, eventually, free_port_block};
use serde_json::Value;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{laminarmq, said};

/// Three of them fill a segment.
const RECORD_BYTES: usize = 400_000;
const RECORDS: u64 = 8;

fn start(directory: &Path) -> Broker {
    let mut command = laminarmq(directory);
    command.args(["serve", "--scrub-interval", "1s"]);
    Broker::start_with(&mut command, "127.0.0.1:0")
}

/// The stores of the topic `t`, oldest first.
fn segments(directory: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(directory.join("data/topics/t-0")).expect("readable");
    let mut stores: Vec<_> = files.map(|it| it.expect("an entry").path()).collect();
    stores.retain(|it| it.extension().is_some_and(|it| it == "log"));
    stores.sort();
    stores
}

fn fill(broker: &Broker) {
    for _ in 0..RECORDS {
        broker.produce(&["t"], "x".repeat(RECORD_BYTES).as_bytes());
    }
}

fn offsets(broker: &Broker, range: &str) -> Vec<u64> {
    let text = broker.ok(&["consume", "t", "-o", range, "-e", "-f", "%o\n"]);
    text.lines()
        .map(|it| it.parse().expect("an offset"))
        .collect()
}

/// Waits until health names the command, and returns the range that this lists.
fn listed(broker: &Broker) -> Range<u64> {
    let health = eventually("the report", Deadline::seconds(60), || {
        let health = said(&mut broker.command(&["cluster", "health"]));
        Some(health).filter(|it| it.stdout.contains("topic discard-corrupt t -p 0"))
    });
    assert_eq!(health.code, Some(1), "{health:?}");
    let asked = said(&mut broker.command(&["topic", "discard-corrupt", "t", "--json"]));
    assert!(
        asked.code == Some(1) && asked.stderr.contains("--yes"),
        "{asked:?}"
    );
    let list: Value = serde_json::from_str(&asked.stdout).expect("JSON");
    assert_eq!(list["discarded"], false);
    let offset = |name| {
        list["partitions"][0]["lost"][0][name]
            .as_u64()
            .expect("a range")
    };
    offset("start_offset")..offset("end_offset")
}

/// Returns the offsets that were discarded.
fn discard_after(damage: impl FnOnce(&[PathBuf])) -> Range<u64> {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = start(dir.path());
    broker.ok(&["topic", "create", "t", "-c", "segment.bytes=1048576"]);
    fill(&broker);
    broker.stop();
    damage(&segments(dir.path()));

    let broker = start(dir.path());
    let lost = listed(&broker);
    broker.produce(&["t"], b"new\n");
    let after = offsets(&broker, &lost.end.to_string());
    assert_eq!(after, Vec::from_iter(lost.end..=RECORDS));
    let before = broker.ok(&[
        "consume",
        "t",
        "-o",
        "start",
        "-n",
        &lost.start.to_string(),
        "-f",
        "%o\n",
    ]);
    assert_eq!(before.lines().count() as u64, lost.start);

    broker.ok(&["topic", "discard-corrupt", "t", "--yes"]);
    let kept = Vec::from_iter((0..lost.start).chain(after));
    assert_eq!(offsets(&broker, "start"), kept);
    broker.stop();
    let broker = start(dir.path());
    assert_eq!(offsets(&broker, "start"), kept);
    broker.ok(&["cluster", "health"]);
    assert!(
        broker
            .ok(&["topic", "discard-corrupt", "t"])
            .starts_with("no corrupt segments")
    );
    let internal = broker.fails(&["topic", "discard-corrupt", "__consumer_offsets", "--yes"]);
    assert!(internal.contains("backup"), "{internal}");
    lost
}

fn flip_a_bit(segments: &[PathBuf]) {
    let mut bytes = fs::read(&segments[1]).expect("readable");
    bytes[RECORD_BYTES / 2] ^= 1;
    fs::write(&segments[1], bytes).expect("writable");
}

#[test]
fn record_with_a_flipped_bit_is_discarded() {
    assert_eq!(discard_after(flip_a_bit), 3..4);
}

#[test]
fn cluster_discards_only_once_all_replicas_have_no_copy() {
    let directories = [(); 3].map(|()| tempfile::tempdir().expect("a directory"));
    let port = free_port_block(6);
    let members = [1, 2, 3].map(|node| format!("{node}@127.0.0.1:{}", port + 2 + node));
    let node = |index: u16| {
        let mut command = laminarmq(directories[usize::from(index)].path());
        command.args([
            "serve",
            "--scrub-interval",
            "1s",
            "--cluster",
            &members.join(","),
        ]);
        command.args(["--node-id", &(index + 1).to_string()]);
        Broker::start_with(&mut command, &format!("127.0.0.1:{}", port + index))
    };
    // A node is ready only together with a majority.
    let start = |count| -> Vec<Broker> {
        thread::scope(|scope| {
            let starting: Vec<_> = (0..count).map(|it| scope.spawn(move || node(it))).collect();
            starting
                .into_iter()
                .map(|it| it.join().expect("it starts"))
                .collect()
        })
    };
    let nodes = start(3);
    let config = ["-c", "segment.bytes=1048576", "-c", "min.insync.replicas=3"];
    nodes[0].ok(&[&["topic", "create", "t", "-r", "3"], &config[..]].concat());
    fill(&nodes[0]);
    nodes.into_iter().for_each(Broker::stop);
    directories
        .iter()
        .for_each(|it| flip_a_bit(&segments(it.path())));

    let nodes = start(2);
    let rejected = nodes[0].fails(&["topic", "discard-corrupt", "t", "--yes"]);
    assert!(rejected.contains("may have a copy"), "{rejected}");
    let third = node(2);
    assert_eq!(listed(&third), 3..4);
    third.ok(&["topic", "discard-corrupt", "t", "--yes"]);
    assert_eq!(offsets(&third, "start"), [0, 1, 2, 4, 5, 6, 7]);
}

#[test]
fn records_of_a_deleted_segment_are_discarded() {
    let lost = discard_after(|segments| fs::remove_file(&segments[1]).expect("it exists"));
    assert_eq!(lost, 3..6);
}

#[test]
fn truncated_end_of_the_log_is_discarded() {
    let lost = discard_after(|segments| {
        let last = fs::File::options()
            .write(true)
            .open(segments.last().expect("a segment"));
        let length = RECORD_BYTES as u64 * 3 / 2;
        last.and_then(|it| it.set_len(length)).expect("writable");
    });
    assert_eq!(lost, 7..8);
}
