//! Sealed segments are written again with other values, and replaced while the log is in use.

use std::path::Path;

use crate::common::{
    self, Rec, append, as_rec, by_chance, check, contents, every_crash_of, goes_on, open, recs,
    small,
};
use bytes::Bytes;
use laminarmq::{
    FileEnv, Installed, Log, LogEnv, LogOptions, MemEnv, OpenFiles, ReadError, RecordRef, Rewrite,
    RewriteError, RewrittenSegment, poll_ready,
};

/// Most values are removed.
fn change(record: &RecordRef<'_>) -> Rewrite {
    if record.index.is_multiple_of(4) {
        Rewrite::Keep
    } else {
        Rewrite::Replace(Bytes::new())
    }
}

fn changed(index: u64, record: &Rec) -> Rec {
    let value = if index.is_multiple_of(4) {
        record.value.clone()
    } else {
        Vec::new()
    };
    Rec {
        value,
        ..record.clone()
    }
}

/// The records, which start at index 1, with the new values of these segments.
fn with(model: &[Rec], segments: &[(u64, u64)]) -> Vec<Rec> {
    let is_new = |index| {
        segments
            .iter()
            .any(|(from, to)| (*from..*to).contains(&index))
    };
    let each = |(record, index): (&Rec, u64)| {
        if is_new(index) {
            changed(index, record)
        } else {
            record.clone()
        }
    };
    model.iter().zip(1..).map(each).collect()
}

fn run<E: LogEnv>(log: &Log<E>, base: u64) -> Result<RewrittenSegment, RewriteError> {
    log.rewrite(base).unwrap().run(true, change)
}

fn bounds<E: LogEnv>(log: &Log<E>) -> Vec<(u64, u64)> {
    let infos = log.segments().filter(|info| !info.is_write);
    infos
        .map(|info| (info.base_index, info.end_index))
        .collect()
}

/// A log with several sealed segments, all synced.
fn filled(disk: &MemEnv, options: LogOptions, model: &[Rec]) -> Log<MemEnv> {
    let mut log = open(disk.clone(), options);
    append(&mut log, model).unwrap();
    poll_ready(log.sync()).unwrap();
    log
}

#[test]
fn a_power_loss_at_any_time_leaves_the_old_segment_or_the_new_one() {
    let (options, model) = (small(900), recs(0..20, 100));
    let calls = |disk: &MemEnv| (disk.calls(), disk.syncs());
    let mut faults = Vec::new();
    let mut number = 0;
    loop {
        let disk = MemEnv::new();
        let mut log = filled(&disk, options, &model);
        let segment = bounds(&log)[1];
        let new = with(&model, &[segment]);
        let before = calls(&disk);
        match faults.get(number) {
            Some((true, after)) => disk.fail_call(Some(*after)),
            Some((false, after)) => disk.fail_sync(Some(*after)),
            None => {}
        }
        let context = format!("{:?}", faults.get(number));
        let old_only = |disk: &MemEnv, context: &str| {
            assert_eq!(contents(&open(disk.clone(), options)), model, "{context}");
        };
        let either = |disk: &MemEnv, context: &str| {
            let found = contents(&open(disk.clone(), options));
            assert!(found == model || found == new, "{context}");
            goes_on(disk, options, found);
        };
        let rewrite = log.rewrite(segment.0).unwrap();
        let rewritten = rewrite.run(true, |record| {
            every_crash_of(&disk, record.index, &context, old_only);
            change(record)
        });
        every_crash_of(&disk, 0, &context, old_only);
        let installed = rewritten.and_then(|rewritten| log.install(rewritten));
        every_crash_of(&disk, 1, &context, either);
        if let Ok(installed) = installed {
            assert_eq!(installed, Installed::Yes);
            check(&log, 1, &new);
            let synced = poll_ready(log.sync());
            assert!(synced.is_ok() || number > 0, "{context}");
            if synced.is_ok() {
                every_crash_of(&disk, 2, &context, |disk, context| {
                    assert_eq!(contents(&open(disk.clone(), options)), new, "{context}");
                });
            }
        } else {
            assert!(log.poisoned().is_none(), "{context}");
            check(&log, 1, &model);
            // The next attempt succeeds.
            let rewritten = run(&log, segment.0).unwrap();
            assert_eq!(log.install(rewritten).unwrap(), Installed::Yes);
            check(&log, 1, &new);
        }
        if faults.is_empty() {
            let after = calls(&disk);
            faults.push((true, 0));
            faults.extend((0..after.0 - before.0).map(|call| (true, call)));
            faults.extend((0..after.1 - before.1).map(|sync| (false, sync)));
        }
        number += 1;
        if number == faults.len() {
            break;
        }
    }
    assert!(number > 10, "{number} faults");
}

