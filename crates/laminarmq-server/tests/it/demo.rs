//! `laminarmq cluster demo` as a new user runs it: three nodes, one of which fails.

use std::time::Duration;

use laminarmq_testkit::commands::Said;
use laminarmq_testkit::commands::demo::Demo;
use rustix::process::Signal;

#[test]
fn the_demo_loses_a_node_and_nothing_else() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let demo = Demo::start(dir.path());
    let export = format!("export LAMINARMQ_BROKERS={}", demo.brokers);
    assert!(demo.text.contains(&export), "{}", demo.text);

    let ok = |arguments: &[&str]| -> Said {
        let said = demo.run(dir.path(), arguments);
        assert_eq!(said.code, Some(0), "{arguments:?}: {said:?}");
        said
    };
    ok(&["topic", "create", "greetings", "-p", "3", "-r", "3"]);
    std::fs::write(dir.path().join("lines"), "one\ntwo\n").expect("written");
    ok(&["produce", "greetings", "lines"]);
    // Each node receives the in-sync replicas from the others within seconds.
    let health = || demo.run(dir.path(), &["cluster", "health"]);
    let mut tries = 0..200;
    while !health().stdout.starts_with("healthy: 3 nodes") {
        assert!(tries.next().is_some(), "{:?}", health());
        std::thread::park_timeout(Duration::from_millis(100));
    }

    demo.signal(1, Signal::KILL);
    ok(&["produce", "greetings", "lines"]);
    let all = ok(&["consume", "greetings", "-o", "start", "-n", "4"]);
    let mut lines: Vec<_> = all.stdout.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["one", "one", "two", "two"]);
    let health = health();
    assert_eq!(health.code, Some(1));
    assert!(health.stdout.contains("node 1 is down"), "{health:?}");

    demo.process.signal(Signal::TERM);
    let (status, _, stderr) = demo.process.end();
    assert_eq!(status.code(), Some(0), "{stderr}");
    assert!(stderr.contains("node 1 ended"), "{stderr}");
}
