//! Files that another program removes, moves, replaces or empties while their log is open.

use std::fs;
use std::path::{Path, PathBuf};

use laminarmq::{Append, FileEnv, Log, LogOptions, OpenFiles, StoreLoss, poll_ready};

fn open(dir: &Path, files: &OpenFiles) -> Log<FileEnv> {
    let env = FileEnv::sharing(dir, files).unwrap();
    poll_ready(Log::open_with(env, LogOptions::default())).unwrap()
}

fn write(log: &mut Log<FileEnv>) {
    let record = Append {
        value: &[b"record"],
        ..Append::default()
    };
    poll_ready(log.append(record)).unwrap();
    poll_ready(log.sync()).unwrap();
}

fn store(dir: &Path) -> PathBuf {
    dir.join(format!("{:020}.log", 0))
}

#[test]
fn store_that_is_written_after_its_loss_is_reported_and_put_back_if_it_has_no_name() {
    type Harm = fn(&Path);
    let harms: [(Harm, bool); 5] = [
        (|dir| fs::remove_file(store(dir)).unwrap(), true),
        (|dir| fs::remove_dir_all(dir).unwrap(), true),
        (
            |dir| {
                fs::copy(store(dir), dir.join("copy")).unwrap();
                fs::rename(dir.join("copy"), store(dir)).unwrap();
            },
            true,
        ),
        (
            |dir| fs::rename(dir, dir.with_file_name("moved")).unwrap(),
            false,
        ),
        (|dir| fs::write(store(dir), "").unwrap(), false),
    ];
    for (number, (harm, is_saved)) in harms.into_iter().enumerate() {
        let (root, files) = (tempfile::tempdir().unwrap(), OpenFiles::within(100));
        let dir = root.path().join("log");
        let mut log = open(&dir, &files);
        write(&mut log);
        assert!(files.lost_stores().is_empty() && files.lost_directories().is_empty());
        harm(&dir);
        write(&mut log);
        assert_eq!(files.lost_directories().is_empty(), dir.exists());
        assert_eq!(files.lost_stores().len(), 1, "harm {number}");
        let lost = files.lost_stores().remove(0);
        assert_eq!(lost.path(), store(&dir));
        drop(log);
        assert_eq!(lost.put_back().unwrap(), is_saved, "harm {number}");
        if is_saved {
            assert_eq!(open(&dir, &files).end_index(), 2, "harm {number}");
        }
    }
}

#[test]
fn stores_that_the_log_removes_itself_are_not_lost() {
    let (dir, files) = (tempfile::tempdir().unwrap(), OpenFiles::within(100));
    let mut log = open(dir.path(), &files);
    write(&mut log);
    let _keeps_the_store_open = log.reader().read(0).map(|_| log.reader()).unwrap();
    poll_ready(log.roll()).unwrap();
    poll_ready(log.truncate_prefix(1)).unwrap();
    assert!(!store(dir.path()).exists() && files.lost_stores().is_empty());
}

#[test]
fn segment_that_is_already_gone_is_deleted() {
    for is_detached in [false, true] {
        let (dir, files) = (tempfile::tempdir().unwrap(), OpenFiles::default());
        let mut log = open(dir.path(), &files);
        write(&mut log);
        poll_ready(log.roll()).unwrap();
        write(&mut log);
        fs::remove_file(store(dir.path())).unwrap();
        if is_detached {
            log.detach_prefix(1).unwrap().run().unwrap();
        } else {
            poll_ready(log.truncate_prefix(1)).unwrap();
        }
        write(&mut log);
        poll_ready(log.close()).unwrap();
        assert_eq!(open(dir.path(), &files).start_index(), 1);
    }
}

#[test]
fn last_store_of_an_idle_log_is_watched_by_its_name() {
    for loss in [StoreLoss::Missing, StoreLoss::Altered] {
        let (dir, files) = (tempfile::tempdir().unwrap(), OpenFiles::within(100));
        let mut log = open(dir.path(), &files);
        write(&mut log);
        write(&mut log);
        assert_eq!(files.lost_last_stores(), []);
        poll_ready(log.truncate_suffix(1)).unwrap();
        poll_ready(log.sync()).unwrap();
        while files.open_now() > 0 {
            files.tend().unwrap();
            assert_eq!(files.lost_last_stores(), []);
        }
        match loss {
            StoreLoss::Missing => fs::remove_file(store(dir.path())).unwrap(),
            StoreLoss::Altered => fs::write(store(dir.path()), "").unwrap(),
        }
        for _ in 0..2 {
            assert_eq!(files.lost_last_stores(), [(store(dir.path()), loss)]);
        }
        drop(log);
        assert_eq!(files.lost_last_stores(), []);
        let env = FileEnv::sharing(dir.path(), &files).unwrap();
        let log = poll_ready(Log::open_damaged(env, LogOptions::default(), None)).unwrap();
        assert!(log.recovery().lacks_last_segment, "{loss:?}");
    }
}

#[test]
fn store_that_is_overwritten_between_two_appends_is_reported() {
    type Harm = fn(&Path, &[u8]);
    let harms: [Harm; 3] = [
        |store, older| fs::write(store, older).unwrap(),
        |store, _| fs::write(store, vec![7; 100_000]).unwrap(),
        |store, _| {
            let file = fs::File::options().write(true).open(store).unwrap();
            file.set_len(100).unwrap();
        },
    ];
    for harm in harms {
        let (dir, files) = (tempfile::tempdir().unwrap(), OpenFiles::within(100));
        let mut log = open(dir.path(), &files);
        write(&mut log);
        let older = fs::read(store(dir.path())).unwrap();
        write(&mut log);
        assert_eq!(files.lost_last_stores(), []);
        harm(&store(dir.path()), &older);
        write(&mut log);
        // The time of a file has a coarse resolution.
        let file = fs::File::open(store(dir.path())).unwrap();
        file.set_modified(std::time::UNIX_EPOCH).unwrap();
        let altered = (store(dir.path()), StoreLoss::Altered);
        assert_eq!(files.lost_last_stores(), [altered]);
    }
}
