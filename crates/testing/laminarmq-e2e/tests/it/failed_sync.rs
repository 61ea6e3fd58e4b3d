//! Under strace: the exit after a failed sync, and the start after a crash.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::{laminarmq, said};
use laminarmq_testkit::strace::parse;

/// Returns `laminarmq serve` under strace, which writes to the file `trace`. The broker itself is the child process.
fn traced(directory: &Path, options: &[&str]) -> Command {
    let mut command = Command::new("strace");
    command.args(["-D", "-f", "-qq", "-yy", "-xx", "-o", "trace"]);
    command
        .args(options)
        .arg(laminarmq(directory).get_program());
    command.args(["serve", "--http", "off", "--flush-threads", "1"]);
    command.current_dir(directory).stdin(Stdio::null());
    command
}

/// The stores of the topic `t`, oldest first.
fn segments(directory: &Path) -> Vec<PathBuf> {
    let folder = directory.join("data/topics/t-0").canonicalize();
    let files = fs::read_dir(folder.expect("the topic exists")).expect("readable");
    let mut stores: Vec<_> = files.map(|it| it.expect("an entry").path()).collect();
    stores.retain(|it| it.extension().is_some_and(|it| it == "log"));
    stores.sort();
    stores
}

#[test]
fn failed_sync_has_its_own_exit_code() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start(dir.path());
    broker.produce(&["t"], b"kept\n");
    broker.stop();
    let store = segments(dir.path()).remove(0);
    let failing = |when| {
        let inject = format!("inject=fdatasync:error=EIO:when={when}");
        traced(
            dir.path(),
            &["-e", &inject, "-P", store.to_str().expect("text")],
        )
    };

    // Calls are counted per thread, and the first one is for the entry of the new leader.
    let broker = Broker::start_with(&mut failing("2+"), "127.0.0.1:0");
    let mut producer = Running::start(broker.command(&["produce", "t"]).stdin(Stdio::piped()));
    producer.write("not acknowledged\n");
    let (status, _, stderr) = broker.process.end();
    drop(producer);
    assert_eq!(status.code(), Some(74), "{stderr}");
    let trusts_cache = dir.path().join("data/boot.json").exists();
    assert!(!trusts_cache, "the next start must expect lost writes");

    let start = said(failing("1+").args(["--listen", "127.0.0.1:0", "--data-dir", "data"]));
    assert_eq!(start.code, Some(74), "{start:?}");
    assert!(
        Broker::start(dir.path())
            .all("t", "%v\n")
            .starts_with("kept\n")
    );
}

/// Starts and stops a broker. Returns the calls that it made, with their files.
fn calls_of_a_start(directory: &Path) -> Vec<(String, PathBuf)> {
    let options = ["-e", "trace=fdatasync,/fadvise,read,pread64,preadv,mmap"];
    Broker::start_with(&mut traced(directory, &options), "127.0.0.1:0").stop();
    let text = fs::read_to_string(directory.join("trace")).expect("a trace");
    let calls = parse(&text).expect("a valid trace").calls.into_iter();
    calls
        .map(|it| (it.name.clone(), it.target().into()))
        .collect()
}

#[test]
fn start_after_a_crash_drops_cached_pages_before_it_reads_them() {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start(dir.path());
    broker.ok(&["topic", "create", "t", "-c", "segment.bytes=1048576"]);
    for _ in 0..4 {
        broker.produce(&["t"], "x".repeat(700_000).as_bytes());
    }
    // A clean shutdown seals the full segments.
    broker.stop();
    let is_drop = |name: &str| name.contains("fadvise");
    let calls = calls_of_a_start(dir.path());
    assert!(!calls.iter().any(|it| is_drop(&it.0)), "it was clean");

    let broker = Broker::start(dir.path());
    broker.produce(&["t"], b"last\n");
    drop(broker);
    let mut sealed = segments(dir.path());
    let active = sealed.pop().expect("a segment");
    let state = dir.path().join("data/raft-state").canonicalize();
    let calls = calls_of_a_start(dir.path());
    let of = |file: &Path| -> Vec<&str> {
        let calls = calls.iter().filter(|it| it.1 == file);
        calls.map(|it| it.0.as_str()).collect()
    };
    for file in [&active, &state.expect("it exists")] {
        let calls = of(file);
        let is_right = matches!(calls[..], ["fdatasync", second, _, ..] if is_drop(second));
        assert!(is_right, "{}: {calls:?}", file.display());
    }
    assert!(of(&active.with_extension("index")).into_iter().any(is_drop));
    assert!(!sealed.is_empty());
    assert!(!sealed.iter().flat_map(|it| of(it)).any(is_drop));
}
