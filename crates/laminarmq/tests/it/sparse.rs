//! Sparse segments: consecutive removed records take the space of one, and every lookup agrees with a plain list.

mod merge;

use crate::common::{changed, every_crash_of, open, small, try_open};
use bytes::Bytes;
use laminarmq::{
    Append, IndexCache, Installed, Log, LogOptions, MemEnv, OpenError, Part, Record, Rewrite,
    RewriteError, StoredLog, TruncateError, poll_ready,
};

const PLACEHOLDER: u8 = 9;

fn options() -> LogOptions {
    LogOptions {
        auto_roll: false,
        ..small(1 << 20)
    }
}

fn mix(seed: u64, index: u64) -> u64 {
    (seed * 7_919 + index)
        .wrapping_mul(0x9e37_79b9_7f4a_7c15)
        .rotate_left(29)
        .wrapping_mul(0x9e37_79b9_7f4a_7c15)
        >> 40
}

fn append(log: &mut Log<MemEnv>, model: &mut Vec<Record>, count: u64) {
    for index in log.end_index()..log.end_index() + count {
        let (term, key) = (u32::try_from(index / 700).unwrap(), index * 3);
        let timestamp = (index + mix(0, index) % 50).cast_signed();
        let value = Bytes::from(format!("value {index}"));
        let (kind, flags) = (1, 2);
        poll_ready(log.append(Append {
            term,
            kind,
            flags,
            key,
            timestamp,
            value: &[&value],
        }))
        .unwrap();
        model.push(Record {
            index,
            term,
            kind,
            flags,
            key,
            timestamp,
            value,
        });
    }
}

/// A sealed segment with `count` records from index 1, and three more in the write segment.
fn filled(disk: &MemEnv, count: u64) -> (Log<MemEnv>, Vec<Record>) {
    let (mut log, mut model) = (open(disk.clone(), options()), Vec::new());
    append(&mut log, &mut model, count);
    poll_ready(log.roll()).unwrap();
    append(&mut log, &mut model, 3);
    poll_ready(log.sync()).unwrap();
    (log, model)
}

fn remove(log: &mut Log<MemEnv>, is_removed: impl Fn(u64) -> bool) -> Result<(), RewriteError> {
    let rewritten = log.rewrite(1).unwrap().sparse().run(true, |record| {
        if record.kind == PLACEHOLDER || is_removed(record.index) {
            Rewrite::Remove { kind: PLACEHOLDER }
        } else {
            Rewrite::Keep
        }
    })?;
    assert_eq!(log.install(rewritten)?, Installed::Yes);
    Ok(())
}

fn is_one_gap(first: &Record, next: &Record) -> bool {
    (first.kind, next.kind, first.term) == (PLACEHOLDER, PLACEHOLDER, next.term)
}

/// The model after [`remove`].
fn without(model: &[Record], is_removed: impl Fn(u64) -> bool) -> Vec<Record> {
    let mut new = model.to_vec();
    for at in 0..new.len() - 3 {
        if is_removed(new[at].index) {
            new[at] = Record {
                kind: PLACEHOLDER,
                flags: 0,
                timestamp: i64::MIN,
                value: Bytes::new(),
                ..new[at]
            };
        }
        if at > 0 && is_one_gap(&new[at - 1], &new[at]) {
            new[at].key = new[at - 1].key;
        }
    }
    new
}

fn last_of_gaps(model: &[Record]) -> Vec<Record> {
    model
        .chunk_by(is_one_gap)
        .map(|it| it.last().unwrap().clone())
        .collect()
}

fn contents(log: &Log<MemEnv>) -> Vec<Record> {
    (log.start_index()..log.end_index())
        .map(|index| poll_ready(log.read(index)).unwrap())
        .collect()
}

