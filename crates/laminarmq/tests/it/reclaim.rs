//! `Log::reclaim`: the space of deleted records in the first segment returns, and no crash takes other records with it.

use laminarmq::{Append, Log, LogOptions, MemEnv, Part, poll_ready};

const RECORDS: u64 = 10;
const VALUE_BYTES: usize = 1000;

fn open(env: &MemEnv) -> Log<MemEnv> {
    poll_ready(Log::open_with(env.clone(), LogOptions::default())).unwrap()
}

fn value(index: u64) -> [u8; VALUE_BYTES] {
    [u8::try_from(index).unwrap(); VALUE_BYTES]
}

fn trimmed(env: &MemEnv, start: u64) -> Log<MemEnv> {
    let mut log = open(env);
    for index in 0..RECORDS {
        let record = Append {
            term: u32::try_from(index / 2).unwrap(),
            key: 10 * index,
            value: &[&value(index)],
            ..Append::default()
        };
        poll_ready(log.append(record)).unwrap();
    }
    poll_ready(log.sync()).unwrap();
    poll_ready(log.truncate_prefix(start)).unwrap();
    log
}

fn assert_retained(log: &Log<MemEnv>, start: u64) {
    assert_eq!((log.start_index(), log.end_index()), (start, RECORDS));
    for index in start..RECORDS {
        let record = poll_ready(log.read(index)).unwrap();
        assert_eq!(record.value, value(index)[..]);
        let found = poll_ready(log.last_with_key_at_most(10 * index + 5)).unwrap();
        assert_eq!(found.map(|entry| entry.index), Some(index));
    }
}

fn stored_bytes(env: &MemEnv) -> u64 {
    env.file(0, Part::Store)
        .map_or(0, |store| store.len() as u64)
}

#[test]
fn space_returns_for_each_start_and_again_after_the_next_trim() {
    for start in 1..=RECORDS {
        let env = MemEnv::new();
        let mut log = trimmed(&env, start);
        assert!(log.reclaim().unwrap() >= start * 900, "start {start}");
        assert!(stored_bytes(&env) < (RECORDS - start) * 1100 + 200);
        assert_retained(&log, start);
        let later = RECORDS.min(start + 2);
        poll_ready(log.truncate_prefix(later)).unwrap();
        log.reclaim().unwrap();
        assert!(stored_bytes(&env) < (RECORDS - later) * 1100 + 200);
        drop(log);
        assert_retained(&open(&env), later);
    }
}

#[test]
fn crash_at_every_call_keeps_the_retained_records() {
    for calls in 0.. {
        let env = MemEnv::new();
        let mut log = trimmed(&env, 7);
        env.fail_call(Some(calls));
        let result = log.reclaim();
        env.fail_call(None);
        for keeps_unsynced in [false, true] {
            assert_retained(&open(&env.crashed_copy(|_| keeps_unsynced)), 7);
        }
        if result.is_ok() && calls > 100 {
            return assert!(stored_bytes(&env) < 4000);
        }
    }
}

#[test]
fn disk_without_room_for_the_copy_changes_no_record() {
    let env = MemEnv::new();
    let mut log = trimmed(&env, 2);
    env.set_capacity(Some(stored_bytes(&env) + 3000));
    log.reclaim().unwrap_err();
    assert_retained(&log, 2);
    env.set_capacity(None);
    assert!(log.reclaim().unwrap() > 0);
}
