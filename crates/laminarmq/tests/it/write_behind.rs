//! Appends that wait in memory: who sees them, and what writes them.

use laminarmq::{
    Append, AppendError, DeferredSync, Log, LogEnv, LogOptions, MemEnv, Part, SyncNow, WriteBehind,
    poll_ready,
};

const VALUE_BYTES: usize = 1000;

fn unlimited() -> WriteBehind {
    WriteBehind::new(1 << 30, |_| true)
}

pub(crate) fn open<E: LogEnv>(env: E) -> Log<E> {
    poll_ready(Log::open_with(env, LogOptions::default())).unwrap()
}

/// A record is a letter, repeated.
fn append<E: LogEnv>(
    log: &mut Log<E>,
    letters: &str,
    limits: &WriteBehind,
) -> Result<(), AppendError> {
    letters.bytes().try_for_each(|letter| {
        let record = Append {
            value: &[&[letter; VALUE_BYTES]],
            ..Append::default()
        };
        poll_ready(log.append_behind(&[record], limits)).map(drop)
    })
}

pub(crate) fn sync<E: LogEnv>(log: &mut Log<E>) {
    let done = log.sync_ticket().unwrap().run();
    log.complete(done).unwrap();
}

pub(crate) fn journal<E: LogEnv>(log: &mut Log<E>) -> DeferredSync<E> {
    let (done, sync) = log.sync_ticket().unwrap().journaled();
    log.complete(done).unwrap();
    sync
}

/// Appends `abcd`, of which `cd` wait in memory. Returns the sync of the first three.
fn fill<E: LogEnv>(log: &mut Log<E>, limits: &WriteBehind) -> DeferredSync<E> {
    append(log, "a", limits).unwrap();
    sync(log);
    append(log, "b", limits).unwrap();
    drop(journal(log));
    append(log, "c", limits).unwrap();
    let deferred = journal(log);
    append(log, "d", limits).unwrap();
    deferred
}

fn letters<E: LogEnv>(log: &Log<E>) -> String {
    let records = poll_ready(log.read_range(log.start_index()..log.end_index(), u64::MAX));
    let records = records.unwrap().into_iter();
    records.map(|it| char::from(it.value[0])).collect()
}

/// The records that a process would find after SIGKILL.
fn written(log: &Log<MemEnv>) -> String {
    letters(&open(log.env().copy()))
}

fn buffered() -> (Log<MemEnv>, DeferredSync<MemEnv>) {
    let mut log = open(MemEnv::new());
    let deferred = fill(&mut log, &unlimited());
    assert_eq!([written(&log), letters(&log)], ["ab", "abcd"]);
    (log, deferred)
}

#[test]
fn records_wait_only_while_a_journal_takes_the_tickets() {
    let (mut log, _) = buffered();
    sync(&mut log);
    append(&mut log, "e", &unlimited()).unwrap();
    assert_eq!(written(&log), "abcde");
}

#[test]
fn every_other_change_and_every_sync_writes_the_buffer_first() {
    type Change = fn(&mut Log<MemEnv>, DeferredSync<MemEnv>);
    let changes: [(&str, Change); 9] = [
        ("append", |log, _| {
            poll_ready(log.append(Append::default())).unwrap();
        }),
        ("no memory", |log, _| {
            append(log, "eeeee", &WriteBehind::new(0, |_| false)).unwrap();
        }),
        ("write", |log, _| log.write_buffer().unwrap()),
        ("writer", |_, it| {
            it.buffer_writer().unwrap().write().unwrap();
        }),
        ("deferred sync", |_, it| it.sync().unwrap()),
        ("ticket", |log, _| sync(log)),
        ("sync", |log, _| poll_ready(log.sync()).unwrap()),
        ("roll", |log, _| poll_ready(log.roll()).unwrap()),
        ("index", |log, _| poll_ready(log.shrink_index_cache(0))),
    ];
    for (name, change) in changes {
        let (mut log, deferred) = buffered();
        change(&mut log, deferred);
        let store = log.env().file(0, Part::Store).unwrap();
        let has_last = store
            .windows(VALUE_BYTES)
            .any(|it| it == [b'd'; VALUE_BYTES]);
        assert!(has_last, "{name}");
    }
}

#[test]
fn dropped_log_writes_its_buffer_and_a_killed_one_does_not() {
    for (is_killed, kept) in [(false, "abcd"), (true, "ab")] {
        let (log, _) = buffered();
        let disk = log.env().clone();
        if is_killed {
            disk.kill();
        }
        drop(log);
        assert_eq!(letters(&open(disk)), kept);
    }
}

#[test]
fn disk_that_fills_has_space_for_the_buffer() {
    let (mut log, deferred) = buffered();
    log.env().set_capacity(Some(0));
    deferred.sync().unwrap();
    let rejected = append(&mut log, "e", &unlimited()).unwrap_err();
    assert!(rejected.is_out_of_room());
    log.env().set_capacity(None);
    assert_eq!([written(&log), letters(&log)], ["abcd", "abcd"]);
}

#[test]
fn nothing_becomes_durable_after_a_failed_write() {
    let (mut log, deferred) = buffered();
    log.env().fail_call(Some(0));
    deferred.buffer_writer().unwrap().write().unwrap_err();
    deferred.sync().unwrap_err();
    assert!(!log.sync_ticket().unwrap().run().is_ok());
    let appended = append(&mut log, "e", &unlimited());
    assert!(matches!(appended, Err(AppendError::Poisoned(_))));
    assert_eq!(letters(&log), "abcd");
}

