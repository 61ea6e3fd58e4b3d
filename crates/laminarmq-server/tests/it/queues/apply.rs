//! Schedules and rates in the files of `laminarmq apply`.

use std::fs;
use std::path::Path;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{laminarmq, run, said};
use serde_json::json;

use super::Mails;

/// It has the spellings of an export.
const BASE: &str = r#"[queues.mails]
partitions = 1
rate = "10/s"
burst = 5

[queues.mails.schedules."a.leap"]
cron = "30 2 29 2 *"
tz = "Europe/Berlin"
value = "7"
missed = "skip"
overlap = "allow"
header = ["kind:a=b", "to:ada"]

[queues.mails.schedules.yearly]
every = "365d"
value = ""
"#;

fn write(directory: &Path, name: &str, text: &str) -> String {
    let path = directory.join(name);
    fs::write(&path, text).expect("written");
    path.to_string_lossy().into_owned()
}

#[test]
fn schedules_are_applied_once_exported_and_pruned_but_never_resumed() {
    let mails = Mails::create("");
    let base = write(mails.dir.path(), "base.toml", BASE);
    let apply = |arguments: &[&str]| mails.broker.ok(&[&["apply", &base], arguments].concat());
    assert!(apply(&[]).ends_with("applied 3 changes\n"));
    mails.ok("queue schedule pause mails yearly");
    mails.ok("queue pause mails --for 1h");
    assert_eq!(apply(&[]), "no changes\n");
    let export = said(&mut mails.broker.command(&["cluster", "export"]));
    assert_eq!((export.code, export.stdout.as_str()), (Some(0), BASE));
    assert!(export.stderr.contains("paused here"), "{export:?}");
    assert_eq!(export.stderr.lines().count(), 1, "{export:?}");

    mails.ok("queue schedule set mails extra --every 365d --value x");
    let later = "[queues.mails.schedules.yearly]\ncron = '0 0  29 2 *'\ntz = 'utc'";
    let later = write(mails.dir.path(), "later.toml", later);
    let expected = "alter schedule `mails/yearly`\n  + cron: 0 0 29 2 *\n  - every: 365d\n\
                    undeclared schedules, left alone: mails/extra\napplied 1 change\n";
    assert_eq!(apply(&[&later]), expected);
    assert_eq!(
        apply(&[&later, "--prune"]),
        "delete schedule `mails/extra`\napplied 1 change\n"
    );
    let listed = mails.json("queue schedule list");
    let schedules = listed.as_array().expect("a list").iter();
    let paused = Vec::from_iter(schedules.map(|schedule| &schedule["paused"]));
    assert_eq!(paused, [false, true]);
    assert_eq!(mails.json("queue describe mails")["paused"], true);
}

#[test]
fn serve_applies_more_schedules_than_a_page_has() {
    // A page has far fewer than this number of schedules with large values.
    const COUNT: usize = 100;
    let value = "x".repeat(8000);
    let dir = tempfile::tempdir().expect("a temporary directory");
    let table =
        |number| format!("[queues.mails.schedules.s{number}]\nevery = '365d'\nvalue = '{value}'\n");
    let file = write(
        dir.path(),
        "many.toml",
        &String::from_iter((0..COUNT).map(table)),
    );
    let mut serve = laminarmq(dir.path());
    let broker = Broker::start_with(serve.args(["serve", "--apply", &file]), "127.0.0.1:0");
    let mails = Mails { broker, dir };
    assert_eq!(
        mails.json("queue describe mails")["schedules"],
        json!(COUNT)
    );
    assert_eq!(mails.broker.ok(&["apply", &file]), "no changes\n");
}

#[test]
fn an_invalid_schedule_is_named_with_its_line() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    for (text, says) in [
        (
            "[queues.q.schedules.s]\ncorn = '* * * * *'",
            "did you mean `cron`?",
        ),
        (
            "[queues.q.schedules.s]\nevery = '1m'",
            ":1: `s`: a schedule needs the `value`",
        ),
        (
            "[queues.q.schedules.s]\nvalue = 'x'\nmissed = 'all'",
            ":3: `missed`",
        ),
        (
            "[queues.q.schedules.s]\ncron = '0 0 30 2 *'\nvalue = 'x'",
            "no future time",
        ),
        (
            "[queues.q.schedules.a.b]\nevery = '1m'",
            "schedules.\"a.b\"]",
        ),
        (
            "[queues.q.schedules]\nevery = '1m'",
            ":2: `every`: each schedule needs a table",
        ),
        (
            "[queues.q.schedule.s]\nevery = '1m'",
            "did you mean `schedules`?",
        ),
        ("[topics.t.schedules.s]\nevery = '1m'", "only a queue"),
        (
            "[queues.q]\n'queue.paused.until.ms' = 1",
            "files leave it alone",
        ),
    ] {
        let refused = run(dir.path(), &["apply", &write(dir.path(), "bad.toml", text)]);
        assert!(
            refused.code == Some(2) && refused.stderr.contains(says),
            "{text}: {refused:?}"
        );
    }
}
