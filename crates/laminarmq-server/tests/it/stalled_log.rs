//! A reader of the broker's log that stops reading.

use std::io::{self, BufRead, BufReader, ErrorKind, PipeWriter, Read, Write};
use std::process::{Child, Stdio};

use laminarmq_testkit::commands::{laminarmq, said};
use rustix::io::ioctl_fionbio;
use rustix::process::{Pid, Signal, kill_process};

struct KilledOnDrop(Child);

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        let _ = (self.0.kill(), self.0.wait());
    }
}

/// Writes to a pipe until each further write blocks.
fn fill(mut pipe: PipeWriter) {
    ioctl_fionbio(&pipe, true).expect("a pipe");
    let error = loop {
        if let Err(error) = pipe.write_all(b"\n") {
            break error;
        }
    };
    assert_eq!(error.kind(), ErrorKind::WouldBlock);
    // The broker's end of the pipe shares this flag.
    ioctl_fionbio(&pipe, false).expect("a pipe");
}

#[test]
fn broker_serves_and_stops_while_the_pipe_of_its_log_is_full() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut serve = laminarmq(dir.path());
    serve.args(["serve", "--listen", "127.0.0.1:0", "--http", "off"]);
    let (mut stderr, log_writer) = io::pipe().expect("a pipe");
    let filler = log_writer.try_clone().expect("a descriptor");
    let broker = serve.stdout(Stdio::piped()).stderr(log_writer).spawn();
    // The command holds the writing end, which would keep the pipe from ending.
    drop(serve);
    let mut broker = KilledOnDrop(broker.expect("started"));
    let stdout = BufReader::new(broker.0.stdout.take().expect("piped"));
    let mut lines = stdout.lines().map_while(Result::ok);
    let address = lines.find_map(|line| Some(line.strip_prefix("ready kafka=")?.to_owned()));
    let address = address.expect("it is ready");
    let address = address.split(' ').next().expect("an address");

    fill(filler);
    // Each creation is logged.
    let names = (0..5).map(|number| format!("topic-{number}"));
    let mut create = laminarmq(dir.path());
    create.args(["topic", "create", "-b", address]).args(names);
    assert_eq!(said(&mut create).code, Some(0));

    kill_process(Pid::from_child(&broker.0), Signal::TERM).expect("it runs");
    assert!(broker.0.wait().expect("it ends").success());
    let mut log = String::new();
    stderr.read_to_string(&mut log).expect("text");
    assert!(!log.contains("shutdown complete"), "the pipe was not full");
}
