//! Pieces that bypass the page cache, on real files. Where nothing is buffered or direct, the results are the same.

use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use laminarmq::{Append, FileEnv, Log, SyncNow, WriteBehind, poll_ready};
use tempfile::TempDir;

use crate::write_behind::{journal, open, sync};

/// The smallest limit with a pool.
const MEMORY_BYTES: usize = 16 << 20;
/// After a piece of this length, the next one is direct.
const LONG: usize = 150_000;

fn direct() -> WriteBehind {
    let limits = WriteBehind::new(MEMORY_BYTES, |_| true);
    limits.set_direct(true);
    limits
}

/// It has no zeros, so it differs from padding.
fn value(stamp: u64, length: usize) -> Vec<u8> {
    let mut value = format!("{stamp:06}-").repeat(length / 7 + 1).into_bytes();
    value.truncate(length);
    value
}

/// A log, and the values that it must have.
struct Store {
    log: Log<FileEnv>,
    values: Vec<Vec<u8>>,
    limits: WriteBehind,
    dir: TempDir,
}

impl Store {
    fn new(limits: &WriteBehind) -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self {
            log: open(FileEnv::new(&dir).unwrap()),
            values: Vec::new(),
            limits: limits.clone(),
            dir,
        }
    }

    /// Its next piece is direct.
    fn busy(limits: &WriteBehind) -> Self {
        let mut store = Self::new(limits);
        store.append(value(0, LONG));
        sync(&mut store.log);
        store
    }

    fn append(&mut self, value: Vec<u8>) {
        let record = Append {
            value: &[&value],
            ..Append::default()
        };
        poll_ready(self.log.append_behind(&[record], &self.limits)).unwrap();
        self.values.push(value);
        assert!(self.limits.bytes() <= MEMORY_BYTES);
    }

    /// Replaces the last value with another one of its length, past the buffer.
    fn replace_last(&mut self, stamp: u64) {
        let value = value(stamp, self.values.pop().unwrap().len());
        poll_ready(self.log.truncate_suffix(self.values.len() as u64)).unwrap();
        let record = Append {
            value: &[&value],
            ..Append::default()
        };
        poll_ready(self.log.append(record)).unwrap();
        self.values.push(value);
    }

    /// After a truncation or a roll, a journal cannot take the ticket.
    fn journal_or_sync(&mut self) {
        self.log.take_revocation();
        let ticket = self.log.sync_ticket().unwrap();
        let done = match ticket.tail_bytes() {
            Some(_) => ticket.journaled().0,
            None => ticket.run(),
        };
        self.log.complete(done).unwrap();
    }

    fn assert_values_of(&self, log: &Log<FileEnv>) {
        assert_eq!(log.end_index(), self.values.len() as u64);
        for (index, value) in (0..).zip(&self.values) {
            let record = poll_ready(log.read(index)).unwrap();
            assert!(record.value == *value, "record {index} differs");
        }
    }

    /// Checks the buffer, and then the files as a killed process leaves them.
    fn check(&mut self) {
        self.assert_values_of(&self.log);
        self.log.write_buffer().unwrap();
        let copy = tempfile::tempdir().unwrap();
        let mut stores = Vec::new();
        for entry in fs::read_dir(&self.dir).unwrap() {
            let path = entry.unwrap().path();
            fs::copy(&path, copy.path().join(path.file_name().unwrap())).unwrap();
            if path.extension() == Some("log".as_ref()) {
                stores.push(path);
            }
        }
        let last = fs::read(stores.iter().max().unwrap()).unwrap();
        let rest = &last[usize::try_from(self.log.write_segment_bytes()).unwrap()..];
        assert!(*rest == *vec![0; rest.len()], "data follows the records");
        self.assert_values_of(&open(FileEnv::new(&copy).unwrap()));
    }

    fn reopen(self, closes: bool) -> Self {
        if closes {
            poll_ready(self.log.close()).unwrap();
        } else {
            drop(self.log);
        }
        Self {
            log: open(FileEnv::new(&self.dir).unwrap()),
            values: self.values,
            limits: self.limits,
            dir: self.dir,
        }
    }
}

