//! A node that cannot write to its disk during a restart waits until it can.

use std::process::Command;

use laminarmq_testkit::cluster::TestCluster;
use laminarmq_testkit::{Deadline, TestDir, eventually, run};

/// Number of restarts, after which another registration of the node does not fit into a file of one block.
const STARTS: usize = 8;
/// If the file `no-room` exists, limits the size of files to one block, until the limit is raised.
const SCRIPT: &str = "[ ! -e no-room ] || ulimit -S -f 1; exec \"$0\" \"$@\"";

#[test]
fn a_node_with_a_full_disk_waits_before_it_registers() {
    let dir = TestDir::new("start-without-room");
    let mut cluster = TestCluster::start_wrapped(&dir, &["sh", "-c", SCRIPT]);
    let broker = &mut cluster.brokers[0];
    for _ in 0..STARTS {
        broker.kill9();
        broker.restart();
    }
    broker.kill9();
    std::fs::write(dir.join("no-room"), "").expect("written");
    broker.begin_restart();
    eventually("the broker logs the error", Deadline::seconds(60), || {
        let output = broker.output();
        assert!(broker.is_running(), "{output}");
        output.contains("File too large").then_some(())
    });
    let pid = broker.pid().to_string();
    let mut raise = Command::new("prlimit");
    let raise = raise.args(["--pid", &pid, "--fsize=unlimited:"]);
    let _ = run(raise, Deadline::seconds(10)).success();
    if let Err(why) = broker.end_restart() {
        panic!("{why}");
    }
}
