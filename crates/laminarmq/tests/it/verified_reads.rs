//! Planned reads and scrubs of files that change on the disk.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::Path;

use laminarmq::{
    Append, FileEnv, Log, LogOptions, ReadError, ReadPlan, Record, ScrubStep, poll_ready,
};

fn open(dir: &Path) -> Log<FileEnv> {
    let options = LogOptions {
        segment_bytes: 50_000,
        ..LogOptions::default()
    };
    Log::open_dir(dir, options).unwrap()
}

fn value(length: usize) -> Vec<u8> {
    (0..=250u8).cycle().take(length).collect()
}

fn append(log: &mut Log<FileEnv>, lengths: &[usize]) {
    for length in lengths {
        let value = value(*length);
        let record = Append {
            value: &[&value],
            ..Append::default()
        };
        poll_ready(log.append(record)).unwrap();
    }
}

fn plan(log: &Log<FileEnv>) -> ReadPlan<FileEnv> {
    poll_ready(log.plan(log.start_index()..log.end_index(), u64::MAX)).unwrap()
}

fn values(records: &[Record]) -> Vec<Vec<u8>> {
    records.iter().map(|record| record.value.to_vec()).collect()
}

/// Whether this file system tells which pages are cached.
fn knows_cached_pages(dir: &Path) -> bool {
    let mut log = open(&dir.join("probe"));
    append(&mut log, &[5000]);
    plan(&log).read_cached().is_some()
}

/// Changes a byte in the middle of the second of two values of 5000 bytes.
fn corrupt_second_value(dir: &Path) {
    let store = dir.join("00000000000000000000.log");
    let file = OpenOptions::new().write(true).open(store).unwrap();
    file.write_all_at(&[0xff], 64 + 56 + 5000 + 56 + 2500)
        .unwrap();
}

#[test]
fn cached_reads_return_the_same_or_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let lengths = [3000, 0, 1, 60_000, 1001, 20_000];
    let mut log = open(&dir.path().join("log"));
    append(&mut log, &lengths);
    let planned = plan(&log);
    let expected = knows_cached_pages(dir.path()).then(|| lengths.map(value).to_vec());
    assert_eq!(planned.read_cached().as_deref().map(values), expected);

    poll_ready(log.truncate_suffix(5)).unwrap();
    append(&mut log, &[20_000]);
    assert!(planned.read_cached().is_none(), "truncated");
}

#[test]
fn values_that_this_process_wrote_are_verified() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, &[5000, 5000]);
    assert_eq!(values(&plan(&log).read().unwrap()), [5000; 2].map(value));
    corrupt_second_value(dir.path());
    assert!(plan(&log).read_cached().is_none());
    assert!(matches!(plan(&log).read(), Err(ReadError::Damaged(_))));
}

#[test]
fn a_segment_is_verified_only_at_the_end_of_its_scrub() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(&dir.path().join("log"));
    append(&mut log, &[5000, 5000]);
    poll_ready(log.close()).unwrap();

    let mut log = open(&dir.path().join("log"));
    let mut scrub = log.scrub(0).unwrap();
    assert_eq!(scrub.step(1).unwrap(), ScrubStep::InProgress);
    assert!(!scrub.is_verified());
    append(&mut log, &[7000]);
    assert_eq!(scrub.step(u64::MAX).unwrap(), ScrubStep::Verified);
    assert!(scrub.is_verified());
    assert_eq!(scrub.bytes_verified(), 2 * (56 + 5000));
}

#[test]
fn segment_with_a_failed_scrub_is_not_verified() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, &[5000, 5000]);
    corrupt_second_value(dir.path());
    let mut scrub = log.scrub(0).unwrap();
    assert!(scrub.is_verified(), "this process has written it");
    let found = scrub.step(u64::MAX);
    assert!(matches!(found, Err(ReadError::Damaged(damage)) if damage.index == 1));
    assert!(!scrub.is_verified());
}

#[test]
fn truncations_during_a_scrub_are_no_corruption() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, &[5000, 5000]);
    let mut scrub = log.scrub(0).unwrap();
    poll_ready(log.truncate_suffix(1)).unwrap();
    assert_eq!(scrub.step(u64::MAX).unwrap(), ScrubStep::Outdated);

    let mut scrub = log.scrub(0).unwrap();
    poll_ready(log.roll()).unwrap();
    poll_ready(log.truncate_prefix(1)).unwrap();
    assert_eq!(scrub.step(u64::MAX).unwrap(), ScrubStep::Outdated);
    assert!(log.scrub(0).is_none(), "no records are left");
}
