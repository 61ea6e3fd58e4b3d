//! Merged segments have the records of all their parts, whenever the merge is interrupted.

use super::*;
use laminarmq::{RewrittenSegment, SegmentEnv};

const BASES: [u64; 5] = [1, 11, 21, 31, 41];
const MERGED_BASES: [u64; 3] = [1, 11, 41];

fn five_segments(disk: &MemEnv) -> (Log<MemEnv>, Vec<Record>) {
    let (mut log, mut model) = (open(disk.clone(), options()), Vec::new());
    for _ in 0..4 {
        append(&mut log, &mut model, 10);
        poll_ready(log.roll()).unwrap();
    }
    append(&mut log, &mut model, 3);
    poll_ready(log.sync()).unwrap();
    (log, model)
}

/// One gap spans two segments.
fn is_removed(index: u64) -> bool {
    (15..25).contains(&index) || index > 36
}

fn write_merged(
    log: &Log<MemEnv>,
    is_removed: fn(u64) -> bool,
) -> Result<RewrittenSegment, RewriteError> {
    let [first, later @ ..] = [11, 21, 31].map(|base| log.rewrite(base).unwrap());
    first.absorb(later).run(true, |record| {
        if is_removed(record.index) {
            Rewrite::Remove { kind: PLACEHOLDER }
        } else {
            Rewrite::Keep
        }
    })
}

fn merge(log: &mut Log<MemEnv>, is_removed: fn(u64) -> bool) -> Result<(), RewriteError> {
    let rewritten = write_merged(log, is_removed)?;
    assert_eq!(log.install(rewritten)?, Installed::Yes);
    Ok(())
}

fn stored_bases(disk: &MemEnv) -> Vec<u64> {
    poll_ready(disk.clone().list()).unwrap()
}

fn stored_records(disk: &MemEnv) -> Vec<Record> {
    let stored = StoredLog::in_memory(disk);
    let report = stored.verify(&mut |_| {}).unwrap();
    assert!(
        report.findings.iter().all(|it| it.part == Part::Index),
        "{report:?}"
    );
    assert_eq!(stored.segment_after_gap().unwrap(), None);
    stored
        .records(report.start_index)
        .unwrap()
        .map(Result::unwrap)
        .collect()
}

#[test]
fn a_crash_at_each_call_of_a_merge_leaves_all_parts_or_the_merged_segment() {
    for fail in [MemEnv::fail_call, MemEnv::fail_sync] {
        for after in 0.. {
            let disk = MemEnv::new();
            let (mut log, old) = five_segments(&disk);
            let new = without(&old, is_removed);
            fail(&disk, Some(after));
            let is_done =
                merge(&mut log, is_removed).is_ok() && log.pending_removal().unwrap().run().is_ok();
            every_crash_of(&disk, after, "", |disk, context| {
                let stored = stored_records(disk);
                assert!(
                    stored == new || (stored == old && !is_done),
                    "{after}{context}"
                );
                check(&open(disk.clone(), options()), &stored);
                let bases: &[u64] = if stored == new { &MERGED_BASES } else { &BASES };
                assert_eq!(stored_bases(disk), bases);
            });
            if is_done {
                fail(&disk, None);
                check(&log, &new);
                assert_eq!(stored_bases(&disk), MERGED_BASES);
                break;
            }
        }
    }
}

#[test]
fn a_power_loss_while_an_open_completes_a_merge_loses_nothing() {
    for after in 0.. {
        let disk = MemEnv::new();
        let (mut log, model) = five_segments(&disk);
        merge(&mut log, |_| false).unwrap();
        drop(log);
        disk.fail_call(Some(after));
        let is_done = poll_ready(Log::open_with(disk.clone(), options())).is_ok();
        every_crash_of(&disk, after, "", |disk, _| {
            check(&open(disk.clone(), options()), &model);
        });
        if is_done {
            break;
        }
    }
}

