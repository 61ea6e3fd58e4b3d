//! Files that are not one record per line, and input that is rejected before anything is written.

use std::fs;
use std::io::Write as _;
use std::path::Path;

use flate2::write::GzEncoder;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::said;

fn write(dir: &Path, name: &str, bytes: &[u8]) -> String {
    let path = dir.join(name);
    fs::write(&path, bytes).expect("written");
    path.to_str().expect("text").to_owned()
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).expect("memory");
    encoder.finish().expect("memory")
}

#[test]
fn compressed_array_is_imported_exactly_once_after_a_truncated_copy() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    let values: Vec<_> = (0..2000)
        .map(|n| format!("{{\"id\":1000000000000000000{n}}}"))
        .collect();
    let packed = gzip(&format!("[{}]", values.join(",")));

    let file = write(dir.path(), "a.json.gz", &packed[..packed.len() / 2]);
    let refused = broker.fails(&["produce", "p", "--input", "json", "--file", &file]);
    assert!(
        refused.contains("truncated") && refused.contains("nothing was written"),
        "{refused}"
    );
    assert!(
        broker
            .fails(&["topic", "describe", "p"])
            .contains("there is no topic")
    );
    let stopped = broker.fails(&["topic", "import", "i", &file]);
    assert!(stopped.contains("truncated"), "{stopped}");

    write(dir.path(), "a.json.gz", &packed);
    let continued = said(&mut broker.command(&["topic", "import", "i", &file]));
    assert!(
        continued.code == Some(0) && continued.stderr.contains("continuing after"),
        "{continued:?}"
    );
    broker.produce(&["p", "-q", "--input", "json"], &packed);
    for topic in ["i", "p"] {
        assert!(
            broker.all(topic, "%s,") == values.join(",") + ",",
            "{topic}"
        );
    }
}

#[test]
fn invalid_row_is_found_before_anything_is_written() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    let file = write(
        dir.path(),
        "a.csv",
        b"Order ID,item\n1,tea\n2,\"24 monitor\n3,mouse\n",
    );
    let refused = broker.fails(&["produce", "t", "-k", ".Order ID", &file]);
    assert!(
        refused.contains("line 3: a quote is not closed: nothing was written"),
        "{refused}"
    );
    let skipped = broker.fails(&[
        "produce",
        "t",
        "-k",
        ".Order ID",
        "--on-error",
        "skip",
        &file,
    ]);
    assert!(skipped.contains("all other lines are written"), "{skipped}");
    assert_eq!(broker.all("t", "%k;"), "1;3;");

    let file = write(
        dir.path(),
        "b.jsonl",
        br#"{"partition":0,"offset":0,"value":1,"a\nerror: \u001b[2J":2}"#,
    );
    let refused = broker.fails(&["produce", "u", "-q", "--input", "json", &file]);
    assert!(refused.contains(r"`a\nerror: \x1b[2J`"), "{refused}");
    assert!(refused.contains("--input json-values"), "{refused}");
    assert_eq!(refused.lines().count(), 1, "{refused}");
}

#[test]
fn tombstone_needs_no_input() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    broker.ok(&["produce", "t", "-k", "device", "--tombstone"]);
    broker.produce(&["t", "-k", "pipe", "--tombstone"], b"");
    broker.produce(&["t", "--literal-key", ".line", "--tombstone"], b"\nv\n");
    // A filter that finds nothing must not delete the key.
    let empty = said(&mut broker.command(&["produce", "t", "-k", "kept", "-Z"]));
    assert!(
        empty.code == Some(1) && empty.stderr.contains("--tombstone"),
        "{empty:?}"
    );
    assert_eq!(
        broker.all("t", "%k %S;"),
        "device -1;pipe -1;.line -1;.line 1;"
    );
}
