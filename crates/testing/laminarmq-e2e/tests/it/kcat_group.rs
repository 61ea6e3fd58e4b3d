//! `consume -g` and kcat in one group.

use std::process::Stdio;

use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::group::{lines_of_both, wait_for_readers};
use laminarmq_testkit::kcat;
use rustix::process::Signal;

#[test]
fn a_member_of_another_client_shares_too() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start(dir.path());
    broker.ok(&["topic", "create", "t", "-p", "2"]);
    let mut ours = Running::start(&mut broker.command(&["consume", "t", "-g", "g", "-o", "start"]));
    wait_for_readers(&broker, 1);
    let mut kcat = kcat(broker.address.parse().expect("an address"));
    kcat.args(["-u", "-q", "-G", "g", "t"]);
    kcat.stdin(Stdio::null());
    let mut theirs = Running::start(&mut kcat);
    wait_for_readers(&broker, 2);
    lines_of_both(&broker, [&mut ours, &mut theirs], ["a", "b"]);
    // Now kcat is the group leader, and our consumer is a follower.
    ours.signal(Signal::INT);
    assert_eq!(ours.end().0.code(), Some(0));
    wait_for_readers(&broker, 1);
    let mut ours = Running::start(&mut broker.command(&["consume", "t", "-g", "g", "-o", "start"]));
    wait_for_readers(&broker, 2);
    lines_of_both(&broker, [&mut ours, &mut theirs], ["c", "d"]);
}