fn check(log: &Log<MemEnv>, model: &[Record]) {
    assert!(contents(log) == model);
    let reader = log.reader();
    for (at, record) in model.iter().enumerate().step_by(model.len() / 40 + 1) {
        let part = &model[at..model.len().min(at + 300)];
        let range = record.index..record.index + 300;
        let want = last_of_gaps(part);
        assert_eq!(reader.read_range(range.clone(), u64::MAX).unwrap(), want);
        let some = poll_ready(log.plan(range.clone(), 500))
            .unwrap()
            .read()
            .unwrap();
        assert!((1..=9).contains(&some.len()) && want.starts_with(&some[..some.len() - 1]));
        let mut stream = reader.stream(range.clone()).unwrap();
        let indices = std::iter::from_fn(|| stream.next().unwrap().map(|it| it.index));
        assert!(indices.eq(want.iter().map(|it| it.index)));
        assert_eq!(
            reader.entry(record.index).unwrap().length,
            record.value.len() as u64
        );

        let key = record.index * 3 + 1;
        let found = reader
            .last_with_key_at_most(key)
            .unwrap()
            .map(|it| it.index);
        assert_eq!(
            found,
            model.iter().rfind(|it| it.key <= key).map(|it| it.index)
        );
        let time = record.index.cast_signed() + 20;
        let found = reader
            .first_at_or_after_time_in(range.clone(), time)
            .unwrap();
        assert_eq!(
            found.map(|it| it.index),
            part.iter()
                .find(|it| it.timestamp >= time)
                .map(|it| it.index)
        );
        let newest = reader.newest_in(range).unwrap().map(|it| it.1);
        assert_eq!(newest, part.iter().map(|it| it.timestamp).max());
    }
}

#[test]
fn lookups_agree_with_the_model_after_rewrites_and_reopens() {
    for (seed, count) in [1, 2, 30, 400, 5_000].into_iter().enumerate() {
        let disk = MemEnv::new();
        let (mut log, mut model) = filled(&disk, count);
        for percent in [0, 30, 70, 95, 100] {
            let is_removed = |index| mix(seed as u64 + percent, index) % 100 < percent;
            remove(&mut log, is_removed).unwrap();
            model = without(&model, is_removed);
            check(&log, &model);
            poll_ready(log.close()).unwrap();
            let rebuilt = changed(&disk, 1, Part::Index, Vec::clear);
            for stored in [&disk, &rebuilt].map(StoredLog::in_memory) {
                let report = stored.verify(&mut |_| {}).unwrap();
                assert_eq!((report.findings, report.end_index), (vec![], count + 4));
                assert!(
                    stored
                        .records(1)
                        .unwrap()
                        .map(Result::unwrap)
                        .eq(model.clone())
                );
                let middle = &model[model.len() / 2];
                assert_eq!(stored.record(middle.index).unwrap().as_ref(), Some(middle));
            }
            check(
                &open(
                    rebuilt.clone(),
                    LogOptions {
                        index_cache: IndexCache::All,
                        ..options()
                    },
                ),
                &model,
            );
            assert!(rebuilt.file(1, Part::Index) == disk.file(1, Part::Index));
            log = open(disk.clone(), options());
            assert!(log.recovery().is_clean() && log.segments().next().unwrap().is_compacted);
        }
        // One chunk and one index entry per term are left.
        let terms = usize::try_from(count / 700 + 1).unwrap();
        let sizes = [Part::Store, Part::Index].map(|part| disk.file(1, part).unwrap().len());
        assert_eq!(sizes, [64 + 56 * terms, 192 + 48 * terms]);
    }
}

#[test]
fn a_power_loss_at_each_call_leaves_the_old_segment_or_the_new_one() {
    let (first, second) = (|index| index % 7 > 3, |index| index % 9 > 0);
    for fail in [MemEnv::fail_call, MemEnv::fail_sync] {
        for after in 0.. {
            let disk = MemEnv::new();
            let (mut log, model) = filled(&disk, 40);
            let once = without(&model, first);
            let versions = [without(&once, second), once, model];
            fail(&disk, Some(after));
            let is_done = remove(&mut log, first).is_ok()
                && remove(&mut log, second).is_ok()
                && poll_ready(log.sync()).is_ok();
            every_crash_of(&disk, after, "", |disk, context| {
                let mut log = open(disk.clone(), options());
                let mut found = contents(&log);
                assert!(
                    versions[..if is_done { 1 } else { 3 }].contains(&found),
                    "{after}{context}"
                );
                append(&mut log, &mut found, 2);
                check(&log, &found);
            });
            if is_done {
                assert!(after > 5);
                break;
            }
        }
    }
}

