//! Input files and address lists in common formats: Windows line ends, byte-order marks, UTF-16, lists from other
//! clients, and records that a broker rejects.

use std::fs;
use std::path::Path;

use laminarmq_testkit::commands::broker::Broker;
use laminarmq_testkit::commands::{laminarmq, said};
use serde_json::Value;
use tempfile::TempDir;

fn broker() -> (TempDir, Broker) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let broker = Broker::start(dir.path());
    (dir, broker)
}

fn write(dir: &Path, name: &str, bytes: &[u8]) -> String {
    let path = dir.join(name);
    fs::write(&path, bytes).expect("written");
    path.to_str().expect("text").to_owned()
}

#[test]
fn a_text_file_has_the_same_records_in_every_form() {
    let (dir, broker) = broker();
    let text = "k1=w\u{f6}rld\r\nk2=\r\nk3=end";
    let utf16 =
        |unit: fn(u16) -> [u8; 2]| -> Vec<u8> { text.encode_utf16().flat_map(unit).collect() };
    let (le, be) = (utf16(u16::to_le_bytes), utf16(u16::to_be_bytes));
    let forms = [
        ("plain", text.replace('\r', "").into_bytes()),
        ("crlf", text.as_bytes().to_vec()),
        ("bom", [b"\xef\xbb\xbf", text.as_bytes()].concat()),
        ("utf16le", [b"\xff\xfe", &le[..]].concat()),
        ("utf16be", [b"\xfe\xff", &be[..]].concat()),
    ];
    for (name, bytes) in &forms {
        let path = write(dir.path(), name, bytes);
        broker.ok(&["produce", name, &path, "-q", "-K", "=", "-Z"]);
        broker.produce(&[name, "-q", "-K", "=", "-Z"], bytes);
        let once = "k1 w\u{f6}rld 6\nk2  -1\nk3 end 3\n";
        assert_eq!(broker.all(name, r"%k %s %S\n"), once.repeat(2), "{name}");
    }
    let path = write(dir.path(), "raw", b"\xef\xbb\xbfa\r\nb");
    broker.ok(&["produce", "raw", &path, "-q", "--raw"]);
    assert_eq!(broker.all("raw", "%s;"), "\u{feff}a\r;b;");

    // Without a byte-order mark the encoding is not known: nothing is written, and no topic is created.
    let path = write(dir.path(), "unmarked", &le);
    let refused = broker.fails(&["produce", "unmarked", &path]);
    assert!(refused.contains("--encoding utf-16le"), "{refused}");
    let missing = broker.fails(&["topic", "describe", "unmarked"]);
    assert!(missing.contains("there is no topic"), "{missing}");
    broker.ok(&["produce", "unmarked", &path, "-q", "--encoding", "UTF-16LE"]);
    assert_eq!(broker.all("unmarked", r"%s;"), "k1=w\u{f6}rld;k2=;k3=end;");
}

#[test]
fn a_record_that_is_too_large_stops_an_import_that_can_go_on() {
    let (dir, broker) = broker();
    let mut lines: Vec<String> = (1..=2000).map(|line| line.to_string()).collect();
    lines[1000] = "x".repeat(2_000_000);
    let path = write(dir.path(), "lines", lines.join("\n").as_bytes());

    // Small batches: the error arrives before the whole file is read.
    let stopped = broker.fails(&["produce", "stop", &path, "--batch-bytes", "1KiB"]);
    assert!(stopped.contains("line 1001: "), "{stopped}");
    let (_, next) = stopped.split_once("--from-line ").expect("where to go on");
    let next = next.split([';', '\n']).next().expect("a number");
    broker.ok(&["produce", "stop", &path, "--from-line", next]);
    let mut skipped = broker.command(&["produce", "skip", &path, "--on-error", "skip", "--json"]);
    let skipped = said(&mut skipped);
    assert_eq!(skipped.code, Some(1), "{skipped:?}");
    let report: Value = serde_json::from_str(&skipped.stdout).expect("JSON");
    assert_eq!(
        (&report["records"], &report["refused_count"]),
        (&1999.into(), &1.into())
    );
    assert_eq!(report["refused"][0]["line"], 1001);

    lines.remove(1000);
    let want = format!("{}\n", lines.join("\n"));
    for topic in ["stop", "skip"] {
        assert!(broker.all(topic, r"%s\n") == want, "{topic}");
    }
}

#[test]
fn lists_of_brokers_come_in_many_forms() {
    let (dir, broker) = broker();
    let address = &broker.address;
    for list in [
        format!("{address}, {address}"),
        format!("PLAINTEXT://{address}"),
        format!("\u{feff}'{address}',\r\n"),
    ] {
        broker.ok(&["topic", "list", "-b", &list]);
        let mut command = laminarmq(dir.path());
        command
            .args(["topic", "list"])
            .env("LAMINARMQ_BROKERS", &list);
        let listed = said(&mut command);
        assert_eq!(listed.code, Some(0), "{list:?}: {listed:?}");
    }
    let mut command = laminarmq(dir.path());
    command
        .args(["topic", "list"])
        .env("LAMINARMQ_BROKERS", "a:x");
    let wrong = said(&mut command);
    assert_eq!(wrong.code, Some(2));
    assert!(
        wrong
            .stderr
            .contains("LAMINARMQ_BROKERS: `a:x`: `x` is not a port"),
        "{wrong:?}"
    );
}

#[test]
fn settings_accept_additions_of_editors_and_containers() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = "\u{feff}shards = 3\r\nhttp = false\r\nidle-timeout = '1h 30m'\r\n";
    write(dir.path(), "laminarmq.toml", file.as_bytes());
    let mut command = laminarmq(dir.path());
    command
        .args(["config", "show", "--json"])
        .env_remove("LAMINARMQ_HTTP")
        .env("LAMINARMQ_AUTO_CREATE_TOPICS", "False\r")
        .env("LAMINARMQ_TAIL_CACHE", "\"64 Mi\"")
        .env("LAMINARMQ_LISTEN", " PLAINTEXT://0.0.0.0:9092 ")
        .env("LAMINARMQ_SHARDS", " ");
    let shown = said(&mut command);
    assert_eq!(shown.code, Some(0), "{shown:?}");
    let settings: Value = serde_json::from_str(&shown.stdout).expect("JSON");
    let settings = settings.as_array().expect("a list");
    for (name, value) in [
        ("shards", Value::from(3)),
        ("http", "off".into()),
        ("idle-timeout", 5_400_000.into()),
        ("auto-create-topics", false.into()),
        ("tail-cache", (64 << 20).into()),
        ("listen", "0.0.0.0:9092".into()),
    ] {
        let setting = settings.iter().find(|setting| setting["name"] == name);
        assert_eq!(setting.expect("a setting")["value"], value, "{name}");
    }
}

#[test]
fn names_of_others_stay_text() {
    let (_dir, broker) = broker();
    broker.produce(&["t", "-q"], b"a\n");
    let group = "g\nfake Stable\x1b[2J\u{202e}";
    broker.ok(&["consume", "t", "-o", "start", "-n", "1", "-g", group]);
    let list = broker.ok(&["group", "list"]);
    assert_eq!(list.lines().count(), 2, "{list:?}");
    assert!(
        list.contains("g\\nfake Stable\\x1b[2J\\u{202e}"),
        "{list:?}"
    );
    let json: Value = serde_json::from_str(&broker.ok(&["group", "list", "--json"])).expect("JSON");
    assert_eq!(json[0]["group"], group);
    let missing = broker.fails(&["topic", "describe", "\x1b[31mt"]);
    assert!(!missing.contains('\x1b'), "{missing:?}");
}
