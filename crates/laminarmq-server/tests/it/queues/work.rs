//! `laminarmq queue work`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

use super::{Mails, words};
use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::demo::Demo;
use laminarmq_testkit::commands::{laminarmq, said};
use laminarmq_testkit::free_port_block;

/// Prints its job, and ends when the file `go` exists, or the directory of the test is gone.
const UNTIL_GO: &str = r#"echo "$(cat)"; while [ ! -e go ] && [ -e data ]; do sleep 0.05; done"#;

impl Mails {
    fn worker(&self, flags: &str, script: &str) -> Command {
        let mut command = self.broker.command(&["queue", "work", "mails"]);
        command.args(words(flags)).args(["--", "sh", "-c", script]);
        command.current_dir(self.dir.path()).process_group(0);
        command
    }

    fn go(&self) {
        fs::write(self.dir.path().join("go"), "").expect("written");
    }
}

/// Returns the rest of the output.
#[track_caller]
fn succeeds(worker: Running) -> String {
    let (status, stdout, stderr) = worker.end();
    assert!(status.success(), "{status}: {stderr}");
    stdout
}

#[test]
fn exit_code_decides_the_outcome_and_redrive_returns_dead_letters() {
    let mails = Mails::create("--max-deliveries 2 --backoff 0s");
    mails.send(&["0", "1", "65", "kill"]);
    let script = r#"job=$(cat); echo "$LAMINARMQ_QUEUE $LAMINARMQ_JOB_ID $LAMINARMQ_JOB_DELIVERIES"
                    [ $job = kill ] && kill -9 $$; exit $job"#;
    let output = succeeds(Running::start(&mut mails.worker("-e --json", script)));
    let mut lines: Vec<&str> = output.lines().collect();
    let summary: Value = serde_json::from_str(lines.pop().expect("a line")).expect("JSON");
    assert_eq!(
        summary,
        json!({ "queue": "mails", "accepted": 1, "released": 4, "rejected": 1, "postponed": 0, "unconfirmed": 0 })
    );
    lines.sort_unstable();
    let deliveries = ["0-0 1", "0-1 1", "0-1 2", "0-2 1", "0-3 1", "0-3 2"];
    assert_eq!(
        lines,
        deliveries.map(|delivery| format!("mails {delivery}"))
    );

    assert_eq!(
        mails.ok("queue redrive mails"),
        "moved 3 dead letters to queue `mails`\n"
    );
    let mut jobs = mails.peek("mails");
    jobs.sort();
    assert_eq!(jobs, ["1 ready 0", "65 ready 0", "kill ready 0"]);
    assert_eq!(mails.count("dead"), 0);
}

#[test]
fn command_reads_the_exact_bytes_or_json() {
    let mails = Mails::create("");
    let file = mails.dir.path().join("job");
    fs::write(&file, b"$(exit 1) '\"\0\xff\r\n".repeat(20_000)).expect("written");
    mails.ok(&format!(
        "queue send mails --input whole {}",
        file.display()
    ));
    mails.ok("queue send mails -k ada -H trace:7 --value hello");
    let compared = said(&mut mails.worker("-n 1 -j 4", "cmp - job"));
    assert_eq!(compared.stderr, "accepted 1 job, released 0, rejected 0\n");
    let job: Value = serde_json::from_str(&mails.ok("queue work mails -q -e --input json -- cat"))
        .expect("JSON");
    assert_eq!(
        [&job["key"], &job["headers"][0]["value"], &job["value"]],
        ["ada", "7", "hello"]
    );
}

#[test]
fn command_that_cannot_start_uses_no_delivery() {
    let mails = Mails::create("--max-deliveries 1");
    mails.says("queue work mails -e -- no-such-program", 1, "cannot start");
    mails.send(&["a", "b"]);
    let script = mails.dir.path().join("script");
    fs::write(&script, "#!/no/such/interpreter\n").expect("written");
    fs::set_permissions(&script, Permissions::from_mode(0o755)).expect("changed");
    mails.says(
        &format!("queue work mails -e -j 2 -- {}", script.display()),
        1,
        "the job stays",
    );
    assert_eq!(mails.peek("mails"), ["a ready 0", "b ready 0"]);
}

