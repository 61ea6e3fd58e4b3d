//! Under strace: the start that migrates older data is killed at each of its syncs.

use std::fs::File;
use std::os::unix::fs::FileExt;

use laminarmq_testkit::{
    BrokerBuilder, Deadline, TestDir, eventually, laminarmq, run, unpack_release,
};
use serde_json::Value;

const WAIT_SECONDS: u64 = 60;

/// Strace counts the calls of each thread, so each file has its own series of kills.
const FILES: [&str; 3] = [
    "",
    "raft-state",
    "topics/__cluster_metadata-0/00000000000000000067.log",
];

/// A node of a release without a journal, which was killed: a careless migration takes its partitions for lost.
fn unpacked() -> (TestDir, BrokerBuilder) {
    let dir = TestDir::in_memory("migration");
    unpack_release("bab95ba", "node-killed", dir.path());
    // The start of a command that was being written.
    let log = File::options()
        .write(true)
        .open(dir.join("node-1").join(FILES[2]))
        .expect("the log exists");
    log.write_all_at(&[7; 20], log.metadata().expect("a file").len())
        .expect("the file is written");
    let node = BrokerBuilder::new(&dir.join("node-1"));
    (dir, node)
}

/// The level and the sorted records of a node, once it is healthy.
fn contents(node: BrokerBuilder) -> (Value, Vec<String>) {
    let broker = node.start();
    let address = broker.addr().to_string();
    let command = |arguments: &[&str]| {
        let mut command = laminarmq();
        command
            .args(arguments)
            .args(["--json", "--brokers", &address]);
        run(&mut command, Deadline::seconds(WAIT_SECONDS))
    };
    let json = |arguments| -> Value {
        serde_json::from_str(command(arguments).success().text()).expect("JSON")
    };
    eventually("health", Deadline::seconds(WAIT_SECONDS), || {
        command(&["cluster", "health"])
            .status
            .success()
            .then_some(())
    });
    let topics = json(&["topic", "list"]);
    let mut records = Vec::new();
    for topic in topics.as_array().expect("a list") {
        let name = topic["topic"].as_str().expect("a name");
        let read = command(&["consume", name, "-o", "start", "-e"]).success();
        records.extend(read.text().lines().map(str::to_owned));
    }
    records.sort();
    (json(&["cluster", "info"])["feature_level"].clone(), records)
}

#[test]
fn migration_continues_after_a_kill_at_any_sync() {
    let (_dir, node) = unpacked();
    let expected = contents(node);
    assert!(expected.0 == 26 && !expected.1.is_empty(), "{expected:?}");
    for file in FILES {
        for number in 1.. {
            let (dir, node) = unpacked();
            let path = dir.join("node-1").join(file).canonicalize().unwrap();
            let kill = format!("inject=fsync,fdatasync:signal=KILL:when={number}");
            let strace = [
                "strace",
                "-D",
                "-f",
                "-o",
                "/dev/null",
                "-e",
                &kill,
                "-P",
                path.to_str().unwrap(),
            ];
            if node.clone().wrapper(&strace).try_start().is_ok() {
                assert!(number > 1, "{file:?} is not synced");
                break;
            }
            assert!(contents(node) == expected, "sync {number} of {file:?}");
        }
    }
}
