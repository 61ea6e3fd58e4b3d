//! A directory has one open log at a time.

use std::io::ErrorKind;

use futures_lite::future::block_on;
use laminarmq::FileEnv;
use laminarmq::storage::commit_log::segmented_log::SegmentedLogError;
use laminarmq::storage::impls::file::FileStorageError;
use laminarmq::storage::{AsyncConsume, AsyncIndexedRead};

use super::kinds::{FileLog, Files, append, config};

fn try_open(files: &Files<u64>) -> Result<FileLog<()>, ErrorKind> {
    block_on(FileLog::new(config(1000, None), files.clone())).map_err(|error| match error {
        SegmentedLogError::StorageError(FileStorageError::Io(error)) => error.kind(),
        other => panic!("{other}"),
    })
}

#[test]
fn a_second_log_opens_only_after_the_first_is_closed_or_dropped() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files::new(dir.path()).unwrap();
    let mut first = try_open(&files).unwrap();
    append(&mut first, b"one");
    for other in [files.clone(), Files::new(dir.path()).unwrap()] {
        assert_eq!(try_open(&other).err(), Some(ErrorKind::WouldBlock));
    }
    append(&mut first, b"two");
    block_on(first.close()).unwrap();

    drop(try_open(&files).unwrap());
    assert_eq!(try_open(&files).unwrap().highest_index(), 2);
}

#[test]
fn a_log_and_a_segmented_log_exclude_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let files = Files::new(dir.path()).unwrap();
    let env = FileEnv::new(dir.path()).unwrap();
    assert_eq!(try_open(&files).err(), Some(ErrorKind::WouldBlock));
    drop(env);

    let _log = try_open(&files).unwrap();
    let refused = FileEnv::new(dir.path()).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::WouldBlock);
}
