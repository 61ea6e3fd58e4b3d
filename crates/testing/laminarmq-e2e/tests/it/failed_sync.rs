//! Under strace: the exit after a failed sync, and the start after a crash.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use laminarmq_testkit::commands::broker::{Broker, Running};
use laminarmq_testkit::commands::{laminarmq, said};
use laminarmq_testkit::strace::parse;
use laminarmq_testkit::{Deadline, eventually};

const FAIL_SYNCS: &str = "inject=fdatasync:error=EIO";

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

/// Lets all further syncs of these files fail. The returned strace ends with the broker.
fn fail_syncs(broker: &Broker, files: &[PathBuf]) -> Running {
    let pid = broker.process.pid();
    let mut command = Command::new("strace");
    command.args(["-f", "-qq", "-o", "/dev/null", "-e", FAIL_SYNCS]);
    for file in files {
        command.arg("-P").arg(file);
    }
    let strace = Running::start(command.args(["-p", &pid.to_string()]));
    eventually("strace attaches", Deadline::seconds(60), || {
        for thread in fs::read_dir(format!("/proc/{pid}/task")).ok()? {
            let status = fs::read_to_string(thread.ok()?.path().join("status")).ok()?;
            if status.contains("TracerPid:\t0\n") {
                return None;
            }
        }
        Some(())
    });
    strace
}

#[test]
fn failed_sync_of_a_segment_has_its_own_exit_code() {
    // The record is too long for the journal.
    assert_exit_after_a_failed_sync(segments, 100_000);
}

#[test]
fn failed_sync_of_the_journal_has_that_exit_code() {
    let journal = |directory: &Path| {
        let data = directory.join("data").canonicalize().expect("it exists");
        vec![data.join("journal-0"), data.join("journal-1")]
    };
    assert_exit_after_a_failed_sync(journal, 10);
}

fn assert_exit_after_a_failed_sync(files: impl Fn(&Path) -> Vec<PathBuf>, record_bytes: usize) {
    let dir = tempfile::tempdir().expect("a directory");
    let broker = Broker::start(dir.path());
    broker.produce(&["t"], b"kept\n");
    broker.stop();
    let store = segments(dir.path()).remove(0);

    let broker = Broker::start(dir.path());
    // After this one, the entry of the new leader is durable, and short appends use the journal.
    broker.produce(&["t"], b"second\n");
    let _strace = fail_syncs(&broker, &files(dir.path()));
    let mut producer = Running::start(broker.command(&["produce", "t"]).stdin(Stdio::piped()));
    producer.write(&("x".repeat(record_bytes) + "\n"));
    let (status, _, stderr) = broker.process.end();
    drop(producer);
    assert_eq!(status.code(), Some(74), "{stderr}");
    let trusts_cache = dir.path().join("data/boot.json").exists();
    assert!(!trusts_cache, "the next start must expect lost writes");

    let options = ["-e", FAIL_SYNCS, "-P", store.to_str().expect("text")];
    let mut failing = traced(dir.path(), &options);
    let start = said(failing.args(["--listen", "127.0.0.1:0", "--data-dir", "data"]));
    assert_eq!(start.code, Some(74), "{start:?}");
    assert!(
        Broker::start(dir.path())
            .all("t", "%v\n")
            .starts_with("kept\nsecond\n")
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
