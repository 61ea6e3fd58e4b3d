//! One node of three is down, and with it a partition that has no other replica: commands show the available data, and
//! name the partitions that are missing.

use std::path::Path;
use std::thread;

use laminarmq_testkit::commands::demo::Demo;
use laminarmq_testkit::commands::{Said, run};
use rustix::process::Signal;
use serde_json::Value;

/// A command waits a few seconds for an election, and a busy host may need several times as long. The attempts are few and
/// have no pause between them, so that a command that does not wait at all uses them up before the election ends.
const ATTEMPTS_MAX: usize = 10;

/// Runs these commands concurrently, because each of them waits for elections. A command is repeated, up to its number of
/// attempts, only while it reports a failure: one that reports success with incomplete output gets no second attempt.
fn all<const N: usize>(dir: &Path, demo: &Demo, commands: [(usize, &[&str]); N]) -> [Said; N] {
    let brokers = &demo.brokers;
    thread::scope(|scope| {
        let running = commands.map(|(attempts, arguments)| {
            scope.spawn(move || {
                let attempt = || run(dir, &[arguments, &["-b", brokers]].concat());
                let mut earlier = (1..attempts).map(|_| attempt());
                earlier
                    .find(|said| said.code != Some(1))
                    .unwrap_or_else(attempt)
            })
        });
        running.map(|command| command.join().expect("no panic"))
    })
}

#[test]
#[expect(clippy::too_many_lines, reason = "older than the limit")]
fn commands_show_available_data_and_name_missing_nodes() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let demo = Demo::start(dir);
    let ok = |arguments: &[&str]| {
        let said = demo.run(dir, arguments);
        assert_eq!(said.code, Some(0), "{arguments:?}: {said:?}");
        said.stdout
    };
    ok(&["topic", "create", "one", "-p", "3", "-r", "1"]);
    ok(&["topic", "create", "three", "-p", "3", "-r", "3"]);
    std::fs::write(dir.join("lines"), "a\nb\nc\n").expect("written");
    for partition in ["0", "1", "2"] {
        ok(&["produce", "one", "lines", "-p", partition]);
    }
    ok(&["produce", "three", "lines"]);
    ok(&[
        "consume", "three", "-g", "readers", "-o", "start", "-n", "3",
    ]);
    // The coordinator of the group fails, so that the commands for groups always meet an election.
    let listed: Value = serde_json::from_str(&ok(&["group", "list", "--json"])).expect("JSON");
    let down = listed[0]["coordinator"].as_u64().expect("a node");
    let down = usize::try_from(down).expect("small");
    let described: Value =
        serde_json::from_str(&ok(&["topic", "describe", "one", "--json"])).expect("JSON");
    let partitions = described["partitions"].as_array().expect("a list");
    let lost = partitions
        .iter()
        .position(|partition| partition["leader"] == down);
    let lost = lost.expect("replicas are spread over the nodes");

    demo.signal(down, Signal::KILL);
    let lost_json = format!("one/{lost}");
    let lost_text = format!("partition {lost} of `one`");
    let [
        groups,
        members,
        describe,
        list,
        info,
        connections,
        health,
        read,
        trim,
        whole,
    ] = all(
        dir,
        &demo,
        [
            (ATTEMPTS_MAX, &["group", "list"]),
            (ATTEMPTS_MAX, &["group", "describe", "readers"]),
            (1, &["topic", "describe", "one"]),
            (ATTEMPTS_MAX, &["topic", "list"]),
            (1, &["cluster", "info", "--json"]),
            (1, &["cluster", "connections"]),
            (1, &["cluster", "health", "--json"]),
            (1, &["consume", "one", "-o", "start", "-e"]),
            (1, &["topic", "trim", "one", "--to", "+1", "--dry-run"]),
            (ATTEMPTS_MAX, &["consume", "three", "-o", "start", "-e"]),
        ],
    );
    assert_eq!(groups.code, Some(0), "{groups:?}");
    assert!(
        groups.stdout.contains("readers") && groups.stderr.contains(&format!("node {down}")),
        "{groups:?}"
    );
    assert_eq!(
        (members.code, whole.code, list.code),
        (Some(0), Some(0), Some(0)),
        "{members:?}"
    );
    assert_eq!(whole.stdout.lines().count(), 3, "{whole:?}");
    for incomplete in [&describe, &read, &trim] {
        assert_eq!(incomplete.code, Some(1), "{incomplete:?}");
        assert!(incomplete.stderr.contains(&lost_text), "{incomplete:?}");
    }
    assert_eq!(
        read.stdout.lines().filter(|line| *line == "a").count(),
        2,
        "{read:?}"
    );
    assert!(
        trim.stdout.starts_with("would delete up to 2 records"),
        "{trim:?}"
    );
    let info: Value = serde_json::from_str(&info.stdout).expect("JSON");
    assert_eq!(info["nodes"][down - 1]["up"], false);
    let has_size = |node: usize| info["nodes"][node - 1]["bytes"].is_u64();
    assert_eq!([1, 2, 3].map(has_size), [1, 2, 3].map(|node| node != down));
    assert!(
        connections.stdout.contains("laminarmq")
            && connections
                .stderr
                .contains(&format!("without node {down} ")),
        "{connections:?}"
    );
    assert_eq!(health.code, Some(1));
    let health: Value = serde_json::from_str(&health.stdout).expect("JSON");
    let leaderless = health["leaderless_partitions"].as_array().expect("a list");
    assert!(leaderless.contains(&Value::from(lost_json)), "{health}");
    // Records without a key go to partitions that have a leader.
    let written = demo.run(dir, &["produce", "one", "lines"]);
    assert_eq!(written.code, Some(0), "{written:?}");

    // The first address may belong to a node that is down or does not respond.
    let first_up = if down == 1 { 2 } else { 1 };
    demo.signal(first_up, Signal::STOP);
    let hangs = demo.run(dir, &["topic", "list"]);
    demo.signal(first_up, Signal::CONT);
    assert_eq!(hangs.code, Some(0), "{hangs:?}");
    demo.process.signal(Signal::TERM);
    assert_eq!(demo.process.end().0.code(), Some(0));
}
