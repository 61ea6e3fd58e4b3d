//! A full disk: nothing is lost, the log does not stop permanently, and deleting records frees
//! space.

use std::io::ErrorKind;

use crate::common::{self, append, bases, check, open, recs, small, try_open};
use laminarmq::limits::STREAM_CHUNK_BYTES;
use laminarmq::test_util::faults::{Call, Fault, FaultEnv};
use laminarmq::{
    Append, AppendError, LogOptions, MemEnv, OpenError, Part, TruncateError, poll_ready,
};

const COUNT: u64 = 24;

fn options() -> LogOptions {
    small(900)
}

fn is_full(error: &AppendError) -> bool {
    matches!(error, AppendError::Io { source, .. } if source.kind() == ErrorKind::StorageFull)
}

fn used(disk: &MemEnv) -> u64 {
    let bytes = |base, part| disk.file(base, part).unwrap().len() as u64;
    let both = |base| bytes(base, Part::Store) + bytes(base, Part::Index);
    bases(disk).into_iter().map(both).sum()
}

#[test]
fn full_disk_at_any_byte_leaves_the_log_usable() {
    let roomy = MemEnv::new();
    let mut log = open(roomy.clone(), options());
    append(&mut log, &recs(0..COUNT, 100)).unwrap();
    drop(log);
    let total = used(&roomy);
    for batch in [1, 5] {
        for capacity in (0..total).step_by(7) {
            let disk = MemEnv::new();
            disk.set_capacity(Some(capacity));
            let mut log = match try_open(&disk, options()) {
                Ok(log) => log,
                Err(OpenError::Io { source, .. }) if capacity < 128 => {
                    assert_eq!(source.kind(), ErrorKind::StorageFull);
                    disk.set_capacity(None);
                    check(&open(disk, options()), 1, &[]);
                    continue;
                }
                Err(error) => panic!("{capacity}: {error}"),
            };
            let mut model = Vec::new();
            for first in (0..COUNT).step_by(batch) {
                let more = recs(first..(first + batch as u64).min(COUNT), 100);
                if let Err(error) = append(&mut log, &more) {
                    assert!(is_full(&error), "{capacity}: {error}");
                    assert!(log.poisoned().is_none());
                    check(&log, 1, &model);
                    poll_ready(log.sync()).unwrap();
                    let left = disk.crashed_copy(|_| false);
                    left.set_capacity(None); // rebuilding an index needs space
                    check(&open(left, options()), 1, &model);
                    disk.set_capacity(None);
                    append(&mut log, &more).unwrap();
                }
                model.extend(more);
            }
            check(&log, 1, &model);
            drop(log);
            let log = open(disk, options());
            assert_eq!(log.recovery().bytes_cut, 0);
            check(&log, 1, &model);
        }
    }
}

#[test]
fn dropping_whole_segments_makes_room_without_needing_any() {
    let disk = MemEnv::new();
    let mut log = open(disk.clone(), options());
    append(&mut log, &recs(0..COUNT, 100)).unwrap();
    poll_ready(log.sync()).unwrap();
    disk.set_capacity(Some(used(&disk)));
    assert!(is_full(
        &append(&mut log, &recs(COUNT..COUNT + 2, 100)).unwrap_err()
    ));
    let bases: Vec<u64> = log.segments().map(|info| info.base_index).collect();
    // A start inside a segment must be stored in the start file, for which there is no space.
    let inside = poll_ready(log.truncate_prefix(bases[1] + 1));
    assert!(matches!(inside, Err(TruncateError::StartFile { .. })));
    check(&log, 1, &recs(0..COUNT, 100));
    poll_ready(log.truncate_prefix(bases[1])).unwrap();
    append(&mut log, &recs(COUNT..COUNT + 2, 100)).unwrap();
    let kept = usize::try_from(bases[1] - 1).unwrap();
    let model = recs(0..COUNT + 2, 100).split_off(kept);
    check(&log, bases[1], &model);
    drop(log);
    check(&open(disk, options()), bases[1], &model);
}

/// The rest of the record must not be appended without the missing chunk.
#[test]
fn record_with_a_failed_chunk_is_discarded() {
    let disk = MemEnv::new();
    let mut log = open(disk.clone(), options());
    let mut model = recs(0..3, 100);
    append(&mut log, &model).unwrap();
    disk.set_capacity(Some(used(&disk) + 1000));
    let head = Append {
        key: 100,
        ..Append::default()
    };
    let long = vec![7; 2 * STREAM_CHUNK_BYTES + 1];
    for finish in [false, true] {
        let mut writer = poll_ready(log.record_writer(head)).unwrap();
        assert!(is_full(&poll_ready(writer.write(&long)).unwrap_err()));
        disk.set_capacity(None);
        let after = if finish {
            poll_ready(writer.finish()).map(drop)
        } else {
            poll_ready(writer.write(b"more"))
        };
        assert!(matches!(after, Err(AppendError::GivenUp)));
        assert!(log.poisoned().is_none());
        check(&log, 1, &model);
        disk.set_capacity(Some(used(&disk) + 1000));
    }
    let more = recs(20..21, 100);
    append(&mut log, &more).unwrap();
    model.extend(more);
    check(&log, 1, &model);
}

/// Sets the capacity so that this number of bytes is free.
fn leave_room(disk: &MemEnv, bytes: u64) {
    let start = disk.start_file().map_or(0, |start| start.len() as u64);
    disk.set_capacity(Some(used(disk) + start + bytes));
}

