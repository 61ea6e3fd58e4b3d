//! A producer beside a consumer that commits each batch. A run ends when the last record is committed.
//!
//! A `Stream` syncs the records before the consumer gets them, and syncs each commit. `yaque` syncs neither.

use std::path::Path;
use std::time::Duration;

use futures_lite::future::block_on;
use laminarmq::{Consumer, Stream};

use super::load::{Load, Rates};

const BATCH_RECORDS: usize = 1000;
const BATCH_BYTES: u64 = 1 << 20;
const BATCH_WAIT: Duration = Duration::from_millis(1);
const UNCONSUMED_BYTES_MAX: u64 = 64 << 20;

/// The producer waits only for space.
pub fn stream(load: &Load<'_>, dir: &Path) -> Rates {
    run_stream(load, dir, |log| {
        log.ready().wait().expect("space");
        let values = std::iter::repeat_n(load.value, load.batch);
        drop(log.append_batch(values).expect("an append"));
    })
}

pub fn awaited_stream(load: &Load<'_>, dir: &Path) -> Rates {
    run_stream(load, dir, |log| {
        log.ready().wait().expect("space");
        let appended = log.append_batch(std::iter::repeat_n(load.value, load.batch));
        appended.expect("an append").wait().expect("a sync");
    })
}

fn run_stream(load: &Load<'_>, dir: &Path, append: impl Fn(&Stream)) -> Rates {
    let queue = Stream::builder(dir).max_bytes(0);
    let log = (queue.max_unconsumed_bytes(UNCONSUMED_BYTES_MAX).open()).expect("an empty queue");
    let consumer = log.consumer("sender").expect("a consumer");
    let produce = move || {
        let appends = load.turns().inspect(|_| append(&log)).count();
        log.flush().wait().expect("a sync");
        appends
    };
    run(load, produce, || consume(&consumer))
}

fn consume(consumer: &Consumer) -> usize {
    let mut bytes = 0;
    for batch in consumer.batches(BATCH_RECORDS, BATCH_BYTES, BATCH_WAIT) {
        let records = batch.expect("a batch");
        bytes += records.iter().map(|it| it.value.len()).sum::<usize>();
        consumer.commit().wait().expect("a commit");
    }
    bytes
}

pub fn yaque(load: &Load<'_>, dir: &Path) -> Rates {
    let (mut sender, mut receiver) = yaque::channel(dir).expect("an empty queue");
    let produce = || {
        let send = |_: &usize| {
            let values = std::iter::repeat_n(load.value, load.batch);
            block_on(sender.send_batch(values)).expect("an append");
        };
        let appends = load.turns().inspect(send).count();
        // An empty value ends the consumer.
        block_on(sender.send([])).expect("an append");
        appends
    };
    run(load, produce, || {
        let mut bytes = 0;
        loop {
            let batch = block_on(receiver.recv_batch_up_to(BATCH_RECORDS)).expect("a batch");
            bytes += batch.iter().map(Vec::len).sum::<usize>();
            let is_last = batch.last().is_some_and(Vec::is_empty);
            batch.commit().expect("a commit");
            if is_last {
                return bytes;
            }
        }
    })
}

/// `produce` returns the number of its appends, and `consume` the total length of the values that it has read.
fn run(
    load: &Load<'_>,
    produce: impl FnOnce() -> usize,
    consume: impl FnOnce() -> usize + Send,
) -> Rates {
    let mut bytes = 0;
    let written = load.time(|| {
        std::thread::scope(|threads| {
            threads.spawn(|| bytes = consume());
            produce()
        })
    });
    load.read_back(&written, || bytes)
}
