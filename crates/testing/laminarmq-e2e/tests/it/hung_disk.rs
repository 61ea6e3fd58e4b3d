//! Under strace: the syncs or the writes of one node do not return.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use laminarmq_testkit::{Deadline, eventually, free_port_block};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::secured::Machine;
use laminarmq_testkit::commands::{http, laminarmq, ok, said, words};

const SERVE: &str = "serve --cluster-listen 127.0.0.1:0 --shards 2 --flush-threads 1 \
                     --rebalance-delay none --leader-rebalance-delay 1s";

/// The files whose calls hang, and the records that cause such calls.
struct Target {
    files: &'static [&'static str],
    /// The number of the first call of each thread that hangs.
    first_call: u32,
    record_bytes: usize,
}

/// The log of `t-0`, with records that are too long for the journal.
const LOG: Target = Target {
    files: &["topics/t-0/00000000000000000001.log"],
    first_call: 8,
    record_bytes: 70_000,
};

/// The creation and the extensions of the journal take further syncs.
const JOURNAL: Target = Target {
    files: &["journal-0", "journal-1"],
    first_call: 30,
    record_bytes: 1,
};

impl Target {
    fn line(&self) -> String {
        "x".repeat(self.record_bytes) + "\n"
    }
}

/// Runs the binary so that these calls hang for the target.
fn traced(directory: &Path, calls: &str, target: &Target) -> Command {
    let directory = directory.canonicalize().expect("it exists");
    let mut command = Command::new("strace");
    command.args(["-D", "-f", "-qq", "-o", "/dev/null", "-e"]);
    let first = target.first_call;
    command.arg(format!("inject={calls}:delay_enter=600s:when={first}+"));
    for file in target.files {
        command.arg("-P").arg(directory.join("data").join(file));
    }
    command.arg(laminarmq(&directory).get_program());
    command.current_dir(directory).stdin(Stdio::null());
    command
}

fn faulty(directory: &Path, calls: &str, target: &Target, http: u16) -> Broker {
    let mut command = traced(directory, calls, target);
    command.args(SERVE.split_whitespace());
    command.args(["--http", &format!("127.0.0.1:{http}")]);
    Broker::start_with(&mut command, "127.0.0.1:0")
}

/// The strace of a node. Dropping it ends the fault.
struct Fault(Pid);

impl Fault {
    fn of(node: &Broker) -> Self {
        let status = fs::read_to_string(format!("/proc/{}/status", node.process.pid()));
        let status = status.expect("the node runs");
        let tracer = status.lines().find_map(|it| it.strip_prefix("TracerPid:"));
        let tracer = tracer.and_then(|it| Pid::from_raw(it.trim().parse().ok()?));
        Self(tracer.expect("the node is traced"))
    }
}

impl Drop for Fault {
    fn drop(&mut self) {
        let _ = kill_process(self.0, Signal::KILL);
    }
}

fn json(node: &Broker, arguments: &[&str]) -> Value {
    let stdout = said(node.command(arguments).arg("--json")).stdout;
    serde_json::from_str(&stdout).unwrap_or_default()
}

fn until(what: &str, mut condition: impl FnMut() -> bool) {
    eventually(what, Deadline::seconds(90), || condition().then_some(()));
}

