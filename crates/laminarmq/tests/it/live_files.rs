//! The directory of a log while another program uses it.

use std::fs::File;
use std::process::Command;

use laminarmq::limits::STREAM_CHUNK_BYTES;
use laminarmq::{
    Append, Error, Log, LogOptions, OpenError, ReadError, StoredLog, Stream, poll_ready,
};

use crate::common::{append, fast_dir, recs};

#[test]
fn partition_and_broker_exclude_each_other() {
    let root = tempfile::tempdir().unwrap();
    let (partition, link) = (root.path().join("topics/t-0"), root.path().join("link"));
    File::create(root.path().join("raft-state")).unwrap();
    let broker = File::create(root.path().join("LOCK")).unwrap();
    let log = Log::open(&partition).unwrap();
    assert!(broker.try_lock().is_err());
    drop(log);
    assert!(matches!(
        Stream::open(&partition),
        Err(Error::BrokerPartition { .. })
    ));
    broker.try_lock().unwrap();
    std::os::unix::fs::symlink(&partition, &link).unwrap();
    for path in [partition, link] {
        assert!(matches!(Log::open(path), Err(OpenError::InUse { .. })));
    }
}

#[test]
fn child_processes_do_not_keep_a_closed_log_locked() {
    let dir = tempfile::tempdir_in(fast_dir()).unwrap();
    let starter = std::thread::spawn(|| (0..200).all(|_| Command::new("true").status().is_ok()));
    while !starter.is_finished() {
        Log::open(&dir).unwrap();
    }
    assert!(starter.join().unwrap());
}

#[test]
fn appends_during_a_read_of_the_files_are_no_corruption() {
    let dir = tempfile::tempdir_in(fast_dir()).unwrap();
    let mut log = Log::open(&dir).unwrap();
    let append_durably = |log: &mut Log, count| {
        for _ in 0..count {
            append(log, &recs(log.end_index()..log.end_index() + 1, 30_000)).unwrap();
            poll_ready(log.sync()).unwrap();
        }
    };
    append_durably(&mut log, 12);
    let stored = StoredLog::in_dir(&dir).unwrap();
    // Each has read preallocated zeros when the writer replaces them.
    let mut records = stored.records(0).unwrap();
    records.nth(11).unwrap().unwrap();
    assert!(
        stored
            .verify(&mut |_| append_durably(&mut log, 10))
            .unwrap()
            .is_sound()
    );
    assert!(records.all(|record| record.is_ok()));
    let mut writer = poll_ready(log.record_writer(Append {
        key: u64::MAX,
        ..Append::default()
    }))
    .unwrap();
    poll_ready(writer.write(&vec![7; 2 * STREAM_CHUNK_BYTES])).unwrap();
    assert!(stored.records(0).unwrap().all(|record| record.is_ok()));
    drop(log);
    assert!(stored.records(0).unwrap().last().unwrap().is_err());
}

#[test]
fn deletion_during_a_read_of_the_files_is_no_corruption() {
    let dir = tempfile::tempdir_in(fast_dir()).unwrap();
    let mut log = Log::open_dir(
        &dir,
        LogOptions {
            segment_bytes: 128,
            ..LogOptions::default()
        },
    )
    .unwrap();
    append(&mut log, &recs(0..3, 100)).unwrap();
    let mut records = StoredLog::in_dir(&dir).unwrap().records(0).unwrap();
    poll_ready(log.truncate_prefix(2)).unwrap();
    assert!(
        matches!(records.next(), Some(Err(ReadError::OutOfBounds(bounds))) if bounds.start == 2)
    );
}
