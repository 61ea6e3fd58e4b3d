use super::*;
use crate::base::env::Env;
use crate::disk::budget::DiskBudget;
use crate::disk::space::tests::half_empty;
use laminarmq::{Append, FileEnv, Log, LogOptions, poll_ready};
use laminarmq_shard::space::Level;

fn removals(root: &Path) -> Removals {
    Removals::new(half_empty(root), Arc::new(DiskBudget::new(Env::system())))
}

fn directory(root: &Path, file_bytes: u64) -> [PathBuf; 1] {
    let path = tempfile::tempdir_in(root).unwrap().keep();
    for number in 0..20 {
        fs::File::create(path.join(number.to_string()))
            .unwrap()
            .set_len(file_bytes)
            .unwrap();
    }
    [path]
}

#[test]
fn each_step_deletes_one_segment() {
    let root = tempfile::tempdir().unwrap();
    let (removals, path) = (removals(root.path()), root.path().join("log"));
    let mut log = poll_ready(Log::open_with(
        FileEnv::new(&path).unwrap(),
        LogOptions::default(),
    ))
    .unwrap();
    for _ in 0..3 {
        poll_ready(log.append(Append::default())).unwrap();
        poll_ready(log.roll()).unwrap();
    }
    poll_ready(log.sync()).unwrap();
    let job = log.detach_prefix(3).unwrap();
    assert_eq!(
        job.next_paths(),
        crate::disk::data_dir::segment_paths(&path, 0)
    );
    removals.submit(GroupId(1), job);
    let mut worker = Worker::new(&removals);
    for files in [6, 4, 2, 2] {
        assert!(worker.step(Urgency::Normal).unwrap());
        assert_eq!(entries(&path).count(), files);
    }
    assert!(!worker.step(Urgency::Normal).unwrap());
}

#[test]
fn full_disk_gets_its_space_without_a_wait() {
    let root = tempfile::tempdir().unwrap();
    let (removals, large) = (
        removals(root.path()),
        directory(root.path(), LARGE_FILE_BYTES),
    );
    assert!(removals.takes_directories(&large));
    let mut worker = Worker::new(&removals);
    for _ in 0..10 {
        worker.step(worker.urgency()).unwrap();
    }
    removals.space.set_level(Level::Stopped);
    assert_eq!(worker.urgency(), Urgency::Critical);
    assert!(!removals.takes_directories(&large));
    while worker.step(worker.urgency()).unwrap() {}
    assert!(!large[0].exists() && removals.pending().files.is_empty());
}

#[test]
fn shutdown_removes_the_remaining_directories() {
    let root = tempfile::tempdir().unwrap();
    let removals = removals(root.path());
    assert!(!removals.takes_directories(&directory(root.path(), 100)));
    let large = [(); 2]
        .map(|()| directory(root.path(), LARGE_FILE_BYTES))
        .concat();
    assert!(removals.takes_directories(&large));
    let mut worker = Worker::new(&removals);
    worker.step(Urgency::Normal).unwrap();
    worker.finish();
    assert!(!large.iter().any(|it| it.exists()));
}
