//! A command that can know that it will fail stores nothing first.

use std::fs;
use std::process::{Command, Stdio};

use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::{Said, said};
use laminarmq_testkit::{Deadline, eventually};
use tempfile::TempDir;

const INDENTED: &str = "{\n  \"to\": \"ada\"\n}\n";

/// A broker with the queue `mails`.
struct Setup {
    broker: Broker,
    dir: TempDir,
}

impl Setup {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let broker = Broker::start(dir.path());
        broker.ok(&["queue", "create", "mails"]);
        Self { broker, dir }
    }

    /// Runs a line of a shell, in which `run` is the binary, and the file `input` has this content.
    fn shell(&self, line: &str, input: &str) -> Said {
        fs::write(self.dir.path().join("input"), input).expect("written");
        let binary = self.broker.command(&[]);
        let script = format!(
            "run() {{ \"$0\" \"$@\" -b {}; }}; {line}",
            self.broker.address
        );
        let mut shell = Command::new("sh");
        for (name, value) in binary.get_envs() {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }
        shell.current_dir(self.dir.path()).stdin(Stdio::null());
        said(shell.args(["-c", &script]).arg(binary.get_program()))
    }

    fn jobs(&self) -> String {
        self.broker.all("mails", "%s;")
    }
}

#[test]
fn a_wrong_input_writes_no_record() {
    let setup = Setup::new();
    let windows = format!("\u{feff}{}", INDENTED.replace('\n', "\r\n"));
    let long_id = format!("{{\"id\":1}}\n{{\"id\":\"{}\"}}", "x".repeat(1000));
    #[rustfmt::skip]
    let cases = [
        ("run queue send mails input --id a", INDENTED, "--input whole"),
        ("run queue send mails input --id a -q", &windows, "--input whole"),
        ("run queue send mails input --id a --on-error skip", INDENTED, "--input whole"),
        ("run queue send mails --id a < input", INDENTED, "--input whole"),
        ("cat input | run queue send mails --id a", INDENTED, "--input whole"),
        ("run queue send mails --id a --input json-values --value [1,2]", "", "one id"),
        ("run queue send mails input --id .id", "{\"id\":1}\n{\"id\":null}", "line 2"),
        ("run queue send mails input --id .id", &long_id, "line 2"),
        ("run produce mails --input csv < input", "a,b\nx,y\nz\n", "line 3"),
        ("run produce mails input --input json", "{\"value\":\"a\"}\n{\"value\":\"b\",\"partition\":99}", "line 2"),
    ];
    for (line, input, cause) in cases {
        let Said { code, stderr, .. } = setup.shell(line, input);
        assert_eq!(
            (code, setup.jobs().as_str()),
            (Some(1), ""),
            "{line}: {stderr}"
        );
        assert!(
            stderr.contains(cause) && stderr.contains("nothing was written"),
            "{line}: {stderr}"
        );
    }
    setup.shell("run queue send mails input --id a --input whole", INDENTED);
    assert_eq!(setup.jobs(), format!("{INDENTED};"));
}

#[test]
fn a_checked_input_is_written_once() {
    let setup = Setup::new();
    for (line, input) in [
        (
            "{ read -r title; run queue send mails --id .id; } < input",
            "title\n{\"id\":1}\n",
        ),
        (
            "cat input | run queue send mails --id b --skip-blank",
            "\nb\n\n",
        ),
        ("run queue send mails --id c --value c", ""),
    ] {
        let sent = setup.shell(line, input);
        assert_eq!(sent.code, Some(0), "{line}: {sent:?}");
    }
    assert_eq!(setup.jobs(), "{\"id\":1};b;c;");
}

#[test]
fn a_pipe_that_stays_open_is_sent() {
    let setup = Setup::new();
    for (id, job) in [(".id", "{\"id\":1}"), ("fixed", "only")] {
        let mut command = setup
            .broker
            .command(&["queue", "send", "mails", "--id", id]);
        let mut sending = Running::start(command.stdin(Stdio::piped()));
        sending.write(&format!("{job}\n"));
        eventually("the job is stored", Deadline::seconds(60), || {
            setup.jobs().contains(job).then_some(())
        });
    }
}

#[test]
fn a_wrong_later_name_changes_no_topic() {
    let Setup { broker, dir: _dir } = Setup::new();
    broker.ok(&["topic", "create", "old"]);
    let partitions = || broker.ok(&["topic", "describe", "old", "--json"]);
    let before = partitions();
    broker.fails(&["topic", "create", "new", "old"]);
    broker.fails(&["topic", "describe", "new"]);
    broker.fails(&["topic", "add-partitions", "old", "missing", "-p", "2"]);
    assert_eq!(partitions(), before);
}
