//! `laminarmq queue work` with several queues, and what its commands get and leave behind.

use std::fs;
use std::io::Read as _;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use laminarmq_control::queues::DETAIL_BYTES_MAX;
use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::{ok, said, words};

const PRINT_QUEUE: &str = "echo $LAMINARMQ_QUEUE";
/// Ends when the file `go` exists, or the directory of the test is gone.
const UNTIL_GO: &str = "while [ ! -e go ] && [ -e data ]; do sleep 0.02; done";

/// A broker with the queues `urgent` and `mails`.
struct Shop {
    broker: Broker,
    dir: TempDir,
}

impl Shop {
    fn create(flags: &str) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let broker = Broker::start(dir.path());
        let shop = Self { broker, dir };
        for queue in ["urgent", "mails"] {
            shop.ok(&format!("queue create {queue} {flags}"));
        }
        shop
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        ok(&mut self.broker.command(&words(line)))
    }

    fn fill(&self, queue: &str, count: usize) {
        let file = self.dir.path().join("jobs");
        fs::write(&file, "job\n".repeat(count)).expect("written");
        self.ok(&format!("queue send {queue} {}", file.display()));
    }

    fn worker(&self, arguments: &str, script: &str) -> Command {
        let mut command = self.broker.command(&["queue", "work", "-q"]);
        command.args(words(arguments));
        command.args(["--", "sh", "-c", script]);
        command.current_dir(self.dir.path());
        command
    }

    fn go(&self) {
        fs::write(self.dir.path().join("go"), "").expect("written");
    }

    fn count(&self, queue: &str, state: &str) -> Option<u64> {
        let description = self.ok(&format!("queue describe {queue} --json"));
        serde_json::from_str::<Value>(&description).expect("JSON")[state].as_u64()
    }
}

#[test]
fn urgent_job_is_the_next_one_behind_a_backlog() {
    let shop = Shop::create("");
    shop.fill("mails", 100_000);
    let script = format!("{PRINT_QUEUE}; {UNTIL_GO}");
    let mut worker = Running::start(&mut shop.worker("urgent,mails -n 4", &script));
    assert_eq!(worker.line().as_deref(), Some("mails"));
    shop.fill("urgent", 2);
    assert_eq!(shop.count("mails", "held"), Some(1));
    shop.go();
    assert_eq!(worker.end().1, "urgent\nurgent\nmails\n");
}

#[test]
fn weights_give_both_queues_their_turns() {
    const DELIVERIES: usize = 100;
    let shop = Shop::create("");
    shop.fill("urgent", DELIVERIES);
    shop.fill("mails", DELIVERIES);
    let arguments = format!("mails:1,urgent:4 -n {DELIVERIES}");
    let output = ok(&mut shop.worker(&arguments, PRINT_QUEUE));
    // A correct worker is outside of this range in one of a billion runs.
    let of_mails = output.matches("mails").count();
    assert!((1..DELIVERIES / 2).contains(&of_mails), "{output}");
}

#[test]
fn paused_queue_is_passed_over_and_awaited_until_all_are_empty() {
    let shop = Shop::create("");
    shop.fill("urgent", 1);
    shop.fill("mails", 1);
    shop.ok("queue pause urgent");
    let mut worker = Running::start(&mut shop.worker("urgent,mails -e", PRINT_QUEUE));
    assert_eq!(worker.line().as_deref(), Some("mails"));
    shop.ok("queue resume urgent");
    let (status, stdout, stderr) = worker.end();
    assert!(status.success() && stderr.contains("queue `urgent` is paused"));
    assert_eq!(stdout, "urgent\n");
}

#[test]
fn equal_keys_and_offsets_of_two_queues_do_not_block_each_other() {
    let shop = Shop::create("--order key -p 1");
    for queue in ["urgent", "mails"] {
        shop.ok(&format!("queue send {queue} -k ada --value job"));
    }
    let script = format!("{PRINT_QUEUE}; {UNTIL_GO}");
    let mut worker = Running::start(&mut shop.worker("urgent,mails -e -j 2", &script));
    assert!(worker.line().and(worker.line()).is_some());
    shop.go();
    assert!(worker.end().0.success());
}

