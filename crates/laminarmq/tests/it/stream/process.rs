//! What streams take from their process, and what a fork leaves of them. Each test starts itself again, to have a process of its own.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use laminarmq::{Error, Follower, Stream};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

const IS_ALONE: &str = "LAMINARMQ_TEST_IS_ALONE";

fn run_alone(name: &str, test: impl FnOnce(&Path)) {
    if std::env::var_os(IS_ALONE).is_some() {
        return test(
            tempfile::tempdir_in(crate::common::fast_dir())
                .unwrap()
                .path(),
        );
    }
    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", &format!("stream::process::{name}")])
        .env(IS_ALONE, "1")
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(printed.contains("ok. 1 passed"), "{printed}");
}

fn count(what: &str) -> usize {
    std::fs::read_dir(Path::new("/proc/self").join(what))
        .unwrap()
        .count()
}

/// All but the calling one.
fn await_sleeping_threads() {
    let is_awake = |thread: &std::fs::DirEntry| {
        std::fs::read_to_string(thread.path().join("stat")).is_ok_and(|it| !it.contains(") S "))
    };
    let threads = || std::fs::read_dir("/proc/self/task").unwrap().flatten();
    while threads().filter(is_awake).count() > 1 {
        std::thread::yield_now();
    }
}

fn limit_descriptors(most: u64) {
    let limit = Rlimit {
        current: Some(most),
        ..getrlimit(Resource::Nofile)
    };
    setrlimit(Resource::Nofile, limit).unwrap();
}

#[test]
fn hundreds_of_streams_need_few_descriptors_and_threads() {
    run_alone(
        "hundreds_of_streams_need_few_descriptors_and_threads",
        |dir| {
            limit_descriptors(1024);
            let threads = count("task");
            let open = |number: u32| {
                Stream::builder(dir.join(number.to_string()))
                    .segment_bytes(128)
                    .open()
            };
            for rounds in [0..8, 8..9] {
                let logs = Vec::from_iter((0..500).map(|number| open(number).unwrap()));
                for round in rounds {
                    let appends =
                        Vec::from_iter(logs.iter().map(|log| log.append([7; 100]).unwrap()));
                    assert!(
                        appends
                            .into_iter()
                            .all(|append| append.wait().unwrap() == round)
                    );
                }
                for log in &logs {
                    assert_eq!(log.read(3).wait().unwrap().value, [7; 100][..]);
                }
                await_sleeping_threads();
                assert!(count("fd") < 500 + 32 * 6 + 20, "{}", count("fd"));
                // A worker that is about to end can be asleep while it waits for a lock.
                let is_idle = |_| {
                    await_sleeping_threads();
                    count("task") <= threads + 16
                };
                assert!((0..100_000).any(is_idle), "{}", count("task"));
                assert!((0..500).all(|number| matches!(open(number), Err(Error::InUse { .. }))));
            }
            assert_eq!(
                std::fs::read_dir(dir.join("499")).unwrap().count(),
                2 * 9 + 4
            );
        },
    );
}

#[test]
fn stream_with_closed_files_does_not_write_into_other_ones() {
    run_alone(
        "stream_with_closed_files_does_not_write_into_other_ones",
        |dir| {
            // Below 32, no stream keeps its files open.
            limit_descriptors(31);
            let store = dir.join(format!("{:020}.log", 0));
            let put = |log: &Stream, value| log.append(value).and_then(laminarmq::Pending::wait);
            let log = Stream::open(dir).unwrap();
            put(&log, "a").unwrap();
            let older = std::fs::read(&store).unwrap();
            put(&log, "b").unwrap();
            // The files are closed after the acknowledgement.
            await_sleeping_threads();
            std::fs::write(&store, &older).unwrap();
            assert!(matches!(put(&log, "c"), Err(Error::Stopped(_))));
            assert_eq!(std::fs::read(&store).unwrap(), older);

            std::fs::remove_dir_all(dir).unwrap();
            let old = Stream::open(dir).unwrap();
            std::fs::remove_dir_all(dir).unwrap();
            let new = Stream::open(dir).unwrap();
            put(&new, "new").unwrap();
            assert!(matches!(put(&old, "old"), Err(Error::Stopped(_))));
            assert_eq!(new.read(0).wait().unwrap().value, "new");
        },
    );
}

#[test]
#[expect(unsafe_code, reason = "no safe function forks")]
fn forked_child_gets_errors_and_leaves_the_stream_to_its_parent() {
    run_alone(
        "forked_child_gets_errors_and_leaves_the_stream_to_its_parent",
        |dir| {
            let log = Stream::open(dir.join("parent")).unwrap();
            let consumer = log.consumer("a").unwrap();
            let follower = Follower::open(dir.join("parent")).unwrap();
            let appended = log.append("a").unwrap();
            // A thread that is starting holds a lock of the standard library, which the child would need.
            await_sleeping_threads();
            // SAFETY: glibc lets the child allocate, and the child ends with `_exit`.
            let child = unsafe { libc::fork() };
            if child == 0 {
                let errors = [
                    appended.wait().err(),
                    log.append("b").err(),
                    log.ready().wait().err(),
                    log.close().wait().err(),
                    consumer.commit().wait().err(),
                    Vec::from_iter(&consumer).remove(0).err(),
                    follower.read(0).wait().err(),
                ];
                drop((log, consumer, follower));
                let own = Stream::open(dir.join("child")).unwrap();
                let is_right = errors
                    .iter()
                    .all(|error| matches!(error, Some(Error::Forked)))
                    && futures_lite::future::block_on(own.append("a").unwrap()).is_ok();
                // SAFETY: it takes any status.
                unsafe { libc::_exit(if is_right { 7 } else { 1 }) };
            }
            let mut status = 0;
            // SAFETY: the pointer is valid during the call.
            unsafe { libc::waitpid(child, &raw mut status, 0) };
            assert_eq!(libc::WEXITSTATUS(status), 7);
            assert!(matches!(
                Stream::open(dir.join("parent")),
                Err(Error::InUse { .. })
            ));
            assert_eq!(log.append("b").unwrap().wait().unwrap(), 1);
        },
    );
}

#[test]
fn stream_continues_after_the_process_has_run_out_of_descriptors() {
    run_alone(
        "stream_continues_after_the_process_has_run_out_of_descriptors",
        |dir| {
            let log = Stream::open(dir).unwrap();
            limit_descriptors(1);
            let failed = log.append("a").unwrap().wait();
            limit_descriptors(1024);
            assert!(matches!(failed, Err(Error::Io(_))), "{failed:?}");
            assert_eq!(log.append("b").unwrap().wait().unwrap(), 0);
        },
    );
}

#[test]
fn streams_take_turns_with_the_last_descriptors() {
    run_alone("streams_take_turns_with_the_last_descriptors", |dir| {
        let open = |number: u32| Stream::open(dir.join(number.to_string())).unwrap();
        let logs = Vec::from_iter((0..100).map(open));
        let used = count("fd") as u64;
        limit_descriptors(1);
        let appends = Vec::from_iter(logs.iter().map(|log| log.append("a").unwrap()));
        let reader = logs[0].reader(..);
        let stored = reader.batches(1, 1, Duration::from_millis(100)).next();
        assert!(stored.unwrap().unwrap().is_empty());
        limit_descriptors(used + 12);
        for append in appends {
            append.wait().unwrap();
        }
        limit_descriptors(1024);
    });
}
