//! `cluster health` for problems that leave every node up and every partition in sync.

use std::path::Path;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{laminarmq, said};

fn node(directory: &Path, arguments: &[&str]) -> Broker {
    let mut command = laminarmq(directory);
    command.args(["serve", "--http", "off", "--cluster-listen", "127.0.0.1:0"]);
    Broker::start_with(command.args(arguments), "127.0.0.1:0")
}

#[test]
fn nodes_that_advertise_one_address_are_not_healthy() {
    let [one, two] = [(); 2].map(|()| tempfile::tempdir().expect("a temporary directory"));
    let first = node(one.path(), &[]);
    let address = first.address.as_str();
    let second = node(two.path(), &["--join", address, "--advertise", address]);

    // The second node is ready, so the first one, which leads the metadata, has committed its address.
    let line = format!("nodes 1,2 advertise one address, {address}");
    let mut attempts = (0..100).map(|_| said(&mut first.command(&["cluster", "health"])));
    let health = attempts.find(|it| it.stdout.contains(&line));
    let health = health.expect("the address is reported");
    assert_eq!(health.code, Some(1), "{health:?}");
    assert!(health.stdout.contains("--advertise"), "{health:?}");
    second.stop();
    first.stop();
}
