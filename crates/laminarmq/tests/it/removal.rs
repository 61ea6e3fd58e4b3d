//! The files before the start of a log are deleted by a job, while the log is in use.

use crate::common::{append, bases, check, every_crash_of, open, recs, small};
use laminarmq::{Log, MemEnv, poll_ready};

#[test]
fn a_power_loss_at_each_sync_of_the_job_leaves_a_log_without_gaps() {
    let model = recs(0..40, 100);
    for after in 0.. {
        let disk = MemEnv::new();
        let mut log = open(disk.clone(), small(900));
        append(&mut log, &model).unwrap();
        assert!(
            log.detach_prefix(30).is_none(),
            "the records are not durable"
        );
        poll_ready(log.sync()).unwrap();
        let before = (bases(&disk), disk.syncs());
        let [first, second] = [12, 30].map(|index| log.detach_prefix(index).unwrap());
        assert_eq!((bases(&disk), disk.syncs()), before);
        disk.fail_sync(Some(after));
        let is_done = second.run().is_ok();
        first.run().unwrap();
        check(&log, 30, &model[29..]);
        every_crash_of(&disk, after, "", |disk, context| {
            let log = open(disk.clone(), small(900));
            let start = log.start_index();
            assert!(start == 30 || (start < 30 && !is_done), "{after}{context}");
            check(&log, start, &model[usize::try_from(start).unwrap() - 1..]);
        });
        if is_done {
            assert!(after > 2);
            break;
        }
        assert!(poll_ready(log.close()).is_err());
    }
}

#[test]
fn a_late_job_does_not_delete_the_files_of_another_log() {
    let model = recs(0..40, 100);
    for is_reset in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let reopen = || Log::open_dir(dir.path(), small(900)).unwrap();
        let mut log = reopen();
        append(&mut log, &model).unwrap();
        poll_ready(log.sync()).unwrap();
        let job = log.detach_prefix(30).unwrap();
        if is_reset {
            poll_ready(log.reset(1)).unwrap();
        } else {
            drop(log);
            std::fs::remove_dir_all(dir.path()).unwrap();
            log = reopen();
        }
        append(&mut log, &model).unwrap();
        job.run().unwrap();
        drop(log);
        check(&reopen(), 1, &model);
    }
}
