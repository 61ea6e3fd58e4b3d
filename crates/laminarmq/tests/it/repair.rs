//! Logs that are opened with corrupt files, and their repair.

use std::collections::BTreeSet;

use laminarmq::{Append, Installed, Log, LogOptions, MemEnv, Part, Rewrite, poll_ready};

const RECORDS: u64 = 12;
const PLACEHOLDER: u8 = 9;

fn value(index: u64) -> Vec<u8> {
    format!("value {index}").into_bytes()
}

fn with_record<T>(index: u64, work: impl FnOnce(&Append<'_>) -> T) -> T {
    work(&Append {
        term: 1 + u32::try_from(index / 3).unwrap(),
        kind: 1,
        key: index * 10,
        value: &[&value(index)],
        ..Append::default()
    })
}

/// A closed log with three segments of four records.
fn written() -> MemEnv {
    let disk = MemEnv::new();
    let mut log = poll_ready(Log::open_with(disk.clone(), LogOptions::default())).unwrap();
    for index in 0..RECORDS {
        if index % 4 == 0 {
            poll_ready(log.roll()).unwrap();
        }
        with_record(index, |it| poll_ready(log.append(*it))).unwrap();
        poll_ready(log.sync()).unwrap();
    }
    poll_ready(log.close()).unwrap();
    disk
}

fn open(disk: &MemEnv, start: u64) -> Log<MemEnv> {
    poll_ready(Log::open_damaged(
        disk.clone(),
        LogOptions::default(),
        Some(start),
    ))
    .unwrap()
}

/// Scrubs the log, and marks the segments that fail.
fn inspect(log: &mut Log<MemEnv>) {
    poll_ready(log.roll()).unwrap();
    poll_ready(log.sync()).unwrap();
    let bases: Vec<_> = log
        .segments()
        .filter(|it| !it.is_write)
        .map(|it| it.base_index)
        .collect();
    for base in bases {
        if log.scrub(base).unwrap().step(u64::MAX).is_err() {
            let surveyed = log.survey(base).unwrap().run().unwrap();
            assert!(log.mark_damaged(surveyed));
        }
    }
}

/// The records that are listed as lost. Exactly these cannot be read.
fn lost(log: &Log<MemEnv>) -> BTreeSet<u64> {
    let listed = log.damaged_segments().flat_map(|(_, lost)| lost);
    let listed: BTreeSet<_> = listed
        .flat_map(|it| it.records.clone())
        .filter(|it| *it >= log.start_index())
        .collect();
    for index in log.start_index()..log.end_index() {
        match poll_ready(log.read(index)) {
            Ok(record) => assert!(
                !listed.contains(&index)
                    && record.value == value(index)
                    && record.key == index * 10,
                "{index}"
            ),
            Err(error) => assert!(listed.contains(&index), "{error}"),
        }
    }
    listed
}

/// Repairs all segments, with copies of these records.
fn repair(log: &mut Log<MemEnv>, copies: &BTreeSet<u64>) {
    let segments: Vec<_> = log.damaged_segments().map(|(it, _)| it).collect();
    for segment in segments {
        let mut writer = log
            .repair(segment.base_index, PLACEHOLDER)
            .unwrap()
            .begin()
            .unwrap();
        for index in copies.range(segment.base_index..segment.end_index) {
            with_record(*index, |it| writer.put(*index, it)).unwrap();
        }
        assert_eq!(
            log.install(writer.finish().unwrap()).unwrap(),
            Installed::Yes
        );
    }
}

/// Repairs the log. It must then open in the strict way after a power loss.
fn assert_repairable(disk: &MemEnv, mut log: Log<MemEnv>) {
    let (all, end) = (lost(&log), log.end_index());
    repair(&mut log, &all);
    assert_eq!((lost(&log).len(), log.damaged_segments().count()), (0, 0));
    poll_ready(log.sync()).unwrap();
    disk.crash();
    let mut log = poll_ready(Log::open_with(disk.clone(), LogOptions::default())).unwrap();
    inspect(&mut log);
    assert_eq!(
        (
            lost(&log).len(),
            log.damaged_segments().count(),
            log.end_index()
        ),
        (0, 0, end)
    );
}

#[test]
fn a_flipped_bit_loses_at_most_one_record() {
    let clean = written();
    for (base, part) in [
        (0, Part::Store),
        (4, Part::Store),
        (8, Part::Store),
        (4, Part::Index),
    ] {
        for byte in 0..clean.file(base, part).unwrap().len() {
            for has_index in [true, false] {
                let disk = clean.copy();
                disk.flip_bits(base, part, byte, 1 << (byte % 8));
                // Without its footer, the last record cannot be distinguished from a torn write.
                if !has_index && base < 8 {
                    disk.set_file(base, Part::Index, None);
                }
                let mut log = open(&disk, 0);
                inspect(&mut log);
                let is_record = part == Part::Store && byte >= 64;
                assert_eq!(
                    (lost(&log).len(), log.end_index()),
                    (usize::from(is_record), RECORDS),
                    "{base} {part:?} {byte}"
                );
                assert_repairable(&disk, log);
            }
        }
    }
}

#[test]
fn a_truncated_store_keeps_its_complete_records() {
    let clean = written();
    let log = open(&clean.copy(), 0);
    for base in [0, 4, 8] {
        let store = clean.file(base, Part::Store).unwrap();
        for length in 0..store.len() {
            let disk = clean.copy();
            disk.set_file(base, Part::Store, Some(store[..length].to_vec()));
            let is_cut = |index: &u64| {
                poll_ready(log.entry(*index))
                    .is_ok_and(|it| it.position + 56 + it.length > length as u64)
            };
            let damaged = open(&disk, 0);
            assert_eq!(
                lost(&damaged),
                (base..base + 4).filter(is_cut).collect(),
                "{base} {length}"
            );
            assert_repairable(&disk, damaged);
        }
    }
}

fn without(bases: &[u64]) -> MemEnv {
    let disk = written();
    for base in bases {
        disk.set_file(*base, Part::Store, None);
        disk.set_file(*base, Part::Index, None);
    }
    disk
}

#[test]
fn deleted_segments_are_lost_records_or_a_missing_end() {
    for (bases, records) in [
        (&[0][..], 0..4),
        (&[4], 4..8),
        (&[0, 4], 0..8),
        (&[8], 0..0),
    ] {
        let disk = without(bases);
        let log = open(&disk, 0);
        assert_eq!(
            (lost(&log), log.recovery().lacks_last_segment),
            (records.collect(), bases == [8])
        );
        assert_repairable(&disk, log);
    }
}

#[test]
fn records_without_a_copy_stay_lost_over_a_restart() {
    let disk = without(&[0, 4]);
    let mut log = open(&disk, 0);
    repair(&mut log, &[1, 3, 4, 6].into());
    assert_eq!(lost(&log), [0, 2, 5, 7].into());
    poll_ready(log.close()).unwrap();
    let log = open(&disk, 0);
    assert_eq!(lost(&log), [0, 2, 5, 7].into());
    assert_repairable(&disk, log);
}

#[test]
fn a_damaged_segment_can_be_truncated_at_both_ends() {
    for (start, end) in [(0, 4), (0, 5), (0, 6), (0, 7), (6, RECORDS)] {
        let disk = written();
        let position = poll_ready(open(&disk.copy(), 0).entry(5)).unwrap().position;
        disk.flip_bits(4, Part::Store, usize::try_from(position).unwrap(), 1);
        let mut log = open(&disk, 0);
        inspect(&mut log);
        poll_ready(log.truncate_prefix(start)).unwrap();
        poll_ready(log.truncate_suffix(end)).unwrap();
        with_record(end, |it| poll_ready(log.append(*it))).unwrap();
        assert_eq!(lost(&log), (start..end).filter(|it| *it == 5).collect());
        assert_repairable(&disk, log);
    }
}

#[test]
fn a_repaired_segment_keeps_its_gaps_and_is_not_compacted() {
    let disk = written();
    let mut log = open(&disk, 0);
    let change = |record: &laminarmq::RecordRef<'_>| match record.index {
        0 | 1 => Rewrite::Remove { kind: PLACEHOLDER },
        _ => Rewrite::Keep,
    };
    let rewritten = log.rewrite(0).unwrap().sparse().run(true, change).unwrap();
    log.install(rewritten).unwrap();
    disk.flip_bits(
        0,
        Part::Store,
        disk.file(0, Part::Store).unwrap().len() - 1,
        1,
    );
    inspect(&mut log);
    repair(&mut log, &[3].into());
    assert!(!log.segments().next().unwrap().is_compacted);
    poll_ready(log.close()).unwrap();
    let log = poll_ready(Log::open_with(disk, LogOptions::default())).unwrap();
    let records = poll_ready(log.read_range(0..4, u64::MAX)).unwrap();
    assert_eq!(
        records
            .iter()
            .map(|it| (it.index, it.kind))
            .collect::<Vec<_>>(),
        [(1, PLACEHOLDER), (2, 1), (3, 1)]
    );
}

#[test]
fn a_corrupt_start_file_is_removed() {
    let disk = written();
    poll_ready(open(&disk, 0).truncate_prefix(6)).unwrap();
    disk.set_start_file(Some(b"corrupt".to_vec()));
    let log = open(&disk, 6);
    assert_eq!(
        (log.start_index(), lost(&log).len(), disk.start_file()),
        (4, 0, None)
    );
}