#[test]
fn absorbed_segments_do_not_return_when_the_start_is_deleted() {
    for start in [22, 41] {
        for after in 0.. {
            let disk = MemEnv::new();
            let (mut log, old) = five_segments(&disk);
            merge(&mut log, is_removed).unwrap();
            poll_ready(log.sync()).unwrap();
            disk.fail_call(Some(after));
            let is_done = log.detach_prefix(start).unwrap().run().is_ok();
            every_crash_of(&disk, after, "", |disk, context| {
                let found = contents(&open(disk.clone(), options()));
                assert!(
                    found[0].index <= start && without(&old, is_removed).ends_with(&found),
                    "{after}{context}"
                );
            });
            if is_done {
                break;
            }
        }
    }
}

#[test]
fn a_merge_is_outdated_if_any_of_its_parts_has_changed() {
    for from in [15, 25, 35] {
        let (mut log, mut model) = five_segments(&MemEnv::new());
        let rewritten = write_merged(&log, is_removed).unwrap();
        poll_ready(log.truncate_suffix(from)).unwrap();
        model.retain(|it| it.index < from);
        assert_eq!(log.install(rewritten).unwrap(), Installed::Outdated);
        check(&log, &model);
    }
}

fn merged_and_closed(is_removed: fn(u64) -> bool) -> (MemEnv, Vec<Record>) {
    let disk = MemEnv::new();
    let (mut log, model) = five_segments(&disk);
    merge(&mut log, is_removed).unwrap();
    poll_ready(log.close()).unwrap();
    assert_eq!(stored_bases(&disk), MERGED_BASES);
    (disk, without(&model, is_removed))
}

fn open_damaged(disk: &MemEnv) -> Log<MemEnv> {
    poll_ready(Log::open_damaged(disk.clone(), options(), Some(1))).unwrap()
}

#[test]
fn a_merged_segment_loses_no_record_with_its_header_and_is_missed_if_deleted() {
    for is_removed in [is_removed, |_| false] {
        let (disk, model) = merged_and_closed(is_removed);
        disk.flip_bits(11, Part::Store, 20, 1);
        let mut log = open_damaged(&disk);
        assert!(contents(&log) == model);
        let writer = log.repair(11, PLACEHOLDER).unwrap().begin().unwrap();
        assert_eq!(
            log.install(writer.finish().unwrap()).unwrap(),
            Installed::Yes
        );
        poll_ready(log.close()).unwrap();
        check(&open(disk.clone(), options()), &model);
        disk.set_file(11, Part::Store, None);
        assert!(matches!(
            try_open(&disk, options()),
            Err(OpenError::SegmentMissing { .. })
        ));
    }
}

#[test]
fn records_after_a_truncated_sparse_segment_do_not_count_as_absorbed() {
    let (disk, mut model) = merged_and_closed(is_removed);
    let mut log = open(disk.clone(), options());
    assert!(log.mark_damaged(log.survey(11).unwrap().run().unwrap()));
    let in_last_gap = poll_ready(log.truncate_suffix(39));
    assert!(matches!(
        in_last_gap,
        Err(TruncateError::Sparse { segment: 11 })
    ));
    poll_ready(log.truncate_suffix(31)).unwrap();
    model.truncate(30);
    append(&mut log, &mut model, 20);
    poll_ready(log.close()).unwrap();
    assert!(contents(&open_damaged(&disk)) == model);
}

#[test]
fn a_corrupt_merged_segment_leaves_the_parts_that_still_exist_in_use() {
    let disk = MemEnv::new();
    let (mut log, old) = five_segments(&disk);
    merge(&mut log, is_removed).unwrap();
    drop(log);
    for at in 0..disk.file(11, Part::Store).unwrap().len() {
        let flipped = changed(&disk, 11, Part::Store, |bytes| bytes[at] ^= 4);
        let short = changed(&disk, 11, Part::Store, |bytes| bytes.truncate(at));
        for disk in [flipped, short] {
            let log = open_damaged(&disk);
            assert!(
                log.damaged_segments().all(|it| it.0.base_index == 11),
                "{at}"
            );
            assert!(
                poll_ready(log.read_range(21..44, u64::MAX)).unwrap() == old[20..],
                "{at}"
            );
        }
    }
}
