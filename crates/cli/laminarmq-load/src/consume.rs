//! Consumers of the load generator: one thread and one connection each.
//!
//! Each consumer sends the next request before it processes the last response, so that the broker
//! works meanwhile.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use hdrhistogram::Histogram;
use laminarmq_client::blocking::{FrameReader, Stream};
use laminarmq_client::clock;
use laminarmq_client::{CLIENT_ID, FRAME_BYTES_MAX, Throttle};
use laminarmq_kafka::batch::{Batch, BatchHeader, BatchLimits, batches};
use laminarmq_kafka::messages::FetchRequest;
use laminarmq_kafka::messages::fetch::{FetchPartition, FetchTopic};
use laminarmq_kafka::{decode_response, encode_request};
use laminarmq_text::failure::Failure;

use super::Check;
use super::leaders::connect;
use super::leaders::{Leaders, Outage, Stop};
use super::read_back::ReadBack;
use super::report::{Consumed, histogram, record};
use super::values::Mark;

/// Maximum time that a broker waits for records before it responds without any.
const WAIT_MS: i32 = 100;
/// Limit of the decompressed size of batches that other programs wrote.
const LIMITS: BatchLimits = BatchLimits {
    batch_bytes_max: FRAME_BYTES_MAX,
    decompressed_bytes_max: 512 << 20,
};

/// A connected consumer.
pub(super) struct Worker {
    frames: FrameReader<Stream>,
    /// Version of the fetch request.
    version: i16,
    /// The next offset of each assigned partition.
    positions: BTreeMap<i32, i64>,
}

/// State shared by all consumers of a run.
pub(super) struct Work<'a> {
    pub(super) leaders: Leaders<'a>,
    pub(super) check: Check,
    pub(super) fetch_bytes: u32,
    /// The end offset of each partition (exclusive), once it is known.
    pub(super) ends: &'a OnceLock<BTreeMap<i32, i64>>,
    /// The run whose records are verified.
    pub(super) run: u64,
    /// The run whose end-to-end latency is measured, if any.
    pub(super) timed_run: Option<u64>,
    pub(super) start: Instant,
    /// Number of records read.
    pub(super) done: &'a AtomicU64,
}

/// Connects to the leaders of these partitions, to read them from these offsets.
pub(super) fn workers(
    leaders: Leaders<'_>,
    positions: &BTreeMap<i32, i64>,
) -> Result<Vec<Worker>, Stop> {
    let partitions: Vec<_> = positions.keys().copied().collect();
    let mut workers = Vec::new();
    for leader in leaders.of::<FetchRequest>(&partitions)? {
        let own = leader.partitions.iter().map(|it| (*it, positions[it]));
        workers.push(Worker {
            frames: FrameReader::new(connect(&leader.address, leaders.client.options())?),
            version: leader.version,
            positions: own.collect(),
        });
    }
    Ok(workers)
}

/// Runs all workers until they reach the end of their partitions.
pub(super) fn run(workers: Vec<Worker>, work: &Work<'_>) -> Result<(Consumed, ReadBack), Failure> {
    let mut all = (Consumed::default(), ReadBack::of(work.run));
    thread::scope(|scope| {
        let threads = workers
            .into_iter()
            .map(|worker| scope.spawn(|| Reader::new(worker, work).run()));
        for thread in threads.collect::<Vec<_>>() {
            merge(&mut all, thread.join().expect("a consumer does not panic")?);
        }
        Ok(all)
    })
}

fn merge(all: &mut (Consumed, ReadBack), (consumed, read_back): (Consumed, ReadBack)) {
    all.0.merge(consumed);
    all.1.merge(&read_back);
}

/// The records of one partition in a fetch response.
struct Piece {
    data: Bytes,
    from: i64,
}

struct Reader<'a> {
    worker: Worker,
    work: &'a Work<'a>,
    correlation_id: i32,
    asked: Instant,
    throttle: Throttle,
    consumed: Consumed,
    end_to_end: Histogram<u64>,
    read_back: ReadBack,
}

impl<'a> Reader<'a> {
    fn new(worker: Worker, work: &'a Work<'a>) -> Self {
        Self {
            worker,
            work,
            correlation_id: 0,
            asked: work.start,
            throttle: Throttle::default(),
            consumed: Consumed::default(),
            end_to_end: histogram(),
            read_back: ReadBack::of(work.run),
        }
    }