#[test]
fn direct_piece_keeps_the_block_that_it_repeats() {
    let limits = direct();
    let mut store = Store::busy(&limits);
    for stamp in 1..4 {
        store.append(value(stamp, LONG));
        let writer = journal(&mut store.log).buffer_writer();
        if cfg!(target_os = "linux") {
            assert!(writer.unwrap().is_direct());
        }
        store.check();
    }
}

#[test]
fn large_append_is_written_directly() {
    let mut store = Store::busy(&direct());
    store.append(value(1, 600_000));
    // A plain piece would take about its length, and the pool takes a huge page.
    assert_eq!(store.limits.bytes() == 2 << 20, cfg!(target_os = "linux"));
    store.check();
}

#[test]
fn unused_pool_is_freed_while_direct_writes_stay_on() {
    let mut store = Store::busy(&direct());
    store.append(value(1, LONG));
    store.limits.shrink();
    store.check();
    poll_ready(store.log.sync()).unwrap();
    assert_eq!(store.limits.bytes() > 0, cfg!(target_os = "linux"));
    store.limits.shrink();
    assert_eq!(store.limits.bytes(), 0);
}

#[test]
fn padding_has_no_bytes_of_another_store() {
    let limits = direct();
    let [mut first, mut second] = [(); 2].map(|()| Store::busy(&limits));
    first.append(value(1, LONG));
    first.check();
    second.append(value(2, 10));
    second.check();
}

#[test]
fn truncated_block_is_not_repeated() {
    let mut store = Store::busy(&direct());
    store.append(value(1, LONG));
    store.log.write_buffer().unwrap();
    let end = store.log.write_segment_bytes();
    store.replace_last(2);
    assert_eq!(store.log.write_segment_bytes(), end);
    store.append(value(3, 10));
    store.check();
}

#[test]
fn appends_continue_when_the_pool_is_exhausted() {
    let limits = direct();
    let mut stores = [(); 2].map(|()| Store::busy(&limits));
    for stamp in 0..=(MEMORY_BYTES / LONG) as u64 {
        stores[usize::from(stamp % 2 == 0)].append(value(stamp, LONG));
    }
    stores.iter_mut().for_each(Store::check);
    limits.set_direct(false);
    assert_eq!(limits.bytes(), 0);
}

#[test]
fn random_changes_agree_with_a_list_of_values() {
    for seed in 0..3_u64 {
        let mut hasher = DefaultHasher::new();
        let mut below = |limit: usize| {
            seed.hash(&mut hasher);
            usize::try_from(hasher.finish() % limit as u64).unwrap()
        };
        let limits = direct();
        let mut stores = vec![Store::busy(&limits), Store::busy(&limits)];
        for stamp in 1..120 {
            let mut store = stores.swap_remove(below(2));
            let longest = [100, 5000, 5000, LONG, LONG, 400_000][below(6)];
            store.append(value(stamp, below(longest)));
            match below(24) {
                0..3 => sync(&mut store.log),
                3..6 => store.journal_or_sync(),
                6..10 => store.log.write_buffer().unwrap(),
                10 | 11 => store.replace_last(stamp + 1000),
                12 => poll_ready(store.log.roll()).unwrap(),
                13 | 14 => limits.set_direct(below(3) > 0),
                15 => store = store.reopen(below(2) == 0),
                16 => store.check(),
                _ => {}
            }
            stores.push(store);
        }
        stores.iter_mut().for_each(Store::check);
        limits.set_direct(false);
        assert_eq!(limits.bytes(), 0, "seed {seed}");
    }
}

#[test]
fn readers_beside_direct_writes_get_the_appended_bytes() {
    const RECORDS: u64 = 100;
    let value_of = |index: u64| value(index, if index.is_multiple_of(3) { LONG } else { 700 });
    let mut store = Store::busy(&direct());
    let reader = store.log.reader();
    let end = AtomicU64::new(1);
    thread::scope(|scope| {
        let writer = scope.spawn(|| {
            for index in 1..RECORDS {
                store.append(value_of(index));
                end.store(index + 1, Ordering::Release);
                store.log.write_buffer().unwrap();
            }
        });
        while !writer.is_finished() {
            // The earlier record ends in the block that is being repeated.
            let end = end.load(Ordering::Acquire);
            for index in end.saturating_sub(2)..end {
                let record = reader.read(index).unwrap();
                assert!(record.value == value_of(index), "record {index} differs");
            }
        }
    });
    store.check();
}
