//! `consume` with filters.

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::said;

#[test]
fn a_search_reads_the_whole_topic_and_commits_nothing() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    broker.produce(&["t", "-K:"], b"a:paid\nb:refund 1\n");
    broker.produce(&["t", "-K:", "-H", "via=web"], b"a:refund 2\nb:paid\n");
    let found = |flags: &[&str]| broker.ok(&[&["consume", "t", "-f", "%o "], flags].concat());
    assert_eq!(found(&["--key", "a"]), "0 2 ");
    assert_eq!(found(&["--grep", "^ref"]), "1 2 ");
    assert_eq!(found(&["--grep", "^ref", "-n", "1"]), "1 ");
    assert_eq!(found(&["--grep", "^ref", "-o", "2", "-e"]), "2 ");
    assert_eq!(found(&["--header", "via=web", "--key", "b"]), "3 ");

    let none = said(&mut broker.command(&["consume", "t", "--key", "c"]));
    assert_eq!((none.code, &*none.stdout), (Some(0), ""));
    assert_eq!(none.stderr, "no record of `t` matches\n");

    for flag in ["--key=a", "--grep=x", "--header=via", "--last-per-key"] {
        let refused = said(&mut broker.command(&["consume", "t", "-g", "g", "-e", flag]));
        assert_eq!(refused.code, Some(2), "{refused:?}");
        assert!(refused.stderr.contains("hidden records"), "{refused:?}");
    }
}

#[test]
fn last_per_key_honours_tombstones_in_other_partitions() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    broker.ok(&["topic", "create", "t", "-p", "2", "-c", "retention=none"]);
    let lines = r#"{"partition":1,"timestamp":1,"key":"a","value":"a1"}
{"partition":1,"timestamp":2,"key":"b","value":"b1"}
{"partition":1,"timestamp":3,"key":"c","value":"c1"}
{"partition":1,"timestamp":4,"key":"a","value":"a2"}
{"partition":1,"timestamp":5,"key":"d","value":"d1"}
{"partition":1,"timestamp":6,"key":"d","value":null}
{"partition":0,"timestamp":7,"key":"b","value":null}
"#;
    broker.produce(&["t", "--input", "json"], lines.as_bytes());
    let last = |flags: &[&str]| {
        broker.ok(&[&["consume", "t", "--last-per-key", "-f", "%s "], flags].concat())
    };
    assert_eq!(last(&[]), "c1 a2 ");
    assert_eq!(last(&["--grep", "1"]), "c1 ");
    assert_eq!(last(&["-p", "1", "-o", ":3"]), "a1 b1 c1 ");
    assert_eq!(last(&["-n", "1"]), "c1 ");
}