/// Node 1 leads the metadata and the topic, and is the only address that the clients are given.
fn cluster_continues_while_calls_hang(calls: &str, target: &Target, operation: &str) {
    let directories = [(); 3].map(|()| tempfile::tempdir().expect("a directory"));
    let http = free_port_block(1);
    let first = faulty(directories[0].path(), calls, target, http);
    let fault = Fault::of(&first);
    let _others = [1, 2].map(|number| {
        let mut command = laminarmq(directories[number].path());
        command.args(SERVE.split_whitespace());
        Broker::start_with(command.args(["--join", &first.address]), "127.0.0.1:0")
    });
    let health = || json(&first, &["cluster", "health"]);
    let leader = || json(&first, &["topic", "describe", "t"])["partitions"][0]["leader"].clone();
    until("three voters", || health()["nodes_that_may_stop"][2] == 3);
    first.ok(&["topic", "create", "t", "-p", "1", "-r", "3"]);
    first.ok(&["topic", "move", "t", "-p", "0", "--to", "1,2,3"]);
    until("the first leader", || leader() == 1);

    let mut written = 0;
    until("the report", || {
        first.produce(&["t"], target.line().as_bytes());
        written += 1;
        health()["slow_disks"][0]["state"] == "hung"
    });
    let report = health();
    assert_eq!(report["healthy"], false);
    assert_eq!(report["slow_disks"][0]["node"], 1);
    assert_eq!(report["slow_disks"][0]["operation"], operation);
    assert_eq!(http::send(http, "GET /livez", None).status, 200);
    assert!(
        http::send(http, "GET /metrics", None)
            .body
            .contains("\nlaminarmq_disk_slow 1\n")
    );
    until("new leaders", || {
        [leader(), health()["controller"].clone()]
            .iter()
            .all(|it| it == 2 || it == 3)
    });
    first.ok(&["topic", "create", "new", "-p", "3", "-r", "3"]);
    first.produce(&["new"], b"y\n");
    let read = said(&mut first.command(&["consume", "t", "-g", "g", "-o", "start", "-e"]));
    assert_eq!(read.code, Some(0), "{read:?}");
    let is_complete = read.stdout == target.line().repeat(written);
    assert!(is_complete, "{} of {written}", read.stdout.lines().count());

    drop(fault);
    until("the return", || {
        leader() == 1 && health()["healthy"] == true
    });
    first.process.signal(Signal::TERM);
    let log = first.process.end().2;
    assert!(
        log.contains("the disk hangs") && log.contains("the disk responds again"),
        "{log}"
    );
}

#[test]
fn cluster_continues_while_syncs_of_a_node_hang() {
    cluster_continues_while_calls_hang("fdatasync", &LOG, "syncing a log");
}

#[test]
fn cluster_continues_while_syncs_of_the_journal_hang() {
    cluster_continues_while_calls_hang("fdatasync", &JOURNAL, "writing the journal");
}

#[test]
fn cluster_continues_while_writes_of_a_node_hang() {
    cluster_continues_while_calls_hang("/write", &LOG, "writing to a log");
}

#[test]
fn node_with_a_hung_disk_forwards_requests_for_their_users() {
    let machine = Machine::new();
    let password = machine.write("password", "the password of both");
    let node_port = format!("127.0.0.1:{}", free_port_block(1));
    let flags = words("--security sasl_plaintext --flush-threads 1 --rebalance-delay none");
    let mut serve = traced(machine.path(), "fdatasync", &LOG);
    serve.env("XDG_STATE_HOME", "/dev/null");
    serve
        .args(words("serve --http off --shards 2"))
        .args(&flags);
    serve.args([
        "--cluster-listen",
        &node_port,
        "--admin-password-file",
        &password,
    ]);
    let first = Broker::start_with(&mut serve, "127.0.0.1:0");
    let _fault = Fault::of(&first);
    let command = |user: &str, line: &str| {
        let mut command = first.command(&words(line));
        command.args(["--security", "sasl_plaintext", "--user", user]);
        command.args(["--password-file", &password]);
        command
    };
    let admin = |line| ok(&mut command("admin", line));
    let token = machine.write("token", admin("cluster token"));
    let joining = [
        "--cluster-listen",
        "127.0.0.1:0",
        "--join",
        &node_port,
        "--join-token-file",
        &token,
    ];
    let _others = [(); 2].map(|()| Machine::new().serve(&[&flags[..], &joining].concat()));
    let health = || {
        let output = said(&mut command("admin", "cluster health --json")).stdout;
        serde_json::from_str::<Value>(&output).unwrap_or_default()
    };
    until("three voters", || health()["nodes_that_may_stop"][2] == 3);
    ok(command("admin", "user create shop").args(["--new-password-file", &password]));
    admin("acl create --principal shop --produce --topic mine --host 127.0.0.1");
    admin("topic create t -p 1 -r 3");
    let input = machine.write("input", LOG.line());
    until("the report", || {
        said(command("admin", "produce t").stdin(File::open(&input).expect("written")));
        health()["slow_disks"][0]["state"] == "hung"
    });

    until("a new topic", || {
        said(&mut command("shop", "topic create mine -r 2"));
        said(&mut command("shop", "topic list"))
            .stdout
            .contains("mine")
    });
    assert_eq!(
        said(&mut command("shop", "topic create other")).code,
        Some(1)
    );
    let count = |user| {
        let topics: Value =
            serde_json::from_str(&ok(&mut command(user, "topic list --json"))).expect("JSON");
        topics.as_array().expect("a list").len()
    };
    assert_eq!((count("shop"), count("admin")), (1, 2));
}
