//! The backup to a directory, and both kinds of restore.

use std::fs;
use std::path::{Path, PathBuf};

use laminarmq_testkit::commands::{laminarmq, ok, words};
use laminarmq_testkit::{Deadline, eventually};
use serde_json::{Value, json};

use super::Node;

#[test]
fn point_restores_a_topic_and_the_cluster() {
    let [old, new, store] = [(); 3].map(|()| tempfile::tempdir().expect("a directory"));
    let url = format!("file://{}", store.path().display());
    let node = Node::start(old.path(), &["--backup", &url, "--backup-interval", "1h"]);
    node.broker.produce(&["orders"], b"a\nb\n");
    assert_eq!(node.run("consume orders -g billing -o start -n 1"), "a\n");
    let point: Value = serde_json::from_str(&node.run("backup now --json")).expect("JSON");
    let point = &point["point"];
    node.broker.produce(&["orders"], b"after the point\n");

    node.run(&format!(
        "topic restore orders --point {point} --as earlier"
    ));
    assert_eq!(node.broker.all("earlier", "%o %v\n"), "0 a\n1 b\n");

    drop(node);
    fs::remove_dir_all(old.path().join("data")).expect("the node has exited");
    let recover = format!("cluster recover --point {point} --data-dir data --yes --from");
    ok(laminarmq(new.path()).args(words(&recover)).arg(&url));
    let node = Node::start(new.path(), &[]);
    assert_eq!(node.broker.all("orders", "%o %v\n"), "0 a\n1 b\n");
    assert_eq!(node.run("consume orders -g billing -e"), "b\n");
}

fn start_with_backup(directory: &Path) -> Node {
    let store = directory.join("store");
    fs::create_dir(&store).expect("a directory");
    let url = format!("file://{}", store.display());
    let node = Node::start(
        directory,
        &[
            "--backup",
            &url,
            "--backup-interval",
            "1h",
            "--memory",
            "128MiB",
        ],
    );
    // If the first point came later, it would begin a tail for the new topics, and their large records would share its packs.
    node.run("backup now");
    node
}

fn offset_of(node: &Node, group: &str) -> Value {
    let offsets = node.ok(&format!("GET /v1/groups/{group}/offsets"), &Value::Null);
    offsets["offsets"][0]["offset"].clone()
}

/// With the memory of these nodes, a record of this size gets an object of its own, which the plan of a restore does not read.
const LARGE_BYTES: usize = 900_000;

/// Returns the path of the only such object.
fn large_object(directory: &Path) -> PathBuf {
    let list = |directory: &Path| {
        let entries = fs::read_dir(directory).expect("a directory");
        entries.map(|entry| entry.expect("an entry").path())
    };
    let histories = list(&directory.join("store")).filter(|path| path.join("data").is_dir());
    let mut objects = histories.flat_map(|history| list(&history.join("data")));
    let is_large = |path: &PathBuf| path.metadata().expect("a file").len() >= LARGE_BYTES as u64;
    objects.find(is_large).expect("the object of the record")
}

#[test]
fn restored_topic_has_its_groups_except_those_that_have_committed() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = start_with_backup(directory.path());
    let records = format!("a\nb\n{}\n", "c".repeat(LARGE_BYTES));
    node.broker.produce(&["orders"], records.as_bytes());
    for group in ["idle", "early"] {
        node.run(&format!("group seek {group} --topic orders --to 2"));
    }
    node.run("topic delete orders --yes");

    // The restore pauses without this object.
    let object = large_object(directory.path());
    let aside = directory.path().join("aside");
    fs::rename(&object, &aside).expect("the same file system");
    let restore = words("topic restore orders");
    assert!(node.broker.fails(&restore).contains("has paused"));
    node.run("group seek early --topic orders --to 0");
    fs::rename(&aside, &object).expect("the same file system");

    let error = node.broker.fails(&restore);
    assert!(
        error.contains(r#"1 group: "early" (it has committed"#),
        "{error}"
    );
    assert_eq!(
        [offset_of(&node, "idle"), offset_of(&node, "early")],
        [2, 0]
    );
    assert!(
        error.contains("`laminarmq topic restore --yes orders`"),
        "{error}"
    );
    node.run("topic restore --yes orders");
    assert_eq!(offset_of(&node, "early"), 2);
    assert!(node.broker.fails(&restore).contains("overwrites nothing"));
}

#[test]
fn restored_queue_waits_for_its_dead_letters() {
    let directory = tempfile::tempdir().expect("a directory");
    let node = start_with_backup(directory.path());
    node.run("queue create mails");
    let letter = "c".repeat(LARGE_BYTES);
    node.broker.produce(&["dlq.mails"], letter.as_bytes());
    node.run("queue delete mails --yes");

    let object = large_object(directory.path());
    let aside = directory.path().join("aside");
    fs::rename(&object, &aside).expect("the same file system");
    let plan = node.ok("POST /v1/restores", &json!({"source": "mails"}));
    assert_eq!(plan["dead_letters"], json!(["dlq.mails"]));
    eventually("the pause", Deadline::seconds(60), || {
        let restore = node.ok("GET /v1/restores/mails", &Value::Null);
        assert_eq!(restore["restored"], false);
        let failure = restore["progress"]["failure"].as_str();
        failure.map(|failure| assert!(failure.contains("dlq.mails: "), "{failure}"))
    });
    fs::rename(&aside, &object).expect("the same file system");

    node.run("topic restore mails");
    assert_eq!(node.broker.all("dlq.mails", "%v"), letter);
}
