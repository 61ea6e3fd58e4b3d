//! The backup to a directory, and both kinds of restore.

use std::fs;

use laminarmq_testkit::commands::{laminarmq, ok, words};
use serde_json::Value;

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