/// Other systems cannot allocate blocks, so their appends never wait.
#[cfg(target_os = "linux")]
mod files {
    use std::fs;
    use std::os::unix::fs::MetadataExt;
    use std::path::Path;

    use laminarmq::{FileEnv, OpenFiles, ScrubStep};

    use super::*;

    fn store(dir: &Path) -> fs::Metadata {
        fs::metadata(dir.join(format!("{:020}.log", 0))).unwrap()
    }

    fn spare_bytes(dir: &Path) -> u64 {
        (store(dir).blocks() * 512).saturating_sub(store(dir).len().next_multiple_of(4096))
    }

    #[test]
    fn every_reader_sees_buffered_records() {
        // After small syncs, the file has zeros in their place.
        for earlier in ["", "123456"] {
            let (dir, limits) = (tempfile::tempdir().unwrap(), unlimited());
            let mut log = open(FileEnv::new(&dir).unwrap());
            for letter in earlier.split_inclusive(|_| true) {
                append(&mut log, letter, &limits).unwrap();
                sync(&mut log);
            }
            let (reader, _deferred) = (log.reader(), fill(&mut log, &limits));
            assert!(limits.bytes() > 0);
            let (all, last) = (0..log.end_index(), log.end_index() - 1);
            let plan = || poll_ready(log.plan(all.clone(), u64::MAX)).unwrap();
            let cached = poll_ready(log.plan(last..last + 1, u64::MAX)).unwrap();
            let found = [
                poll_ready(log.read(last)).ok(),
                reader.read(last).ok(),
                (reader.read_range(all.clone(), u64::MAX).ok()).and_then(|mut it| it.pop()),
                plan().read().ok().and_then(|mut it| it.pop()),
                cached.read_cached().and_then(|mut records| records.pop()),
            ];
            for (number, record) in found.into_iter().enumerate() {
                let is_whole = record.is_some_and(|it| *it.value == [b'd'; VALUE_BYTES]);
                assert!(is_whole, "reader {number} after {earlier:?}");
            }
            let scrubbed = log.scrub(0).unwrap().step(u64::MAX);
            assert!(matches!(scrubbed, Ok(ScrubStep::Verified)));
            assert!(limits.bytes() > 0, "a read writes nothing");
        }
    }

    #[test]
    fn truncation_leaves_no_buffered_record() {
        for (from, kept) in [(1, "a"), (2, "ab"), (3, "abc")] {
            let dir = tempfile::tempdir().unwrap();
            let mut log = open(FileEnv::new(&dir).unwrap());
            let deferred = fill(&mut log, &unlimited());
            poll_ready(log.truncate_suffix(from)).unwrap();
            deferred.buffer_writer().unwrap().write().unwrap();
            assert_eq!(store(dir.path()).len(), log.write_segment_bytes());
            drop(log);
            assert_eq!(letters(&open(FileEnv::new(&dir).unwrap())), kept);
        }
    }

    #[test]
    fn blocks_are_allocated_before_an_append_waits_and_released_later() {
        type Release = fn(Log<FileEnv>);
        let releases: [Release; 4] = [
            |mut log| poll_ready(log.release_spare_blocks()).unwrap(),
            |mut log| poll_ready(log.roll()).unwrap(),
            |log| poll_ready(log.close()).unwrap(),
            |mut log| {
                // The next process finds the blocks if they are more than a few.
                let large = Append {
                    value: &[&vec![1; 100 * VALUE_BYTES]],
                    ..Append::default()
                };
                poll_ready(log.append_behind(&[large], &unlimited())).unwrap();
                let dir = log.env().dir().to_owned();
                drop(log);
                poll_ready(open(FileEnv::new(dir).unwrap()).roll()).unwrap();
            },
        ];
        for (number, release) in releases.into_iter().enumerate() {
            let dir = tempfile::tempdir().unwrap();
            let mut log = open(FileEnv::new(&dir).unwrap());
            drop(fill(&mut log, &unlimited()));
            assert!(store(dir.path()).len() < log.write_segment_bytes());
            assert!(store(dir.path()).blocks() * 512 > log.write_segment_bytes());
            release(log);
            // ext4 may keep a block for the extents of a fragmented file. Allocations have at least four blocks.
            assert!(spare_bytes(dir.path()) <= 4096, "release {number}");
        }
    }

    #[test]
    fn stopped_log_has_no_blocks_to_release() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(FileEnv::new(&dir).unwrap());
        drop(fill(&mut log, &unlimited()));
        // The files of the new segment cannot be created.
        fs::create_dir(dir.path().join(format!("{:020}.index", 9))).unwrap();
        poll_ready(log.reset(9)).unwrap_err();
        assert!(log.poisoned().is_some());
        assert!(poll_ready(log.release_spare_blocks()).is_ok());
    }

    #[test]
    fn nothing_waits_without_room_on_the_disk() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(FileEnv::new(&dir).unwrap());
        drop(fill(&mut log, &WriteBehind::new(1 << 20, |_| false)));
        assert_eq!(store(dir.path()).len(), log.write_segment_bytes());
        assert_eq!(spare_bytes(dir.path()), 0);
    }

    #[test]
    fn buffer_outlives_the_descriptor_of_its_file() {
        let (dir, files) = (tempfile::tempdir().unwrap(), OpenFiles::within(8));
        let (mut log, limits) = (open(FileEnv::sharing(&dir, &files).unwrap()), unlimited());
        let deferred = fill(&mut log, &limits);
        (0..100).for_each(|_| files.tend().unwrap());
        assert!(files.open_now() == 0 && limits.bytes() > 0);
        deferred.sync().unwrap();
        assert_eq!(store(dir.path()).len(), log.write_segment_bytes());
    }
}
