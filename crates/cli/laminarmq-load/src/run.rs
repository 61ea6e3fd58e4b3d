//! Runs a benchmark: creates the topic, generates the load and prints the report.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use laminarmq_client::clock;
use laminarmq_client::{BrokerAddress, ClientOptions};
use laminarmq_kafka::Message;
use laminarmq_kafka::messages::ProduceRequest;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::{Progress, Unit};
use laminarmq_text::output::{Out, human};

use super::frames::Shape;
use super::leaders::Stop;
use super::pipeline::{Answers, Pipeline};
use super::produce::{self, Load};
use super::report::{Produced, Report};
use super::schedule::Schedule;
use super::session::Session;
use super::{Check, Goal, Plan, Target, raw};

/// Update interval of the progress bar.
pub(super) const TICK: Duration = Duration::from_millis(100);
/// Topic name in frames for a plain sink, which ignores it.
const RAW_TOPIC: &str = "bench";
/// The newest version of produce requests: the one that this broker uses, so that a sink receives the
/// same frames.
pub(super) const PRODUCE_VERSION: i16 = <ProduceRequest as Message>::VERSIONS.max;

/// Runs `plan` against the cluster of `brokers` and prints the report.
pub fn run(plan: &Plan, brokers: &[BrokerAddress], options: ClientOptions) -> Result<(), Failure> {
    let report = match &plan.target {
        Target::RawSink(sink) => raw_sink(plan, sink)?,
        Target::RawSource { source, bytes } => Report {
            title: format!("plain reads from {source}"),
            raw_read: Some(raw::read_source(source, *bytes)?),
            ..Report::default()
        },
        Target::Produce | Target::Consume | Target::Both => {
            let session = Session::open(plan, brokers, options)?;
            let result = session.measure();
            session.clean_up();
            result?
        }
    };
    let mut out = Out::stdout();
    if plan.json {
        out.json(&report.json())?;
    } else {
        for line in report.lines() {
            out.line(line)?;
        }
    }
    out.flush()?;
    match report.verdict {
        Some(verdict) if !verdict.is_good() => Err(Failure::failed(
            "the records that were read back differ from the acknowledged ones",
        )
        .hint("keep the data directory and the broker's log, and report it")),
        _ => Ok(()),
    }
}

/// Sends the same frames to a plain sink.
fn raw_sink(plan: &Plan, sink: &BrokerAddress) -> Result<Report, Failure> {
    let shape = plan.shape(RAW_TOPIC, PRODUCE_VERSION);
    let one = |_| {
        let pipeline = Pipeline::connect(
            sink,
            &ClientOptions::default(),
            &shape,
            vec![0],
            Answers::Lengths,
        );
        // A sink has no successor to wait for.
        Ok(pipeline.map_err(Stop::into_failure)?)
    };
    let connect = |producers: Range<u32>| producers.map(one).collect();
    let workers = produce::workers(plan.producers, &connect)?;
    let produced = plan.produce(workers, random_run(), clock::now())?;
    Ok(Report {
        title: format!("{}, to the plain sink at {sink}", plan.load_in_words(1)),
        ack: Some(String::from(
            "the sink has returned the length of the frame",
        )),
        rate: plan.rate,
        produced: Some(produced),
        ..Report::default()
    })
}

impl Plan {
    /// Runs producers until the goal is reached, with a progress bar.
    pub(super) fn produce(
        &self,
        workers: Vec<produce::Worker<'_>>,
        run: u64,
        start: Instant,
    ) -> Result<Produced, Failure> {
        let schedule = Schedule::new(start, self.batch_records, self.goal, self.rate);
        let done = AtomicU64::new(0);
        let load = Load {
            run,
            batch_records: self.batch_records,
            record_bytes: self.record_bytes,
            in_flight: self.in_flight as usize,
            schedule: &schedule,
            done: &done,
        };
        match self.goal {
            Goal::Records(records) => {
                let progress = Progress::new("writing", Unit::Records, records);
                watch(&progress, &done, Duration::ZERO, || {
                    produce::run(workers, &load)
                })
            }
            Goal::Duration(duration) => {
                let length = u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
                let progress = Progress::new("writing", Unit::Milliseconds, length);
                watch(&progress, &done, duration, || produce::run(workers, &load))
            }
        }
    }

    pub(super) fn shape<'a>(&self, topic: &'a str, version: i16) -> Shape<'a> {
        Shape {
            topic,
            acks: self.acks,
            version,
            batch_records: self.batch_records,
            record_bytes: self.record_bytes,
        }
    }

    /// `1 producer, 1 partition, 1.0 KiB records in batches of 1 000, 5 in flight, unlimited rate`
    pub(super) fn load_in_words(&self, partitions: u64) -> String {
        let pace = match self.rate {
            Some(rate) => format!("{} records/s", human::count(rate)),
            None => String::from("unlimited rate"),
        };
        format!(
            "{}, {}, {} records in batches of {}, {} in flight, {pace}",
            human::plural(u64::from(self.producers), "producer"),
            human::plural(partitions, "partition"),
            human::bytes(self.record_bytes as u64),
            human::count(u64::from(self.batch_records)),
            self.in_flight,
        )
    }

    pub(super) fn reading_in_words(&self, topic: &str) -> String {
        let check = match self.check {
            Check::Heads => "batch headers counted",
            Check::Crc => "CRCs checked",
            Check::Content => "CRCs and values checked",
        };
        format!(
            "{} of `{topic}`, fetches of {}, {check}",
            human::plural(u64::from(self.consumers), "consumer"),
            human::bytes(u64::from(self.fetch_bytes)),
        )
    }
}

/// A random run id.
pub(super) fn random_run() -> u64 {
    // `RandomState` is seeded from the system's random number generator.
    use std::hash::{BuildHasher as _, RandomState};
    RandomState::new().hash_one(clock::wall_ms())
}

/// Runs `work` while `progress` shows `done`, or the elapsed part of `time` if that is not zero.
pub(super) fn watch<T: Send>(
    progress: &Progress,
    done: &AtomicU64,
    time: Duration,
    work: impl FnOnce() -> T + Send,
) -> T {
    let start = clock::now();
    let ended = AtomicBool::new(false);
    thread::scope(|scope| {
        let watcher = scope.spawn(|| {
            while !ended.load(Ordering::Relaxed) {
                let records = done.load(Ordering::Relaxed);
                if time.is_zero() {
                    progress.set(records);
                } else {
                    let elapsed = clock::now().saturating_duration_since(start);
                    progress.set(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX));
                    progress.message(human::plural(records, "record"));
                }
                thread::park_timeout(TICK);
            }
            progress.finish();
        });
        let result = work();
        ended.store(true, Ordering::Relaxed);
        watcher.thread().unpark();
        result
    })
}