/// A stored log in which all segments but the last one are sealed.
fn sealed() -> (MemEnv, Vec<u64>) {
    let disk = common::stored(&recs(0..COUNT, 100), options(), true);
    let bases = bases(&disk);
    assert!(bases.len() > 3);
    (disk, bases)
}

#[test]
fn a_truncation_that_needs_room_changes_nothing_without_it() {
    let (disk, bases) = sealed();
    let mut log = open(disk.clone(), options());
    leave_room(&disk, 10);
    let inside = bases[1] + 1;
    let error = poll_ready(log.truncate_suffix(inside)).unwrap_err();
    assert!(matches!(&error, TruncateError::NoRoom { .. }), "{error}");
    assert!(error.is_out_of_room() && log.poisoned().is_none());
    check(&log, 1, &recs(0..COUNT, 100));
    disk.set_capacity(None);
    poll_ready(log.truncate_suffix(inside)).unwrap();
    let model = recs(0..inside - 1, 100);
    check(&log, 1, &model);
    drop(log);
    check(&open(disk, options()), 1, &model);
}

#[test]
fn a_log_opens_and_closes_without_room_for_its_indexes() {
    let (disk, bases) = sealed();
    for base in &bases {
        disk.set_file(*base, Part::Index, Some(Vec::new()));
    }
    leave_room(&disk, 0);
    let mut model = recs(0..COUNT, 100);
    let log = open(disk.clone(), options());
    check(&log, 1, &model);
    poll_ready(log.close()).unwrap();
    let mut log = open(disk.clone(), options());
    check(&log, 1, &model);
    // Once there is space, the entries in memory are written to the files, and the next open needs
    // no scan.
    disk.set_capacity(None);
    for number in COUNT..COUNT + 3 {
        let more = recs(number..number + 1, 100);
        append(&mut log, &more).unwrap();
        model.extend(more);
        poll_ready(log.sync()).unwrap();
    }
    check(&log, 1, &model);
    poll_ready(log.close()).unwrap();
    let log = open(disk, options());
    assert!(log.recovery().is_clean(), "{:?}", log.recovery());
    check(&log, 1, &model);
}

#[test]
fn a_reset_that_ran_out_of_room_is_ended_by_the_next_one() {
    let (disk, bases) = sealed();
    let mut refused = 0;
    for after in 0..40 {
        for start in [bases[0], COUNT + 50] {
            let disk = disk.copy();
            let env = FaultEnv::new(disk.clone());
            let faults = env.faults();
            let mut log = poll_ready(laminarmq::Log::open_with(env, options())).unwrap();
            faults.arm(Fault {
                kind: ErrorKind::StorageFull,
                ..Fault::nth(Call::Change, after)
            });
            let Err(error) = poll_ready(log.reset(start)) else {
                continue;
            };
            if !error.is_out_of_room() {
                // The removal of a file fails.
                check(&open(disk, options()), start, &[]);
                continue;
            }
            if matches!(error, TruncateError::NoRoom { .. }) {
                refused += 1;
                poll_ready(log.append(Append::default())).unwrap_err();
                // An open in between completes the reset, too.
                check(&open(disk.crashed_copy(|_| true), options()), start, &[]);
            }
            poll_ready(log.reset(start)).unwrap();
            poll_ready(log.append(Append::default())).unwrap();
            assert_eq!((log.start_index(), log.end_index()), (start, start + 1));
            drop(log);
            let log = open(disk, options());
            assert_eq!((log.start_index(), log.end_index()), (start, start + 1));
        }
    }
    assert!(refused > 2, "{refused} resets ran out of room half-way");
}

#[test]
fn sync_that_reports_a_full_disk_poisons_the_log() {
    let env = FaultEnv::new(MemEnv::new());
    let faults = env.faults();
    let mut log = poll_ready(laminarmq::Log::open_with(env, options())).unwrap();
    poll_ready(log.append(Append::default())).unwrap();
    faults.arm(Fault {
        kind: ErrorKind::StorageFull,
        ..Fault::nth(Call::Sync, 0)
    });
    poll_ready(log.sync()).unwrap_err();
    assert!(log.poisoned().is_some());
    poll_ready(log.sync()).unwrap_err();
    assert!(
        !poll_ready(log.append(Append::default()))
            .unwrap_err()
            .is_out_of_room()
    );
}

#[test]
fn only_segment_is_emptied_without_free_space_and_with_a_crash_at_every_sync() {
    for sync in 0.. {
        let disk = MemEnv::new();
        let mut log = open(disk.clone(), small(1 << 30));
        append(&mut log, &recs(0..COUNT, 100)).unwrap();
        poll_ready(log.sync()).unwrap();
        leave_room(&disk, 0);
        disk.fail_sync(Some(sync));
        let emptied = poll_ready(log.truncate_prefix(COUNT + 1));
        common::every_crash_of(&disk, sync, "emptying", |left, _| {
            let log = open(left.clone(), small(1 << 30));
            if emptied.is_err() && log.start_index() == 1 {
                check(&log, 1, &recs(0..COUNT, 100));
            } else {
                check(&log, COUNT + 1, &[]);
            }
        });
        if emptied.is_ok() {
            return append(&mut log, &recs(COUNT..COUNT + 20, 100))
                .map(drop)
                .unwrap();
        }
        assert!(sync < 20, "{emptied:?}");
    }
}
