//! The load generator continues when a node is killed.

use laminarmq_testkit::commands::broker::Running;
use laminarmq_testkit::commands::demo::Demo;
use laminarmq_testkit::commands::laminarmq;
use rustix::process::Signal;
use serde_json::Value;

#[test]
fn producers_and_consumers_follow_the_new_leaders() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let dir = dir.path();
    let demo = Demo::start(dir);
    let ok = |arguments: &[&str]| {
        let said = demo.run(dir, arguments);
        assert_eq!(said.code, Some(0), "{arguments:?}: {said:?}");
    };
    ok(&["topic", "create", "t", "-p", "12", "-r", "3"]);
    let arguments = "bench --json --topic t --mode both --producers 2 --records 5000 --rate 1000 --batch-size 10 -b";
    let bench = Running::start(laminarmq(dir).args(arguments.split(' ')).arg(&demo.brokers));
    ok(&["consume", "t", "-o", "start", "-n", "1", "-f", "%o"]);
    demo.signal(2, Signal::KILL);

    let (status, report, errors) = bench.end();
    assert!(status.success() && errors.contains("retrying"), "{errors}");
    let report: Value = serde_json::from_str(&report).expect("JSON");
    assert_eq!(report["read_back"]["found"], 5000, "{report}");
    let doubled = report["read_back"]["doubled"].as_u64().expect("a number");
    assert_eq!(report["consumed"]["records"], 5000 + doubled, "{report}");
    demo.process.signal(Signal::TERM);
    assert_eq!(demo.process.end().0.code(), Some(0));
}
