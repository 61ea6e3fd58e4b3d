//! A reader of the broker's log that stops reading.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Stdio};

use laminarmq_testkit::commands::{laminarmq, said};
use rustix::process::{Pid, Signal, kill_process};

struct KilledOnDrop(Child);

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

#[test]
fn broker_serves_and_stops_while_the_pipe_of_its_log_is_full() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut serve = laminarmq(dir.path());
    serve.args(["serve", "--listen", "127.0.0.1:0", "--http", "off"]);
    let broker = serve.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut broker = KilledOnDrop(broker.expect("started"));
    let stdout = BufReader::new(broker.0.stdout.take().expect("piped"));
    let mut lines = stdout.lines().map_while(Result::ok);
    let address = lines.find_map(|line| Some(line.strip_prefix("ready kafka=")?.to_owned()));
    let address = address.expect("it is ready");
    let address = address.split(' ').next().expect("an address");

    // Each creation is logged with its name. A pipe holds 64 KiB.
    let names = (0..250).map(|number| format!("{number:0>240}"));
    let mut create = laminarmq(dir.path());
    create.args(["topic", "create", "-b", address]).args(names);
    assert_eq!(said(&mut create).code, Some(0));

    kill_process(Pid::from_child(&broker.0), Signal::TERM).expect("it runs");
    assert!(broker.0.wait().expect("it ends").success());
    let (mut stderr, mut log) = (broker.0.stderr.take().expect("piped"), String::new());
    stderr.read_to_string(&mut log).expect("text");
    assert!(!log.contains("shutdown complete"), "the pipe was not full");
}