    /// Reads to the end of the partitions, and follows their leaders.
    fn run(mut self) -> Result<(Consumed, ReadBack), Failure> {
        let mut outage = Outage::default();
        let mut successors = Vec::new();
        while let Err(stop) = self.read() {
            let records = self.consumed.records;
            outage.wait(stop, records)?;
            let connect = || workers(self.work.leaders, &self.worker.positions);
            successors = outage.retry(records, connect)?;
            if successors.len() > 1 {
                // Each of them has fewer partitions, which bounds the recursion.
                break;
            }
            self.worker = successors.pop().expect("a worker has a partition");
        }
        self.consumed.end_to_end = Some(self.end_to_end).filter(|it| !it.is_empty());
        let mut all = run(successors, self.work)?;
        merge(&mut all, (self.consumed, self.read_back));
        Ok(all)
    }

    /// Reads from the current connection.
    fn read(&mut self) -> Result<(), Stop> {
        if self.is_done() {
            return Ok(());
        }
        self.ask()?;
        loop {
            let frame = self
                .worker
                .frames
                .read_frame()
                .map_err(|error| Stop::lost("no response to a fetch", &error))?;
            let came = clock::now();
            record(
                &mut self.consumed.latency,
                came.saturating_duration_since(self.asked),
            );
            self.consumed.wire_bytes += frame.len() as u64 + 4;
            let pieces = self.advance(frame.clone())?;
            let done = self.is_done();
            let asked = if done { Ok(()) } else { self.ask() };
            for piece in pieces {
                self.verify(piece, came)?;
            }
            asked?;
            self.worker.frames.recycle(frame);
            if done {
                self.consumed.elapsed = clock::now().saturating_duration_since(self.work.start);
                return Ok(());
            }
        }
    }

    /// Whether every partition was read to its end. False while the ends are unknown.
    fn is_done(&self) -> bool {
        self.work.ends.get().is_some_and(|ends| {
            let mut positions = self.worker.positions.iter();
            positions.all(|(partition, at)| ends.get(partition).is_none_or(|end| at >= end))
        })
    }