#[test]
fn a_sparse_segment_is_never_truncated_or_appended_to() {
    let disk = MemEnv::new();
    let (mut log, model) = filled(&disk, 40);
    remove(&mut log, |index| index > 5).unwrap();
    let mut model = without(&model, |index| index > 5);
    for from in [1, 3, 40] {
        let result = poll_ready(log.truncate_suffix(from));
        assert!(matches!(result, Err(TruncateError::Sparse { segment: 1 })));
    }
    let store = disk.file(1, Part::Store);
    poll_ready(log.truncate_suffix(41)).unwrap();
    poll_ready(log.truncate_prefix(20)).unwrap();
    model = model[19..40].to_vec();
    // Also if the next segment and the index are lost.
    let alone = changed(&disk, 1, Part::Index, Vec::clear);
    alone.set_file(41, Part::Store, None);
    alone.set_file(41, Part::Index, None);
    for (mut log, disk) in [(log, disk), (open(alone.clone(), options()), alone)] {
        let mut model = model.clone();
        append(&mut log, &mut model, 5);
        check(&log, &model);
        assert!(disk.file(1, Part::Store) == store);
    }
}

#[test]
fn a_short_sparse_store_is_corrupt_and_flipped_bits_are_never_data() {
    let disk = MemEnv::new();
    let (mut log, model) = filled(&disk, 12);
    remove(&mut log, |index| index % 5 > 0).unwrap();
    let model = without(&model, |index| index % 5 > 0);
    drop(log);
    for length in 64..disk.file(1, Part::Store).unwrap().len() {
        let short = changed(&disk, 1, Part::Store, |bytes| bytes.truncate(length));
        short.set_file(1, Part::Index, None);
        assert!(
            matches!(try_open(&short, options()), Err(OpenError::Damaged(_))),
            "{length}"
        );
    }
    for part in [Part::Store, Part::Index] {
        for at in 0..disk.file(1, part).unwrap().len() {
            let Ok(log) = try_open(&changed(&disk, 1, part, |bytes| bytes[at] ^= 4), options())
            else {
                continue;
            };
            for record in &model {
                assert!(
                    poll_ready(log.read(record.index))
                        .ok()
                        .is_none_or(|it| it == *record),
                    "{at}"
                );
            }
        }
    }
}

/// The check value of an index entry has 16 bits, so that of a wrong entry may match.
#[test]
fn lookup_by_time_rejects_index_entries_that_are_out_of_order() {
    let disk = MemEnv::new();
    let (mut log, _) = filled(&disk, 6);
    remove(&mut log, |index| index == 2 || index == 3).unwrap();
    poll_ready(log.close()).unwrap();
    let mut errors = 0;
    for (slot, number) in (0..5_u8).flat_map(|slot| (0..6).map(move |number| (slot, number))) {
        let forged = changed(&disk, 1, Part::Index, |index| {
            let entry = &mut index[64 + 48 * usize::from(slot)..][..48];
            entry[12] = number;
            let crc =
                crc32c::crc32c(&[&(1 + u64::from(slot)).to_le_bytes(), &entry[..46]].concat());
            entry[46..].copy_from_slice(&crc.to_le_bytes()[..2]);
        });
        let log = open(forged, options());
        for timestamp in 0..60 {
            match poll_ready(log.first_at_or_after_time(timestamp)) {
                Ok(found) => assert!(found.is_none_or(|it| it.max_timestamp >= timestamp)),
                Err(_) => errors += 1,
            }
        }
    }
    assert!(errors > 0);
}
