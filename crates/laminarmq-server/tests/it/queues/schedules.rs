//! `laminarmq queue schedule`.

use laminarmq_testkit::commands::secured::Secured;
use laminarmq_testkit::commands::{ok, said};
use serde_json::{Value, json};

use super::{Mails, until, words};

const SECOND_MS: u64 = 1000;

impl Mails {
    fn only_schedule(&self) -> Value {
        let listed = self.json("queue schedule list mails");
        let [schedule] = &listed.as_array().expect("a list")[..] else {
            panic!("{listed}");
        };
        schedule.clone()
    }

    fn skipped(&self) -> u64 {
        self.only_schedule()["skipped"].as_u64().expect("a number")
    }

    /// The due time in the headers of each job that is stored.
    fn due_times(&self) -> Vec<u64> {
        let due_time = |line: &str| {
            let record: Value = serde_json::from_str(line).expect("JSON");
            let mut headers = record["headers"].as_array().expect("a list").iter();
            let header = headers.find(|header| header["key"] == "laminarmq-schedule-due");
            let text = header.and_then(|header| header["value"].as_str());
            text.expect("a due time").parse().expect("a number")
        };
        let records = self.ok("consume mails -o start -e --json");
        records.lines().map(due_time).collect()
    }
}

#[test]
fn set_shows_local_times_and_a_repetition_changes_nothing() {
    let mails = Mails::create("");
    let set = |flags: &[&str]| {
        let line = words("queue schedule set mails leap --tz asia/kolkata -H kind=report");
        said(&mut mails.broker.command(&[&line, flags].concat()))
    };
    let first = set(&["--cron", "30 2 29 2 *", "--value", "build"]).stdout;
    let (title, times) = first.split_once('\n').expect("several lines");
    assert_eq!(title, "set schedule `leap` of queue `mails`");
    assert_eq!(
        times.matches("-02-29T02:30:00+05:30\n").count(),
        3,
        "{times}"
    );
    let again = set(&["--cron", " 30  2 29 2 *", "--value", "build"]).stdout;
    assert_eq!(
        again,
        format!("schedule `leap` of queue `mails` is unchanged\n{times}")
    );
    let listed = mails.ok("queue schedule list");
    let next = words(times.lines().next().expect("a time")).pop();
    let row = format!(
        "mails leap active {} - - 0 30 2 29 2 * Asia/Kolkata",
        next.expect("a word")
    );
    assert!(words(&listed).ends_with(&words(&row)), "{listed}");

    assert_eq!(
        mails.json("queue schedule pause mails leap")["changed"],
        true
    );
    let paused = set(&["--cron", "30 2 29 2 *", "--value", "other"]);
    assert!(paused.stderr.contains("it stays paused"), "{paused:?}");
    assert_eq!(mails.json("queue schedule run mails leap")["job"], "0-0");
    let job = mails.json("queue job mails 0-0");
    assert_eq!(
        (&job["schedule"], &job["value"]),
        (&json!("leap"), &json!("other"))
    );
    assert_eq!(
        job["headers"][0],
        json!({ "key": "kind", "value": "report" })
    );
    assert_eq!(
        mails.json("queue schedule resume mails --all")["resumed"],
        json!(["leap"])
    );
    assert_eq!(mails.only_schedule()["paused"], false);

    let plan = mails.ok("queue delete mails --dry-run");
    assert!(
        plan.starts_with("1 unfinished job, 0 dead letters and 1 schedule"),
        "{plan}"
    );
    mails.ok("queue schedule delete mails leap");
    mails.says("queue schedule run mails leap", 1, "no such schedule");
    assert_eq!(
        mails.json("queue schedule delete mails leap --if-exists")["deleted"],
        false
    );
    mails.says("queue schedule list mials", 1, "did you mean `mails`?");
    assert_eq!(mails.count("ready"), 1);
}

#[test]
fn each_time_gives_one_job_or_is_skipped_also_across_a_restart() {
    let mails = Mails::create("");
    let set = mails.json("queue schedule set mails tick --every 1s --value x --overlap allow");
    assert_eq!(set["every_ms"], SECOND_MS);
    until("a job", || mails.count("ready") > 0);
    let mails = mails.restart();
    let before = mails.count("ready");
    until("a job after the restart", || mails.count("ready") > before);
    mails.ok("queue schedule pause mails tick");

    let times = mails.due_times();
    assert!(
        times.is_sorted_by(|earlier, later| earlier < later),
        "{times:?}"
    );
    let passed = (times[times.len() - 1] - times[0]) / SECOND_MS + 1;
    // On a slow machine, times before the first job may be skipped too.
    assert!(times.len() as u64 + mails.skipped() >= passed, "{times:?}");
}

#[test]
fn times_are_skipped_while_the_last_job_is_unfinished() {
    let mails = Mails::create("");
    mails.ok("queue schedule set mails tick --every 1s --value x");
    until("a skipped time", || {
        mails.skipped() > 0 && mails.count("ready") > 0
    });
    assert_eq!(mails.due_times().len(), 1);
    assert_eq!(mails.only_schedule()["last_run"]["job"], "0-0");
    assert_eq!(mails.ok("queue work mails -q -n 2 -- cat"), "xx");
}

#[test]
fn a_schedule_needs_the_right_to_write_and_pauses_without_it() {
    let broker = Secured::start(&[]);
    let password = broker.machine.write("shop", "the password of shop");
    broker.ok(&["user", "create", "shop", "--new-password-file", &password]);
    broker.ok(&words("queue create mails"));
    broker.ok(&words(
        "acl create --principal shop --operation describe --topic mails",
    ));
    let shop = |line| broker.as_user("shop", &password, &words(line));
    let set = "queue schedule set mails tick --every 1s --value secret";
    assert_eq!(said(&mut shop(set)).code, Some(1));

    let right = "--principal shop --operation write --topic mails";
    broker.ok(&words(&format!("acl create {right}")));
    ok(&mut shop(set));
    broker.ok(&words(&format!("acl delete {right} --yes")));
    let list = || said(&mut shop("queue schedule list mails"));
    until("a pause", || list().stdout.contains("paused:denied"));
    assert!(list().stderr.contains("has lost the right"));
    assert!(!ok(&mut shop("queue schedule list --json")).contains("secret"));
}
