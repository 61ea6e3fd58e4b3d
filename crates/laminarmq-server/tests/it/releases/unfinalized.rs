//! What the command line does with a cluster that still has the feature level of the previous release.

use std::fs;

use laminarmq_testkit::commands::{ok, said};

use super::Fixture;
use super::checks::Cluster;

#[test]
fn schedules_and_rates_ask_for_the_upgrade() {
    let fixture = Fixture::unpack("9b54aee8", "node-stopped");
    let nodes = fixture.start();
    let cluster = Cluster::new(fixture.dir.path(), &nodes, &fixture.manifest);
    let file = "[queues.new.schedules.s]\nevery = '1h'\nvalue = 'x'";
    fs::write(fixture.dir.join("new.toml"), file).expect("written");
    for line in [
        "queue schedule list",
        "queue schedule set mails s --every 1h --value x",
        "queue create new --rate 10/s",
        "queue alter mails --burst 2",
        "queue pause mails --for 1h",
        "queue move mails 0-0 --delay 1h",
        "apply new.toml",
    ] {
        let refused = said(&mut cluster.command(line));
        assert!(
            refused.code == Some(1) && refused.stderr.contains("cluster finalize-upgrade"),
            "{line}: {refused:?}"
        );
    }
    assert!(ok(&mut cluster.command("cluster export")).contains("[queues.mails]"));
}