#[test]
fn segments_become_durable_in_the_order_in_which_they_were_installed() {
    let (options, model) = (small(900), recs(0..20, 100));
    for at_once in [false, true] {
        let disk = MemEnv::new();
        let mut log = filled(&disk, options, &model);
        let segments = bounds(&log);
        let ready: Vec<_> = segments.iter().map(|(base, _)| run(&log, *base)).collect();
        for (rewritten, (base, _)) in ready.into_iter().zip(&segments) {
            let rewritten = if at_once { rewritten } else { run(&log, *base) };
            assert_eq!(log.install(rewritten.unwrap()).unwrap(), Installed::Yes);
        }
        let states: Vec<_> = (0..=segments.len())
            .map(|count| with(&model, &segments[..count]))
            .collect();
        let mut seen = vec![false; states.len()];
        for seed in 0..100 {
            let found = contents(&open(disk.crashed_copy(by_chance(seed)), options));
            let state = states.iter().position(|state| *state == found);
            seen[state.expect("a later one is new, an earlier one is not")] = true;
        }
        assert!(seen[segments.len()] && seen[segments.len() - 1]);
    }
}

#[test]
fn a_full_disk_leaves_the_log_as_it_is() {
    let (options, model) = (small(3000), recs(0..60, 100));
    let disk = MemEnv::new();
    let mut log = filled(&disk, options, &model);
    let (base, end) = bounds(&log)[0];
    let used: usize = common::bases(&disk)
        .into_iter()
        .flat_map(|base| [laminarmq::Part::Store, laminarmq::Part::Index].map(|part| (base, part)))
        .map(|(base, part)| disk.file(base, part).unwrap().len())
        .sum();
    let new = with(&model, &[(base, end)]);
    let mut refused = 0;
    for room in (0..).step_by(97) {
        disk.set_capacity(Some((used + room) as u64));
        match run(&log, base) {
            Err(error) => {
                assert!(error.is_out_of_room(), "{error}");
                let text = error.to_string();
                assert!(text.contains("it stays as it is"), "{text}");
                refused += 1;
            }
            Ok(rewritten) => {
                assert_eq!(log.install(rewritten).unwrap(), Installed::Yes);
                break;
            }
        }
        check(&log, 1, &model);
    }
    assert!(refused > 5);
    check(&log, 1, &new);
    // What was written for nothing takes no space, nor do the old files.
    append(&mut log, &recs(100..110, 100)).unwrap();
}

/// Files in a directory whose names end like this.
fn named(dir: &Path, end: &str) -> usize {
    let files = std::fs::read_dir(dir).unwrap();
    let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter(|name| name.ends_with(end)).count()
}

#[test]
fn a_change_of_the_segment_makes_its_rewrite_outdated() {
    let (options, model) = (small(900), recs(0..30, 100));
    // The first one changes nothing.
    for (number, kept) in [30, 30, 9, 9, 0].into_iter().enumerate() {
        for in_between in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let mut log = Log::open_dir(dir.path(), options).unwrap();
            append(&mut log, &model).unwrap();
            poll_ready(log.sync()).unwrap();
            let (base, end) = bounds(&log)[1];
            assert!((base + 1..end).contains(&10), "{base}..{end}");
            let act = |log: &mut Log| match number {
                0 => {}
                1 => {
                    let newer = run(log, base).unwrap();
                    assert_eq!(log.install(newer).unwrap(), Installed::Yes);
                }
                2 => poll_ready(log.truncate_suffix(10)).unwrap(),
                3 => {
                    poll_ready(log.truncate_suffix(10)).unwrap();
                    append(log, &model[9..]).unwrap();
                    poll_ready(log.sync()).unwrap();
                }
                _ => poll_ready(log.reset(base)).unwrap(),
            };
            let rewrite = log.rewrite(base).unwrap();
            let rewritten = rewrite.run(true, |record| {
                if in_between && record.index == base + 1 {
                    act(&mut log);
                }
                change(record)
            });
            if !in_between {
                act(&mut log);
            }
            match rewritten {
                Ok(rewritten) => {
                    let installed = log.install(rewritten).unwrap();
                    let is_same = number == 0;
                    assert_eq!(installed == Installed::Yes, is_same, "{number}");
                }
                Err(error) => assert!(matches!(error, RewriteError::Outdated { .. }), "{error}"),
            }
            let mut want = match number {
                0 | 1 => with(&model, &[(base, end)]),
                3 => model.clone(),
                _ => model[..kept].to_vec(),
            };
            let start = if number == 4 { base } else { 1 };
            check(&log, start, &want);
            assert_eq!(named(dir.path(), ".new"), 0, "{number}");
            append(&mut log, &recs(200..210, 100)).unwrap();
            want.extend(recs(200..210, 100));
            drop(log);
            check(&Log::open_dir(dir.path(), options).unwrap(), start, &want);
        }
    }
}