    /// Sends a fetch request for the next records of every partition.
    fn ask(&mut self) -> Result<(), Stop> {
        let limit = i32::try_from(self.work.fetch_bytes).unwrap_or(i32::MAX);
        let partitions = self
            .worker
            .positions
            .iter()
            .map(|(partition, position)| FetchPartition {
                partition: *partition,
                fetch_offset: *position,
                partition_max_bytes: limit,
                ..FetchPartition::default()
            });
        let request = FetchRequest {
            max_wait_ms: WAIT_MS,
            min_bytes: 1,
            max_bytes: limit,
            topics: vec![FetchTopic {
                topic: self.work.leaders.topic.to_owned(),
                partitions: partitions.collect(),
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let id = self.correlation_id;
        let pieces = encode_request(self.worker.version, id, Some(CLIENT_ID), &request)
            .map_err(|error| Failure::failed(format_args!("cannot write a request: {error}")))?;
        // The broker would not read the request earlier, and the socket's timeout would run meanwhile.
        while !self.throttle.remaining().is_zero() {
            thread::park_timeout(self.throttle.remaining());
        }
        let stream = self.worker.frames.get_mut();
        if stream.is_renewal_due() {
            stream.renew_session()?;
        }
        self.asked = clock::now();
        stream
            .write_all(&pieces.concat())
            .and_then(|()| stream.flush())
            .map_err(|error| Stop::lost("cannot send a fetch", &error))
    }

    /// Decodes a response and advances the positions past its records.
    fn advance(&mut self, frame: Bytes) -> Result<Vec<Piece>, Stop> {
        let unreadable =
            |error| Failure::failed(format_args!("a response cannot be decoded: {error}"));
        let (id, response) =
            decode_response::<FetchRequest>(frame, self.worker.version).map_err(unreadable)?;
        if id != self.correlation_id {
            return Err(Failure::failed(format_args!(
                "a response to request {id} instead of {}",
                self.correlation_id
            ))
            .into());
        }
        self.throttle.extend(response.throttle_time_ms);
        // Before any position advances, so that a retry skips nothing.
        let all = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partitions);
        let mut codes = all.map(|it| it.error_code).chain([response.error_code]);
        if let Some(code) = codes.find(|code| !code.is_none()) {
            let what = format!("a fetch was rejected: {code}");
            return Err(Stop::rejected(code, what, "check the log of the broker"));
        }
        let mut pieces = Vec::new();
        let partitions = response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions);
        for reported in partitions {
            let index = reported.partition_index;
            let Some(position) = self.worker.positions.get_mut(&index) else {
                continue;
            };
            let data = reported.records.into_bytes();
            let from = *position;
            for batch in batches(data.clone()) {
                let batch = batch.map_err(|error| damaged(index, &error))?;
                *position = batch.header().next_offset().max(*position);
            }
            if *position > from {
                pieces.push(Piece { data, from });
            }
        }
        Ok(pieces)
    }

    /// Counts and verifies the records of a response.
    fn verify(&mut self, piece: Piece, came: Instant) -> Result<(), Failure> {
        let mut count = 0;
        for batch in batches(piece.data) {
            let batch = batch.map_err(|error| damaged(-1, &error))?;
            let header = batch.header();
            if header.attributes.is_control() || header.next_offset() <= piece.from {
                continue;
            }
            self.consumed.batch_bytes += header.size as u64;
            if self.work.check != Check::Heads {
                batch.verify().map_err(|error| damaged(-1, &error))?;
            }
            count += records_from(header, piece.from);
            if self.work.check == Check::Content {
                self.compare(&batch, piece.from)?;
            } else if let Some(run) = self.work.timed_run {
                self.time(&batch, run, came)?;
            }
        }
        self.consumed.records += count;
        self.work.done.fetch_add(count, Ordering::Relaxed);
        Ok(())
    }

    fn compare(&mut self, batch: &Batch, from: i64) -> Result<(), Failure> {
        let records = batch
            .records(&LIMITS)
            .map_err(|error| damaged(-1, &error))?;
        for record in records {
            let record = record.map_err(|error| damaged(-1, &error))?;
            if record.offset >= from {
                self.read_back.add(record.value.as_deref());
            }
        }
        Ok(())
    }

    /// Records the end-to-end latency of a batch, if it belongs to this run.
    fn time(&mut self, batch: &Batch, run: u64, came: Instant) -> Result<(), Failure> {
        let first = batch
            .records(&LIMITS)
            .map_err(|error| damaged(-1, &error))?
            .next();
        let value = first.transpose().map_err(|error| damaged(-1, &error))?;
        let mark = value.and_then(|record| Mark::read(&record.value?));
        if let Some(mark) = mark.filter(|mark| mark.run == run) {
            let now = came.saturating_duration_since(self.work.start);
            let way = now.saturating_sub(Duration::from_nanos(mark.due_ns));
            record(&mut self.end_to_end, way);
        }
        Ok(())
    }
}

/// The number of records of a batch at or after `from`: the first batch of a response may begin
/// before it.
fn records_from(header: &BatchHeader, from: i64) -> u64 {
    let skipped = (from - header.base_offset).max(0).unsigned_abs();
    u64::from(header.record_count.unsigned_abs()).saturating_sub(skipped)
}

fn damaged(partition: i32, error: &laminarmq_kafka::batch::BatchError) -> Failure {
    let of = if partition < 0 {
        String::new()
    } else {
        format!(" of partition {partition}")
    };
    Failure::failed(format_args!("a batch{of} cannot be read: {error}"))
        .hint("this is data loss or a bug: please report it with the broker's log")
}

#[cfg(test)]
mod tests {
    use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord};

    use super::*;

    #[test]
    fn a_batch_counts_from_the_position_on() {
        let mut builder = BatchBuilder::new(Compression::None);
        for _ in 0..10 {
            builder.push(&NewRecord::default()).expect("small");
        }
        let mut header = BatchHeader::parse(&builder.build()).expect("a batch");
        header.base_offset = 100;
        let counts = [50, 100, 103, 109, 110, 200].map(|from| records_from(&header, from));
        assert_eq!(counts, [10, 10, 7, 1, 0, 0]);
    }
}
