//! The number of files that a log keeps open, as the operating system counts them.

#![cfg(target_os = "linux")]

use std::fs;
use std::path::Path;

use crate::common::{append, check, open, recs, small};
use laminarmq::{Append, FileEnv, Log, LogOptions, OpenFiles, poll_ready};

/// Number of stores and indexes of that directory that this process has open.
fn open_in(dir: &Path) -> usize {
    let links = fs::read_dir("/proc/self/fd").unwrap();
    links
        .filter_map(|link| fs::read_link(link.unwrap().path()).ok())
        .filter(|path| path.starts_with(dir))
        .filter(|path| {
            path.extension()
                .is_some_and(|it| it == "log" || it == "index")
        })
        .count()
}

#[test]
fn rolled_segments_do_not_stay_open() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().canonicalize().unwrap();
    let env = FileEnv::sharing(&path, &OpenFiles::at_most(3)).unwrap();
    let mut log = open(env, small(300));
    let model = recs(0..60, 40);
    for records in model.chunks(5) {
        append(&mut log, records).unwrap();
        // The second sync covers the footers that the first one wrote.
        poll_ready(log.sync()).unwrap();
        poll_ready(log.sync()).unwrap();
        check(
            &log,
            1,
            &model[..usize::try_from(log.end_index() - 1).unwrap()],
        );
        // The files of the write segment do not count.
        let count = open_in(&path);
        assert!(count <= 3 + 2, "{count} are open");
    }
    assert!(log.segments().len() > 10);
}

#[test]
fn skipped_rewrites_leave_no_file_open() {
    let (dir, files) = (tempfile::tempdir().unwrap(), OpenFiles::at_most(100));
    let env = FileEnv::sharing(dir.path(), &files).unwrap();
    let mut log = poll_ready(Log::open_with(env, LogOptions::default())).unwrap();
    for _ in 0..5 {
        poll_ready(log.append(Append::default())).unwrap();
        poll_ready(log.roll()).unwrap();
    }
    poll_ready(log.sync()).unwrap();
    assert!(files.count() >= 5);
    (0..5).for_each(|base| log.rewrite(base).unwrap().skip());
    assert_eq!(files.count(), 0);
    assert_eq!(poll_ready(log.read_range(0..5, 1 << 20)).unwrap().len(), 5);
}

#[test]
fn former_reader_keeps_no_deleted_segment_open() {
    let dir = tempfile::tempdir().unwrap();
    let files = OpenFiles::at_most(100);
    let mut log = open(FileEnv::sharing(dir.path(), &files).unwrap(), small(300));
    let before = files.open_now();
    append(&mut log, &recs(0..20, 40)).unwrap();
    drop(log.reader());
    poll_ready(log.truncate_prefix(log.end_index())).unwrap();
    assert_eq!(files.open_now(), before);
}
