//! `ReadPlan::read_starts`: long values whose rest stays in the file.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::Path;

use laminarmq::{
    Append, FileEnv, Log, LogOptions, PartialRecord, ReadError, ScrubStep, poll_ready,
};

const START: usize = 10;
const MIN: u64 = 1000;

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

fn read_starts(log: &Log<FileEnv>) -> Result<Vec<PartialRecord>, ReadError> {
    let plan = poll_ready(log.plan(log.start_index()..log.end_index(), u64::MAX))?;
    plan.read_starts(START, MIN)
}

/// The values of the records, with the rest read from the file.
fn whole(records: &[PartialRecord]) -> Vec<Vec<u8>> {
    let whole = |found: &PartialRecord| {
        let mut value = found.record.value.to_vec();
        if let Some(rest) = &found.rest {
            let mut bytes = vec![0; usize::try_from(rest.len()).unwrap()];
            rest.file()
                .read_exact_at(&mut bytes, rest.position())
                .unwrap();
            value.extend(bytes);
        }
        value
    };
    records.iter().map(whole).collect()
}

/// Whether this file system tells which pages are cached.
fn knows_cached_pages(dir: &Path) -> bool {
    let mut log = open(&dir.join("probe"));
    append(&mut log, &[5000]);
    read_starts(&log).unwrap()[0].rest.is_some()
}

/// Changes a byte in the middle of the second of two values of 5000 bytes.
fn corrupt_second_value(dir: &Path) {
    let store = dir.join("00000000000000000000.log");
    let file = OpenOptions::new().write(true).open(store).unwrap();
    file.write_all_at(&[0xff], 64 + 56 + 5000 + 56 + 2500)
        .unwrap();
}

#[test]
fn long_values_that_were_written_here_stay_in_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let lengths = [3000, 999, 1000, 0, 1, 9, 11, 60_000, 1001, 20_000];
    let all: Vec<_> = lengths.iter().map(|length| value(*length)).collect();
    let mut log = open(&dir.path().join("log"));
    append(&mut log, &lengths);
    let found = read_starts(&log).unwrap();
    assert_eq!(whole(&found), all);
    if knows_cached_pages(dir.path()) {
        let rests = found.iter().filter(|found| found.rest.is_some());
        assert!(rests.clone().count() >= 3);
        assert!(rests.clone().all(|found| found.record.value.len() == START));
    }
    // The files can be read after the log was deleted.
    poll_ready(log.truncate_prefix(log.end_index())).unwrap();
    drop(log);
    std::fs::remove_dir_all(dir.path().join("log")).unwrap();
    assert_eq!(whole(&found), all);
}

#[test]
fn cached_reads_return_the_same_or_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    let cached = |log: &Log<FileEnv>, range| {
        let plan = poll_ready(log.plan(range, u64::MAX)).unwrap();
        plan.read_cached_starts(START, MIN)
            .map(|found| whole(&found))
    };
    let is_known = knows_cached_pages(dir.path());
    let values = |lengths: &[usize]| is_known.then(|| lengths.iter().copied().map(value).collect());
    let mut log = open(&path);
    append(&mut log, &[5000, 5000, 400, 400, 400]);
    assert_eq!(cached(&log, 0..3), values(&[5000, 5000, 400]));
    assert_eq!(cached(&log, 2..4), values(&[400, 400]));
    assert_eq!(cached(&log, 2..5), None, "too much to copy");

    let plan = poll_ready(log.plan(4..5, u64::MAX)).unwrap();
    poll_ready(log.truncate_suffix(4)).unwrap();
    append(&mut log, &[400]);
    assert!(plan.read_cached_starts(START, MIN).is_none(), "truncated");

    poll_ready(log.close()).unwrap();
    assert_eq!(cached(&open(&path), 0..1), None, "not verified");
}

#[test]
fn values_of_an_earlier_process_are_verified() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, &[5000, 5000]);
    poll_ready(log.close()).unwrap();

    let mut log = open(dir.path());
    append(&mut log, &[7000]);
    let found = read_starts(&log).unwrap();
    assert!(found[0].rest.is_none() && found[1].rest.is_none());
    assert_eq!(whole(&found), [value(5000), value(5000), value(7000)]);

    corrupt_second_value(dir.path());
    assert!(matches!(read_starts(&log), Err(ReadError::Damaged { .. })));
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
    let found = read_starts(&log).unwrap();
    assert_eq!(found[0].rest.is_some(), knows_cached_pages(dir.path()));
    assert_eq!(whole(&found), [value(5000), value(5000), value(7000)]);
}

#[test]
fn corruption_that_a_scrub_finds_is_never_returned() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = open(dir.path());
    append(&mut log, &[5000, 5000]);
    corrupt_second_value(dir.path());
    let mut scrub = log.scrub(0).unwrap();
    assert!(scrub.is_verified(), "this process has written it");
    let found = scrub.step(u64::MAX);
    assert!(matches!(found, Err(ReadError::Damaged(damage)) if damage.index == 1));
    assert!(!scrub.is_verified());
    assert!(matches!(read_starts(&log), Err(ReadError::Damaged { .. })));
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
