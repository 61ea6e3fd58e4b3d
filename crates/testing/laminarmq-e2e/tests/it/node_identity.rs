//! Mistakes with node ids and data directories: two processes with one id, and a disk that is not mounted.

use std::path::Path;
use std::process::Command;
use std::thread;

use laminarmq_testkit::cluster::{NodeSpec, TestCluster, specs};
use laminarmq_testkit::{BrokerBuilder, Client, Deadline, TestDir, run};

fn copy(from: &Path, to: &Path) {
    let mut copy = Command::new("cp");
    let _ = run(copy.arg("-a").args([from, to]), Deadline::seconds(60)).success();
}

/// A service file was copied to another host, without or with the data directory.
#[test]
fn a_second_process_with_the_id_of_a_running_node_exits() {
    let dir = TestDir::new("second-process");
    let nodes = specs(&dir.join(""), &[]);
    let mut cluster = TestCluster::start_at(&nodes);
    let first = &mut cluster.brokers[0];
    first.kill9();
    copy(first.data_dir(), &dir.join("copied"));
    // The other nodes accept the restarted process at once.
    first.restart();

    let members = (1..).zip(&nodes);
    let members: Vec<_> = members
        .map(|(id, node): (u32, &NodeSpec)| format!("{id}@{}", node.peer))
        .collect();
    let members = members.join(",");
    let free = specs(&dir.join(""), &[]);
    let second = |name: &str, place: usize| {
        let peer = free[place].peer.to_string();
        let arguments = [
            "--cluster",
            &members,
            "--node-id",
            "1",
            "--cluster-listen",
            &peer,
        ];
        let mut command = BrokerBuilder::new(&dir.join(name))
            .args(&arguments)
            .command();
        thread::spawn(move || run(&mut command, Deadline::seconds(60)))
    };
    for second in [second("empty", 0), second("copied", 1)] {
        let second = second.join().expect("it exits");
        assert!(!second.status.success());
        let is_named = second.stderr.contains("cannot start as node 1");
        assert!(
            is_named && second.stderr.contains("--node-id"),
            "{}",
            second.stderr
        );
    }
    let first = &mut cluster.brokers[0];
    assert!(first.is_running(), "{}", first.output());
    let client = Client::connect(first.addr());
    client.expect("connected").create_topic("t", 3, &[]);
}
