//! `laminarmq queue job` and `queue move`.

use laminarmq_testkit::commands::broker::Running;
use laminarmq_testkit::commands::said;
use serde_json::json;

use super::{Mails, until, words};

impl Mails {
    /// The text of the line with this label in the output of `queue job`.
    #[track_caller]
    fn field(&self, job: &str, label: &str) -> String {
        let page = self.ok(&format!("queue job {job}"));
        let text = page.lines().find_map(|line| line.strip_prefix(label));
        text.expect(&page).trim().to_owned()
    }
}

#[test]
fn a_job_says_why_it_waits_and_until_when_it_is_held() {
    let mails = Mails::create("--order key");
    for _ in 0..2 {
        mails.ok("queue send mails -k ada --value x");
    }
    assert!(mails.field("mails 0-0", "waits").contains("no worker"));
    assert!(
        mails
            .field("mails 0-1", "waits")
            .contains("earlier job 0-0")
    );
    let wait = &mails.json("queue job mails 0-1")["waits"][0];
    assert_eq!(
        (&wait["cause"], &wait["job"]),
        (&json!("key"), &json!("0-0"))
    );
    mails.ok("queue pause mails");
    assert_eq!(
        mails.field("mails 0-0", "waits"),
        "because the queue is paused"
    );
    mails.ok("queue resume mails");

    // The command runs for as long as its worker does.
    let script = "echo started; while kill -0 $PPID; do sleep 0.1; done 2>/dev/null";
    let work = [
        "queue", "work", "mails", "-n", "1", "--", "sh", "-c", script,
    ];
    let mut worker = Running::start(&mut mails.broker.command(&work));
    assert_eq!(worker.line().as_deref(), Some("started"));
    let held = mails.json("queue job mails 0-0");
    assert!(
        held["held_until"].as_i64() > held["timestamp"].as_i64(),
        "{held}"
    );
    assert!(mails.field("mails 0-0", "held until").starts_with('2'));
}

#[test]
fn a_finished_job_says_how_it_has_ended_also_after_a_restart() {
    let mails = Mails::create("");
    mails.send(&["good", "bad", "unwanted"]);
    mails.ok("queue cancel mails 0-2");
    let script = r"grep -q good || { printf 'first\n\tat \033[2J\n' >&2; exit 65; }";
    let work = [
        "queue", "work", "mails", "-n", "2", "--", "sh", "-c", script,
    ];
    assert_eq!(said(&mut mails.broker.command(&work)).code, Some(0));
    until("a dead letter", || mails.count("unfinished") == 0);

    let mails = mails.restart();
    assert_eq!(mails.field("mails 0-0", "state"), "accepted");
    assert_eq!(mails.field("mails 0-2", "state"), "cancelled");
    let dead = mails.json("queue job mails 0-1");
    assert_eq!(
        [&dead["state"], &dead["outcome"], &dead["letter"]],
        ["finished", "dead", "0-0"]
    );
    let state = mails.field("mails 0-1", "state");
    let command = state.split('`').nth(1).expect(&state);
    let letter = mails.ok(command.trim_start_matches("laminarmq "));
    let detail = "value       bad\ndetail      first\n                at \\x1b[2J\n";
    assert!(letter.ends_with(detail), "{letter}");
}

#[test]
fn a_moved_job_keeps_its_id_and_gets_the_new_time() {
    let mails = Mails::create("--max-delay 3h");
    mails.ok("queue send mails --value x --id seven --delay 1h");
    mails.says("queue move mails 0-0 --delay 4h", 1, "at most 3h");
    let moved = mails.json("queue move mails --id seven --delay 2h");
    let job = mails.json("queue job mails --id seven");
    assert_eq!(
        (&job["job"], &job["due_ms"]),
        (&moved["job"], &moved["due_ms"])
    );
    assert_eq!(
        mails.json("queue job mails 0-0")["replaced_by"],
        moved["job"]
    );
    mails.says("queue move mails 0-0 --delay 1m", 1, "0-1");
    assert_eq!(mails.count("unfinished"), 1);

    let now = mails.ok("queue move mails 0-1 --delay 0");
    assert!(
        words(&now).ends_with(&words("job 0-2 of queue `mails`")),
        "{now}"
    );
    assert_eq!(mails.ok("queue work mails -q -n 1 -- cat"), "x");
}
