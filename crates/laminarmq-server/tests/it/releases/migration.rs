//! A cluster with older data of which one node does not start.

use std::fs::{self, File};
use std::net::TcpStream;
use std::process::Child;

use laminarmq_testkit::cluster::specs;
use laminarmq_testkit::commands::{laminarmq, ok};
use laminarmq_testkit::{BrokerBuilder, Deadline, eventually};

use super::checks::Cluster;
use super::{Fixture, MIGRATED_LEVEL, WAIT_SECONDS};

struct Killed(Child);

impl Drop for Killed {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts two of the three nodes, and kills them once both wait for the third.
fn start_majority(fixture: &Fixture) {
    let specs = specs(fixture.dir.path(), &[]);
    let members = (1..)
        .zip(&specs)
        .map(|(id, spec)| format!("{id}@{}", spec.peer));
    let members = Vec::from_iter(members).join(",");
    let start = |place: usize| {
        let log = fixture.dir.join(&format!("log-{place}"));
        let node = BrokerBuilder::new(&specs[place].data_dir).listen(specs[place].client);
        let node = node.args(&["--cluster", &members, "--node-id", &(place + 1).to_string()]);
        let mut command = node.args(&fixture.flags(&[])).command();
        let child = command
            .stderr(File::create(&log).expect("a new file"))
            .spawn()
            .expect("the binary starts");
        (Killed(child), log, specs[place].client)
    };
    for (_process, log, address) in &[start(0), start(1)] {
        eventually("the advice", Deadline::seconds(WAIT_SECONDS), || {
            let text = fs::read_to_string(log).expect("the log exists");
            laminarmq_testkit::assert_no_panic(&text);
            let is_advice =
                |line: &str| line.contains("cluster recover") && line.contains("node=3");
            text.lines().any(is_advice).then_some(())
        });
        assert!(TcpStream::connect(address).is_err(), "it admits clients");
    }
}

#[test]
fn migration_waits_for_all_nodes_and_a_recovery_needs_only_the_others() {
    let fixture = Fixture::unpack("bab95ba", "cluster-killed");
    start_majority(&fixture);

    let mut recover = laminarmq(fixture.dir.path());
    ok(recover.args([
        "cluster",
        "recover",
        "--data-dir=new",
        "--yes",
        "node-1",
        "node-2",
    ]));
    let node = BrokerBuilder::new(&fixture.dir.join("new"));
    let recovered = vec![node.args(&fixture.flags(&["--cluster-"])).start()];

    for nodes in [recovered, fixture.start()] {
        let cluster = Cluster::new(fixture.dir.path(), &nodes, &fixture.manifest);
        cluster.has_everything();
        assert_eq!(
            cluster.json("cluster info")["feature_level"],
            MIGRATED_LEVEL
        );
    }
}
