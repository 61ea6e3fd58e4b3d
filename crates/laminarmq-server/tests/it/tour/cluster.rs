//! Three nodes, of which one is killed.

use std::fs;

use laminarmq_testkit::cluster::TestCluster;
use laminarmq_testkit::commands::{laminarmq, ok, words};
use laminarmq_testkit::{Deadline, TestDir, eventually};

#[test]
fn acknowledged_records_survive_the_kill_of_each_leader() {
    let dir = TestDir::new("tour-cluster");
    let mut cluster = TestCluster::start(&dir);
    let brokers = cluster.bootstrap();
    let command = |line: &str| {
        let mut command = laminarmq(dir.path());
        command.args(words(line)).args(["-b", &brokers]);
        command
    };
    ok(&mut command("topic create orders -p 1 -r 3"));
    let mut acknowledged = String::new();
    let mut produce = |value: &str| {
        fs::write(dir.join("input"), value).expect("written");
        ok(&mut command("produce orders input"));
        acknowledged += value;
    };

    // The node that returns after the first kill is needed for the majority after the second one.
    let mut running = vec![0, 1, 2];
    for round in 0..2 {
        produce(&format!("before kill {round}\n"));
        let leader = cluster.leaders(running[0], "orders", &running)[0];
        cluster.brokers[leader].kill9();
        running = (0..3).filter(|node| *node != leader).collect();
        produce(&format!("after kill {round}\n"));
        cluster.restart(&[leader]);
        eventually("a healthy cluster", Deadline::seconds(90), || {
            let health = command("cluster health")
                .output()
                .expect("the binary starts");
            health.status.success().then_some(())
        });
        running.push(leader);
    }
    assert_eq!(ok(&mut command("consume orders -o start -e")), acknowledged);
}