#[test]
fn signal_to_the_process_group_lets_running_commands_finish() {
    for signal in [Signal::INT, Signal::TERM] {
        let mails = Mails::create("--lease 10m");
        mails.send(&["a", "b", "c"]);
        let mut worker = Running::start(&mut mails.worker("-j 2", UNTIL_GO));
        assert!(worker.line().and(worker.line()).is_some());
        let group = Pid::from_raw(worker.pid().cast_signed()).expect("not 0");
        kill_process_group(group, signal).expect("it runs");
        assert_eq!(mails.peek("mails"), ["a held 1", "b held 1", "c ready 0"]);
        mails.go();
        assert_eq!(succeeds(worker), "");
        assert_eq!(mails.peek("mails"), ["c ready 0"]);
    }
}

#[test]
fn second_signal_kills_the_commands_and_releases_their_jobs() {
    let mails = Mails::create("--lease 1h");
    mails.send(&["a"]);
    let mut worker = Running::start(&mut mails.worker("", UNTIL_GO));
    assert_eq!(worker.line().as_deref(), Some("a"));
    worker.signal(Signal::TERM);
    worker.signal(Signal::INT);
    // The output ends only when the command has ended too.
    assert_eq!(worker.end().0.code(), Some(1));
    assert_eq!((mails.count("unfinished"), mails.count("held")), (1, 0));
}

#[test]
fn lease_is_extended_while_the_command_runs() {
    let mails = Mails::create("--lease 6s --backoff 0s");
    mails.send(&["slow"]);
    let mut worker = Running::start(&mut mails.worker("-j 2 -e", UNTIL_GO));
    assert_eq!(worker.line().as_deref(), Some("slow"));
    // Without an extension, the first job would return before this one.
    mails.ok("queue send mails --value next --delay 7s");
    assert_eq!(worker.line().as_deref(), Some("next"));
    mails.go();
    assert_eq!(succeeds(worker), "");
}

#[test]
fn job_that_ends_while_the_broker_is_down_is_accepted_after_its_restart() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (path, address) = (
        dir.path().to_owned(),
        format!("127.0.0.1:{}", free_port_block(1)),
    );
    let start = || Broker::start_with(laminarmq(&path).arg("serve"), &address);
    let mut mails = Mails {
        broker: start(),
        dir,
    };
    mails.ok("queue create mails --lease 10m");
    mails.send(&["a", "b"]);
    let mut worker = Running::start(&mut mails.worker("-e", UNTIL_GO));
    assert_eq!(worker.line().as_deref(), Some("a"));
    drop(mails.broker);
    fs::write(path.join("go"), "").expect("written");
    mails.broker = start();
    assert_eq!(succeeds(worker), "b\n");
    assert_eq!(mails.count("unfinished"), 0);
}

#[test]
fn worker_continues_without_the_only_node_that_it_was_given() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let demo = Demo::start(dir.path());
    let ok = |line| {
        let said = demo.run(dir.path(), &words(line));
        assert_eq!(said.code, Some(0), "{line}: {said:?}");
    };
    ok("queue create mails -p 3 --lease 10m");
    ok("queue send mails --value before");
    let (first, _) = demo.brokers.split_once(',').expect("three addresses");
    let work = format!("queue work mails -n 2 -b {first} -- awk 1");
    let mut worker = Running::start(laminarmq(dir.path()).args(words(&work)));
    assert_eq!(worker.line().as_deref(), Some("before"));
    demo.signal(1, Signal::KILL);
    ok("queue send mails --value after");
    assert_eq!(succeeds(worker), "after\n");
    demo.process.signal(Signal::TERM);
    demo.process.end();
}

#[test]
fn worker_of_a_deleted_queue_fails() {
    let mails = Mails::create("");
    mails.send(&["a"]);
    let mut worker = Running::start(&mut mails.worker("", "echo started"));
    assert!(worker.line().is_some());
    mails.ok("queue delete mails --yes");
    let (status, _, stderr) = worker.end();
    assert!(
        status.code() == Some(1) && stderr.contains("there is no queue"),
        "{stderr}"
    );
}

#[test]
fn closed_output_ends_the_worker_and_fails_no_job() {
    let mails = Mails::create("--max-deliveries 1");
    mails.send(&["a", "b", "c"]);
    let (reader, writer) = std::io::pipe().expect("a pipe");
    let script = "while echo; do sleep 0.05; done; exit 1";
    let mut worker = mails
        .worker("-e -q", script)
        .stdout(writer)
        .spawn()
        .expect("started");
    std::io::Read::read_exact(&mut &reader, &mut [0]).expect("the first command runs");
    drop(reader);
    assert_eq!(worker.wait().expect("ended").code(), Some(1));
    assert_eq!(mails.peek("mails"), ["a ready 0", "b ready 0", "c ready 0"]);
}
