//! Rates, pauses that end by themselves, and the spreading of jobs over partitions.

use std::fs;

use serde_json::json;

use super::{Mails, words};

#[test]
fn a_rate_needs_one_partition_and_holds_jobs_back_until_it_is_lifted() {
    let mails = Mails::create("--rate 24/24h --burst 2");
    let listed = mails.ok("queue list");
    let expected =
        "QUEUE READY HELD DELAYED FAILED DEAD OLDEST RATE BURST mails 0 0 0 0 0 - 24/d 2";
    assert_eq!(words(&listed), words(expected));
    mails.says("topic add-partitions mails --partitions 2", 1, "rate");
    mails.says("queue create wide -p 2 --rate 10/s", 1, "one partition");
    mails.ok("queue create wide -p 2");
    mails.says("queue alter wide --rate 10/s", 1, "one partition");

    mails.send(&["a"]);
    let waits = &mails.json("queue job mails 0-0")["waits"];
    assert_eq!(
        (&waits[0]["cause"], &waits[0]["rate"]),
        (&json!("rate"), &json!("24/d"))
    );
    mails.ok("queue alter mails --rate 0");
    assert_eq!(mails.json("queue describe mails")["rate"], json!(null));
    assert_eq!(mails.ok("queue work mails -q -n 1 -- cat"), "a");
}

#[test]
fn a_pause_with_an_end_is_shown_and_ends_by_itself() {
    let mails = Mails::create("");
    mails.send(&["a"]);
    assert_eq!(
        mails.ok("queue pause mails --for 1h"),
        "paused queue `mails` for 1h\n"
    );
    mails.says("queue list", 0, "is paused until 2");
    let end = &mails.json("queue describe mails")["paused_until_ms"];
    assert!(end.is_i64(), "{end}");
    assert_eq!(
        &mails.json("queue job mails 0-0")["waits"][0]["until_ms"],
        end
    );
    mails.ok("queue pause mails");
    assert_eq!(
        mails.json("queue describe mails")["paused_until_ms"],
        json!(null)
    );

    mails.ok("queue pause mails --for 200ms");
    mails.says("queue work mails -n 1 -- true", 0, "accepted 1");
    assert_eq!(mails.json("queue describe mails")["paused"], false);
}

#[test]
fn jobs_without_keys_go_to_the_partitions_in_turn() {
    let mails = Mails::create("-p 4");
    let file = mails.dir.path().join("jobs");
    fs::write(&file, "job\n".repeat(12)).expect("written");
    mails
        .broker
        .ok(&["queue", "send", "mails", &file.to_string_lossy()]);
    let described = mails.json("queue describe mails");
    let partitions = described["partitions"].as_array().expect("a list").iter();
    assert_eq!(
        Vec::from_iter(partitions.map(|partition| &partition["ready"])),
        [3; 4]
    );
}