#[test]
fn errors_name_the_queue_that_causes_them() {
    let shop = Shop::create("");
    for (queues, code, text) in [
        ("urgent,mail", 1, "there is no queue `mail`"),
        ("urgent,urgent", 2, "is named twice"),
        ("urgent:0,mails", 2, "the weight of a queue"),
        ("urgent,", 2, "the name of the queue is empty"),
    ] {
        let said = said(&mut shop.worker(queues, "true"));
        assert!(
            said.code == Some(code) && said.stderr.contains(text),
            "{said:?}"
        );
    }
    shop.fill("urgent", 1);
    let mut worker = Running::start(&mut shop.worker("urgent,mails", PRINT_QUEUE));
    assert!(worker.line().is_some());
    shop.ok("queue delete mails --yes");
    let stderr = worker.end().2;
    assert!(stderr.contains("there is no queue `mails`"), "{stderr}");
}

#[test]
fn standard_error_is_printed_and_its_end_is_in_the_dead_letter() {
    let shop = Shop::create("");
    shop.fill("mails", 1);
    // A control character has the longest form in JSON.
    let output = format!("first\n{}\nlast\n", "\x01".repeat(200_000));
    fs::write(shop.dir.path().join("output"), &output).expect("written");
    let said = said(&mut shop.worker("urgent,mails -e", "cat output >&2; exit 65"));
    let rest = said.stderr.strip_prefix(&output).expect("all is printed");
    assert!(rest.starts_with("warning: job 0-0 of `mails`"), "{rest}");

    let letter: Value =
        serde_json::from_str(&shop.ok("queue peek dlq.mails --json")).expect("JSON");
    let mut headers = letter["headers"].as_array().expect("a list").iter();
    let detail = headers.find(|header| header["key"] == "__dlq.errors.detail");
    let end = &output[output.len() - DETAIL_BYTES_MAX..];
    assert_eq!(detail.expect("a detail")["value"], end);
}

#[test]
fn child_that_keeps_the_standard_error_outlives_the_worker_and_is_still_printed() {
    let shop = Shop::create("");
    shop.fill("mails", 1);
    let script = format!("({UNTIL_GO}; echo late >&2) >/dev/null &");
    let (mut reader, writer) = std::io::pipe().expect("a pipe");
    let status = shop.worker("mails -n 1", &script).stderr(writer).status();
    assert!(status.expect("started").success());
    shop.go();
    let mut printed = String::new();
    reader.read_to_string(&mut printed).expect("read");
    assert!(printed.ends_with("late\n"), "{printed}");
}

#[test]
fn closed_standard_error_ends_the_worker_and_fails_no_job() {
    let shop = Shop::create("--max-deliveries 1");
    shop.fill("mails", 2);
    let (mut reader, writer) = std::io::pipe().expect("a pipe");
    let script = "while echo >&2; do sleep 0.02; done; exit 1";
    let spawned = shop.worker("mails -e", script).stderr(writer).spawn();
    let mut worker = spawned.expect("started");
    reader.read_exact(&mut [0]).expect("the first command runs");
    drop(reader);
    assert_eq!(worker.wait().expect("ended").code(), Some(1));
    assert_eq!(shop.count("mails", "ready"), Some(2));
}

#[test]
fn only_the_job_of_a_schedule_has_its_variables() {
    let shop = Shop::create("");
    shop.ok("queue send urgent --value plain");
    shop.ok("queue schedule set mails often --every 1s --value sweep");
    let script = "echo $LAMINARMQ_QUEUE ${LAMINARMQ_SCHEDULE-none} ${LAMINARMQ_SCHEDULE_DUE-none}";
    let mut worker = shop.worker("urgent,mails -n 2", script);
    worker.envs([
        ("LAMINARMQ_SCHEDULE", "own"),
        ("LAMINARMQ_SCHEDULE_DUE", "1"),
    ]);
    let output = ok(&mut worker);
    let due = output.strip_prefix("urgent none none\nmails often ");
    let due_ms = due.and_then(|due| due.trim().parse::<u64>().ok());
    assert_eq!(due_ms.map(|due_ms| due_ms % 1000), Some(0), "{output}");
}
