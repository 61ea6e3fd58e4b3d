//! Runs with this library, at its default settings.

use std::convert::Infallible;
use std::path::Path;

use futures_lite::future::block_on;
use futures_lite::{StreamExt, stream};
use laminarmq::engine::{Append, SharedLog, poll_ready};
use laminarmq::storage::commit_log::CommitLog;
use laminarmq::storage::commit_log::segmented_log::{MetaWithIdx, Record};
use laminarmq::{Log, Stream};

use super::load::{Load, Rates};
use crate::ours::{Files, open_files};

pub fn log(load: &Load<'_>, dir: &Path) -> Rates {
    let mut log = Log::open(dir).expect("an empty log");
    let record = Append {
        value: &[load.value],
        ..Append::default()
    };
    let batch = vec![record; load.batch];
    let written = load.write(|_| {
        if load.batch == 1 {
            poll_ready(log.append(record)).expect("an append");
        } else {
            poll_ready(log.append_many(&batch)).expect("an append");
        }
    });
    load.read_back(&written, || read_log(&log))
}

pub fn read_log(log: &Log) -> usize {
    let (mut records, mut bytes) = (log.stream(..).expect("a valid range"), 0);
    while let Some(record) = poll_ready(records.next()).expect("a record") {
        bytes += record.value.len();
    }
    bytes
}

pub fn shared_log(load: &Load<'_>, dir: &Path) -> Rates {
    let log = SharedLog::new(Log::open(dir).expect("an empty log"));
    let record = Append {
        value: &[load.value],
        ..Append::default()
    };
    let batch = vec![record; load.batch];
    let written = load.write_concurrently(|_, _| {
        log.append_many(&batch)
            .expect("an append")
            .wait()
            .expect("a sync");
    });
    load.read_back(&written, || log.with(|log| read_log(log)))
}

pub fn stream(load: &Load<'_>, dir: &Path) -> Rates {
    let log = Stream::open(dir).expect("an empty log");
    let written = load.write_concurrently(|_, _| {
        log.append_batch(std::iter::repeat_n(load.value, load.batch))
            .expect("an append")
            .wait()
            .expect("a sync");
    });
    load.read_back(&written, || read_stream(&log))
}

pub fn read_stream(log: &Stream) -> usize {
    log.reader(..log.end_index())
        .iter()
        .map(|record| record.expect("a record").value.len())
        .sum()
}

pub fn streamed(load: &Load<'_>, dir: &Path) -> Rates {
    segmented(load, dir, |log, metadata| {
        let value = stream::once(Ok::<_, Infallible>(load.value));
        poll_ready(log.append(Record { metadata, value })).expect("an append")
    })
}

pub fn contiguous(load: &Load<'_>, dir: &Path) -> Rates {
    segmented(load, dir, |log, metadata| {
        let value = load.value;
        poll_ready(log.append_record_with_contiguous_bytes(&Record { metadata, value }))
            .expect("an append")
    })
}

fn segmented(
    load: &Load<'_>,
    dir: &Path,
    append: impl Fn(&mut Files, MetaWithIdx<(), u32>) -> u32,
) -> Rates {
    let mut log = block_on(open_files(dir));
    let written = load.write(|_| {
        append(
            &mut log,
            MetaWithIdx {
                metadata: (),
                index: None,
            },
        );
    });
    load.read_back(&written, || {
        block_on(
            log.stream_unbounded()
                .fold(0, |bytes, record| bytes + record.value.len()),
        )
    })
}
