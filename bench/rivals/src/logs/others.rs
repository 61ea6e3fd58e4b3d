//! Runs with other embedded logs.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use commitlog::message::{MessageBuf, MessageSet};
use commitlog::{CommitLog, LogOptions, ReadLimit};
use okaywal::{Configuration, EntryId, LogManager, SegmentReader, WriteAheadLog};
// `raft-engine` stores Protobuf messages. This one has a number and bytes, like an entry of Raft.
use protobuf::descriptor::UninterpretedOption as RaftEntry;
use raft_engine::{Config, Engine, LogBatch, MessageExt, ReadableSize};

use super::load::{Load, Rates};

/// As much as this library reads at once.
const READ_BYTES: usize = 256 << 10;

pub fn commitlog(load: &Load<'_>, dir: &Path) -> Rates {
    let mut options = LogOptions::new(dir);
    options.message_max_bytes(64 << 20);
    let mut log = CommitLog::new(options).expect("an empty log");
    let mut batch = MessageBuf::default();
    let written = load.write(|_| {
        batch.clear();
        for _ in 0..load.batch {
            batch.push(load.value).expect("a short value");
        }
        log.append(&mut batch).expect("an append");
    });
    load.read_back(&written, || {
        let (mut next, mut bytes) = (0, 0);
        while next < written.records {
            let messages = log
                .read(next as u64, ReadLimit::max_bytes(READ_BYTES))
                .expect("records");
            next += messages.len();
            bytes += messages
                .iter()
                .map(|message| message.payload().len())
                .sum::<usize>();
        }
        bytes
    })
}

struct Entries;

impl MessageExt for Entries {
    type Entry = RaftEntry;

    fn index(entry: &RaftEntry) -> u64 {
        entry.get_positive_int_value()
    }
}

pub fn raft_engine(load: &Load<'_>, dir: &Path) -> Rates {
    run_raft_engine(load, dir, |engine, batch| engine.write(batch, false))
}

pub fn durable_raft_engine(load: &Load<'_>, dir: &Path) -> Rates {
    run_raft_engine(load, dir, |engine, batch| engine.write(batch, true))
}

/// Each writer has its own Raft group. Compression is off, because all values are equal.
fn run_raft_engine(
    load: &Load<'_>,
    dir: &Path,
    write: fn(&Engine, &mut LogBatch) -> raft_engine::Result<usize>,
) -> Rates {
    let config = Config {
        dir: dir.display().to_string(),
        batch_compression_threshold: ReadableSize(0),
        ..Config::default()
    };
    let engine = Engine::open(config).expect("an empty log");
    let written = load.write_concurrently(|writer, turn| {
        let entries = (1..=load.batch).map(|number| {
            let mut entry = RaftEntry::new();
            entry.set_positive_int_value((turn * load.batch + number) as u64);
            entry.set_string_value(load.value.to_vec());
            entry
        });
        let mut batch = LogBatch::default();
        batch
            .add_entries::<Entries>(writer as u64 + 1, &Vec::from_iter(entries))
            .expect("short entries");
        write(&engine, &mut batch).expect("an append");
    });
    load.read_back(&written, || {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        let step = READ_BYTES.div_ceil(load.value.len());
        for group in engine.raft_groups() {
            let end = engine.last_index(group).map_or(1, |last| last + 1);
            for first in (1..end).step_by(step) {
                engine
                    .fetch_entries_to::<Entries>(
                        group,
                        first,
                        end.min(first + step as u64),
                        None,
                        &mut entries,
                    )
                    .expect("entries");
                bytes += entries
                    .drain(..)
                    .map(|entry| entry.get_string_value().len())
                    .sum::<usize>();
            }
        }
        bytes
    })
}

/// Counts the bytes that a recovery returns, which is how `okaywal` is read in order.
#[derive(Debug, Clone, Default)]
struct Recovered(Arc<AtomicUsize>);

impl LogManager for Recovered {
    fn recover(&mut self, entry: &mut okaywal::Entry<'_>) -> io::Result<()> {
        let bytes = entry
            .read_all_chunks()?
            .iter()
            .flatten()
            .map(Vec::len)
            .sum();
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    fn checkpoint_to(
        &mut self,
        _: EntryId,
        _: &mut SegmentReader,
        _: &WriteAheadLog,
    ) -> io::Result<()> {
        Ok(())
    }
}

/// It makes no checkpoints, so that it keeps its records as the others do. In their place, 64 MiB are preallocated before the run.
pub fn okaywal(load: &Load<'_>, dir: &Path) -> Rates {
    let recovered = Recovered::default();
    let open = || {
        Configuration::default_for(dir)
            .preallocate_bytes(64 << 20)
            .checkpoint_after_bytes(u64::MAX)
            .open(recovered.clone())
            .expect("a log")
    };
    let log = open();
    rustix::fs::sync();
    let written = load.write_concurrently(|_, _| {
        let mut entry = log.begin_entry().expect("an entry");
        for _ in 0..load.batch {
            entry.write_chunk(load.value).expect("an append");
        }
        entry.commit().expect("a sync");
    });
    log.shutdown().expect("a shutdown");
    load.read_back(&written, || {
        drop(open());
        recovered.0.load(Ordering::Relaxed)
    })
}
