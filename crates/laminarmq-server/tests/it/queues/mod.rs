//! `laminarmq queue`.

mod apply;
mod commands;
mod jobs;
mod pacing;
mod schedules;
mod work;

use serde_json::Value;
use tempfile::TempDir;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{said, words};
use laminarmq_testkit::{Deadline, eventually};

#[track_caller]
fn until(what: &str, mut is_reached: impl FnMut() -> bool) {
    eventually(what, Deadline::seconds(60), || is_reached().then_some(()));
}

/// A broker with the queue `mails`.
struct Mails {
    broker: Broker,
    dir: TempDir,
}

impl Mails {
    fn create(flags: &str) -> Self {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let mails = Self {
            broker: Broker::start(dir.path()),
            dir,
        };
        assert_eq!(
            mails.ok(&format!("queue create mails {flags}")),
            "created queue `mails`\n"
        );
        mails
    }

    fn restart(self) -> Self {
        self.broker.stop();
        Self {
            broker: Broker::start(self.dir.path()),
            dir: self.dir,
        }
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        self.broker.ok(&words(line))
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} --json"))).expect("JSON")
    }

    /// Checks the exit code of a command, and a part of its standard error.
    #[track_caller]
    fn says(&self, line: &str, code: i32, text: &str) {
        let said = said(&mut self.broker.command(&words(line)));
        assert!(
            said.code == Some(code) && said.stderr.contains(text),
            "{line}: {said:?}"
        );
    }

    fn send(&self, jobs: &[&str]) {
        for job in jobs {
            self.broker.ok(&["queue", "send", "mails", "--value", job]);
        }
    }

    fn count(&self, state: &str) -> u64 {
        self.json("queue describe mails")[state]
            .as_u64()
            .expect("a number")
    }

    /// The value, state and deliveries of each unfinished job.
    fn peek(&self, queue: &str) -> Vec<String> {
        let summary = |line: &str| {
            let job: Value = serde_json::from_str(line).expect("JSON");
            format!("{} {} {}", job["value"], job["state"], job["deliveries"]).replace('"', "")
        };
        self.ok(&format!("queue peek {queue} --json"))
            .lines()
            .map(summary)
            .collect()
    }
}