/// A reader has some records of the old segment, and gets the others from the new one if the old files are closed.
#[test]
fn readers_continue_while_their_segment_is_replaced() {
    let options = small(1 << 20);
    let model = recs(0..150, 10_000);
    let limits = [
        OpenFiles::default(),
        OpenFiles::at_most(0),
        OpenFiles::within(0),
    ];
    for files in limits {
        let dir = tempfile::tempdir().unwrap();
        let env = FileEnv::sharing(dir.path(), &files).unwrap();
        let mut log = open(env, options);
        append(&mut log, &model).unwrap();
        poll_ready(log.sync()).unwrap();
        let (base, end) = bounds(&log)[0];
        let new = with(&model, &[(base, end)]);
        let reader = log.reader();
        let mut stream = reader.stream(..).unwrap();
        assert_eq!(stream.next().unwrap().unwrap().index, 1);
        let plan = poll_ready(log.plan(base..end, u64::MAX)).unwrap();

        let rewritten = run(&log, base).unwrap();
        assert_eq!(log.install(rewritten).unwrap(), Installed::Yes);
        for index in 2..=model.len() as u64 {
            let record = stream.next().unwrap().unwrap();
            assert_eq!(record.index, index);
            let at = usize::try_from(index).unwrap() - 1;
            let value = record.value;
            assert!(
                value == model[at].value || value == new[at].value,
                "{index}"
            );
        }
        assert!(stream.next().unwrap().is_none());
        match plan.read() {
            Ok(records) => {
                let records: Vec<_> = records.iter().map(as_rec).collect();
                assert!(records == model[..records.len()]);
            }
            Err(error) => assert!(matches!(error, ReadError::Truncated), "{error}"),
        }
        for index in [1, 2, end - 1, end] {
            let at = usize::try_from(index).unwrap() - 1;
            assert!(as_rec(&reader.read(index).unwrap()) == new[at], "{index}");
        }
        check(&log, 1, &new);
    }
}

#[test]
fn the_mark_stays_until_records_are_added() {
    let (options, model) = (small(900), recs(0..20, 100));
    let disk = MemEnv::new();
    let mut log = filled(&disk, options, &model);
    let marks =
        |log: &Log<MemEnv>| -> Vec<bool> { log.segments().map(|info| info.is_compacted).collect() };
    let segments = bounds(&log);
    for (mark, (base, _)) in [true, false, true].into_iter().zip(&segments) {
        let rewritten = log.rewrite(*base).unwrap().run(mark, change).unwrap();
        assert_eq!(log.install(rewritten).unwrap(), Installed::Yes);
    }
    assert_eq!(marks(&log)[..3], [true, false, true]);
    poll_ready(log.close()).unwrap();
    let mut log = open(disk, options);
    assert!(log.recovery().is_clean());
    assert_eq!(marks(&log)[..3], [true, false, true]);
    // The third segment becomes the write segment again.
    poll_ready(log.truncate_suffix(segments[2].1)).unwrap();
    assert_eq!(marks(&log), [true, false, true]);
    append(&mut log, &model[..1]).unwrap_err();
    append(&mut log, &recs(50..51, 0)).unwrap();
    assert_eq!(marks(&log), [true, false, false]);
}

#[test]
fn only_sealed_durable_segments_are_rewritten() {
    let options = small(900);
    let mut log = open(MemEnv::new(), options);
    append(&mut log, &recs(0..20, 100)).unwrap();
    let segments = bounds(&log);
    assert!(
        segments
            .iter()
            .all(|(base, _)| log.rewrite(*base).is_none())
    );
    poll_ready(log.sync()).unwrap();
    assert!(
        segments
            .iter()
            .all(|(base, _)| log.rewrite(*base).is_some())
    );
    let last = log.segments().last().unwrap().base_index;
    assert!(log.rewrite(last).is_none() && log.rewrite(2).is_none());
}

#[test]
fn a_rewrite_that_stops_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = Log::open_dir(dir.path(), small(900)).unwrap();
    append(&mut log, &recs(0..20, 100)).unwrap();
    poll_ready(log.sync()).unwrap();
    let rewrite = log.rewrite(1).unwrap();
    let stopped = rewrite.run(true, |record| match record.index {
        1 => Rewrite::Keep,
        _ => {
            assert_eq!(named(dir.path(), ".new"), 2);
            Rewrite::Stop
        }
    });
    assert!(matches!(stopped, Err(RewriteError::Stopped { segment: 1 })));
    assert_eq!(named(dir.path(), ".new"), 0);
    drop(run(&log, 1).unwrap());
    assert_eq!(named(dir.path(), ".new"), 0);
    // As after a crash.
    std::mem::forget(run(&log, 1).unwrap());
    assert_eq!(named(dir.path(), ".new"), 2);
    drop(log);
    let log = Log::open_dir(dir.path(), small(900)).unwrap();
    assert_eq!(named(dir.path(), ".new"), 0);
    check(&log, 1, &recs(0..20, 100));
}
