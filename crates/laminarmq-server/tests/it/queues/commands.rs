//! Creating, filling, inspecting and removing queues.

use laminarmq_testkit::{Deadline, eventually};
use serde_json::json;

use super::{Mails, words};

#[test]
fn flags_of_create_are_in_effect() {
    let mails = Mails::create(
        "-p 2 --max-deliveries 7 --backoff 3s --max-backoff 1m --lease 2m --max-delay 1h --max-bytes 1GiB",
    );
    mails.says("queue create mails", 1, "already exists");
    assert_eq!(
        mails.json("queue create mails --if-not-exists")["created"],
        false
    );
    let described = mails.ok("queue describe mails");
    let expected = "QUEUE READY HELD DELAYED FAILED DEAD OLDEST mails 0 0 0 0 0 - max deliveries 7 backoff 3s max backoff 1m \
                    lease 2m order none max delay 1h max bytes 1GiB max held unlimited rate unlimited burst - id window 5m \
                    partitioner - paused no dead letters dlq.mails schedules 0 partitions 2 replicas 1";
    assert_eq!(words(&described), words(expected));
    assert_eq!(
        mails.json("queue list"),
        json!([mails.json("queue describe mails")])
    );
}

#[test]
fn alter_changes_all_named_options_or_none() {
    let mails = Mails::create("--max-deliveries 7 --max-delay 1h");
    let mut expected = mails.json("queue describe mails");
    mails.says("queue alter mails", 2, "nothing to change");
    mails.says(
        "queue alter mails --max-bytes 1GiB --backoff 30d",
        1,
        "backoff",
    );
    assert_eq!(mails.json("queue describe mails"), expected);
    mails.ok("queue alter mails --lease 2m --max-bytes 1KiB");
    expected["lease_ms"] = json!(120_000);
    expected["max_bytes"] = json!(1024);
    assert_eq!(mails.json("queue describe mails"), expected);

    mails.send(&[&"x".repeat(2000)]);
    mails.says(
        "queue describe mails",
        0,
        "the unfinished ones fill the queue",
    );
}

#[test]
fn wrong_names_and_delays_are_refused_and_create_nothing() {
    let mails = Mails::create("--max-delay 1h");
    mails.ok("queue create ordered --order key");
    mails.ok("topic create plain");
    for command in [
        "send mials --value x",
        "describe mials",
        "work mials -- cat",
        "alter mials --lease 1m",
        "peek mials",
        "job mials 0-0",
        "cancel mials --id x",
        "move mials 0-0 --delay 1m",
        "schedule set mials s --every 1m --value x",
        "pause mials",
        "redrive mials",
        "purge mials",
        "delete mials",
    ] {
        mails.says(&format!("queue {command}"), 1, "did you mean `mails`?");
    }
    mails.says("queue send plain --value x", 1, "not a queue");
    mails.says("queue delete plain --yes", 1, "not a queue");
    mails.says("queue send mails --value x --delay 2h", 1, "at most 1h");
    mails.says("queue send ordered --value x --delay 1s", 1, "no delays");
    mails.says("queue send mails --value x --at 1h", 2, "--delay");
    mails.says("queue work mails --lease 13h -- cat", 2, "12h");
    assert!(!mails.ok("topic list").contains("mials"));
    for topic in ["mails", "ordered", "plain"] {
        assert_eq!(mails.broker.all(topic, "%s"), "");
    }
}

#[test]
fn delayed_job_does_not_hold_back_later_ones() {
    let mails = Mails::create("");
    mails.ok("queue send mails --value later --delay 1h -H laminarmq-due:1");
    let record = mails.json("consume mails -o start -e");
    let due = record["headers"][0]["value"].as_str().expect("a header");
    let due: i64 = due.parse().expect("a number");
    // The timestamp is from the sender's clock, and the due time from its estimate of the broker's.
    let delay = due - record["timestamp"].as_i64().expect("a number");
    assert!(delay.abs_diff(3_600_000) < 600_000, "{delay}");
    assert_eq!(
        record["headers"],
        json!([{ "key": "laminarmq-due", "value": due.to_string() }])
    );
    mails.ok(&format!("queue send mails --value later --at {due}"));
    mails.ok("queue send mails --value soon --delay 100ms");
    assert_eq!(mails.ok("queue work mails -q -n 1 -- cat"), "soon");
    assert_eq!((mails.count("delayed"), mails.count("ready")), (2, 0));
}

#[test]
fn peek_escapes_jobs_and_takes_none() {
    let mails = Mails::create("");
    mails.send(&["a\u{1b}[2J", "b"]);
    let table = mails.ok("queue peek mails -n 1");
    assert!(table.ends_with("a\\x1b[2J\n"), "{table}");
    assert_eq!(mails.count("ready"), 2);
}

#[test]
fn jobs_and_dead_letters_are_removed_only_after_a_confirmation() {
    let mails = Mails::create("--max-deliveries 1");
    mails.send(&["a", "b", "c"]);
    mails.says("queue work mails -n 1 -- false", 0, "released 1");
    let is_moved = || mails.count("dead") == 1 && mails.count("failed") == 0;
    eventually("a dead letter", Deadline::seconds(60), || {
        is_moved().then_some(())
    });
    let letters = mails.ok("queue peek dlq.mails");
    assert!(
        letters.contains("CAUSE\n") && letters.contains("exit status: 1"),
        "{letters}"
    );
    mails.says("queue purge mails", 1, "--yes");
    let plan = mails.ok("queue delete mails --dry-run");
    assert!(
        plan.starts_with("2 unfinished jobs and 1 dead letter"),
        "{plan}"
    );
    assert_eq!(mails.json("queue purge mails --yes")["removed"], 2);
    mails.says("queue delete mails", 1, "--yes");
    mails.ok("queue delete mails --keep-dead-letters");
    assert_eq!(
        mails.json("queue delete mails --if-exists")["deleted"],
        false
    );
    assert_eq!(mails.peek("dlq.mails"), ["a ready 0"]);
    mails.ok("queue create mails");
    mails.ok("queue delete mails --yes");
    assert_eq!(mails.json("queue list"), json!([]));
}

#[test]
fn commands_of_topics_count_the_jobs_that_they_remove() {
    let mails = Mails::create("");
    mails.send(&["a", "b", "c", "d"]);
    mails.ok("queue work mails -q -n 1 -- true");
    mails.ok("topic trim mails --to 1");
    for command in [
        "delete mails",
        "delete --regex mai.*",
        "empty mails",
        "trim mails --to end",
    ] {
        mails.says(
            &format!("topic {command} --dry-run"),
            0,
            "include 3 unfinished jobs",
        );
    }
    for (command, loss) in [
        ("topic trim mails --to 3", "include 2 unfinished jobs"),
        ("topic delete mails", "include 1 unfinished job"),
    ] {
        mails.says(command, 1, "repeat the command with --yes");
        mails.says(&format!("{command} --yes"), 0, loss);
    }
}
