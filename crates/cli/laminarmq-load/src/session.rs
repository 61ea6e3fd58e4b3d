//! A benchmark run against brokers: its topic, its connections and the order of the measurements.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::AtomicU64;
use std::thread;
use std::time::{Duration, Instant};

use laminarmq_client::BrokerAddress;
use laminarmq_client::clock;
use laminarmq_client::{Acks, Client, ClientError, ClientOptions, Missing, NewTopic, Topic};
use laminarmq_kafka::messages::ProduceRequest;
use laminarmq_text::failure::Failure;
use laminarmq_text::output::progress::{Progress, Unit};
use tokio::runtime::Runtime;

use super::consume::{self, Work};
use super::frames::Frames;
use super::leaders::{Leaders, Outage, Stop};
use super::pipeline::{Answers, Pipeline};
use super::produce;
use super::read_back::{ReadBack, Verdict};
use super::report::{Consumed, Produced, Report};
use super::run::{PRODUCE_VERSION, TICK, random_run, watch};
use super::{Check, Plan, Target};

/// Maximum time from the acknowledgement of a record until it is readable.
const READABLE_WAIT_MAX: Duration = Duration::from_secs(30);

/// A benchmark run against brokers.
pub(super) struct Session<'a> {
    plan: &'a Plan,
    runtime: Runtime,
    client: Client,
    topic: Topic,
    /// Whether this run created the topic.
    created: bool,
    run: u64,
}

impl<'a> Session<'a> {
    /// Connects, and finds or creates the topic.
    pub(super) fn open(
        plan: &'a Plan,
        brokers: &[BrokerAddress],
        options: ClientOptions,
    ) -> Result<Self, Failure> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| Failure::failed(format_args!("cannot start the runtime: {error}")))?;
        let run = random_run();
        let (client, topic, created) = runtime.block_on(async {
            let client = Client::connect(brokers, options).await?;
            let (topic, created) = topic(plan, &client, run).await?;
            Ok::<_, ClientError>((client, topic, created))
        })?;
        Ok(Self {
            plan,
            runtime,
            client,
            topic,
            created,
            run,
        })
    }

    pub(super) fn measure(&self) -> Result<Report, Failure> {
        let before = self.ends()?;
        let mut report = Report {
            title: self.plan.load_in_words(self.topic.partitions.len() as u64),
            ack: Some(self.ack_in_words()),
            rate: self.plan.rate,
            ..Report::default()
        };
        match self.plan.target {
            Target::Both => {
                let (produced, consumed) = self.both(&before)?;
                report.produced = Some(produced);
                report.consumed = Some(consumed);
            }
            // A topic that was named already contains the records to read.
            Target::Consume if self.plan.topic.is_some() => {
                report.title = self.plan.reading_in_words(&self.topic.name);
                report.ack = None;
                report.rate = None;
                report.consumed = Some(self.consume(&self.starts()?, &before, self.plan.check)?.0);
                return Ok(report);
            }
            Target::Consume => {
                // These writes only prepare the records; their throughput is not reported.
                let filled = self.produce()?;
                report.title = self.plan.reading_in_words(&self.topic.name);
                report.ack = None;
                report.rate = None;
                let ends = self.ends_after(&before, filled.records)?;
                report.consumed = Some(self.consume(&before, &ends, self.plan.check)?.0);
                report.verdict = self.verdict(&before, &filled)?;
                return Ok(report);
            }
            _ => report.produced = Some(self.produce()?),
        }
        if let Some(produced) = &report.produced {
            report.verdict = self.verdict(&before, produced)?;
        }
        Ok(report)
    }

    /// Reads back the records that were written after `before`, if verification is enabled.
    fn verdict(
        &self,
        before: &BTreeMap<i32, i64>,
        produced: &Produced,
    ) -> Result<Option<Verdict>, Failure> {
        if self.plan.announce {
            // The script may have stopped reading.
            let _ = writeln!(io::stderr(), "measured");
        }
        if !self.plan.verify {
            return Ok(None);
        }
        let ends = self.ends_after(before, produced.records)?;
        let (_, read_back) = self.consume(before, &ends, Check::Content)?;
        Ok(Some(Verdict {
            resent: produced.resent,
            ..read_back.verdict(produced.records)
        }))
    }

    /// Deletes the topic that this run created. A failure is only a warning.
    pub(super) fn clean_up(&self) {
        if self.created && self.plan.topic.is_none() && !self.plan.keep {
            let deletion = self.client.delete_topic(&self.topic.name);
            if self.runtime.block_on(deletion).is_err() {
                laminarmq_text::output::warn(
                    laminarmq_text::output::Harmless::Cautious,
                    format_args!("cannot delete topic `{}`", self.topic.name),
                );
            }
        }
    }

    fn produce(&self) -> Result<Produced, Failure> {
        let connect = |producers| self.connect(producers);
        let workers = produce::workers(self.plan.producers, &connect)?;
        self.plan.produce(workers, self.run, clock::now())
    }

    /// Connects each of these producers to every leader.
    fn connect(&self, producers: Range<u32>) -> Result<Vec<Pipeline>, Stop> {
        let mut pipelines = Vec::new();
        for leader in self.leaders().of::<ProduceRequest>(&self.partitions())? {
            let version = leader.version;
            let shape = self.plan.shape(&self.topic.name, version);
            let answers = match self.plan.acks {
                Acks::None => Answers::Silent,
                Acks::Leader | Acks::All => Answers::Kafka { version },
            };
            for producer in producers.clone() {
                // The producers start at equal distances, so that they do not all write to the same partitions.
                let mut partitions = leader.partitions.clone();
                let turn = producer as usize * partitions.len() / self.plan.producers as usize;
                partitions.rotate_left(turn);
                pipelines.push(Pipeline::connect(
                    &leader.address,
                    self.client.options(),
                    &shape,
                    partitions,
                    answers,
                )?);
            }
        }
        Ok(pipelines)
    }

    /// Reads the records from `starts` to `ends`.
    fn consume(
        &self,
        starts: &BTreeMap<i32, i64>,
        ends: &BTreeMap<i32, i64>,
        check: Check,
    ) -> Result<(Consumed, ReadBack), Failure> {
        let total: i64 = ends
            .iter()
            .map(|(partition, end)| end - starts.get(partition).copied().unwrap_or(0))
            .sum();
        let known = OnceLock::from(ends.clone());
        let done = AtomicU64::new(0);
        let workers = self.consumers(starts)?;
        let work = Work {
            timed_run: None,
            ..self.work(check, &known, &done, clock::now())
        };
        let progress = Progress::new("reading", Unit::Records, total.unsigned_abs());
        watch(&progress, &done, Duration::ZERO, || {
            consume::run(workers, &work)
        })
    }

    fn work<'b>(
        &'b self,
        check: Check,
        ends: &'b OnceLock<BTreeMap<i32, i64>>,
        done: &'b AtomicU64,
        start: Instant,
    ) -> Work<'b> {
        Work {
            leaders: self.leaders(),
            check,
            fetch_bytes: self.plan.fetch_bytes,
            ends,
            run: self.run,
            timed_run: Some(self.run),
            start,
            done,
        }
    }

    /// Creates the consumers, each with a connection to every leader that it reads from.
    fn consumers(&self, starts: &BTreeMap<i32, i64>) -> Result<Vec<consume::Worker>, Failure> {
        let all = self.partitions();
        let count = usize::try_from(self.plan.consumers).expect("32 bits fit");
        let mut workers = Vec::new();
        for consumer in 0..count.min(all.len()) {
            let mine: Vec<i32> = all.iter().copied().skip(consumer).step_by(count).collect();
            let start = |partition| (partition, starts.get(&partition).copied().unwrap_or(0));
            let positions = mine.into_iter().map(start).collect();
            workers.extend(
                Outage::default().retry(0, || consume::workers(self.leaders(), &positions))?,
            );
        }
        Ok(workers)
    }

    /// Runs producers and consumers concurrently. Consumers stop at the end offsets of the producers'
    /// records.
    fn both(&self, before: &BTreeMap<i32, i64>) -> Result<(Produced, Consumed), Failure> {
        let ends = OnceLock::new();
        let read = AtomicU64::new(0);
        let consumers = self.consumers(before)?;
        let connect = |producers| self.connect(producers);
        let producers = produce::workers(self.plan.producers, &connect)?;
        let start = clock::now();
        let work = self.work(self.plan.check, &ends, &read, start);
        thread::scope(|scope| {
            let consuming = scope.spawn(|| consume::run(consumers, &work));
            let produced = self.plan.produce(producers, self.run, start);
            let records = produced.as_ref().map_or(0, |produced| produced.records);
            let after = self.ends_after(before, records);
            // Also set after an error: otherwise the consumers would wait forever.
            let _ = ends.set(
                after
                    .as_ref()
                    .map_or_else(|_| BTreeMap::new(), Clone::clone),
            );
            let consumed = consuming.join().expect("consumers do not panic");
            after?;
            Ok((produced?, consumed?.0))
        })
    }

    fn leaders(&self) -> Leaders<'_> {
        Leaders {
            runtime: &self.runtime,
            client: &self.client,
            topic: &self.topic.name,
        }
    }

    fn partitions(&self) -> Vec<i32> {
        self.topic
            .partitions
            .iter()
            .map(|partition| partition.index)
            .collect()
    }

    fn bounds(&self) -> Result<BTreeMap<i32, (i64, i64)>, Failure> {
        let partitions = self.partitions();
        let bounds = self.client.bounds(&self.topic.name, &partitions);
        Ok(self.runtime.block_on(bounds)?)
    }

    fn starts(&self) -> Result<BTreeMap<i32, i64>, Failure> {
        Ok(self
            .bounds()?
            .into_iter()
            .map(|(p, (start, _))| (p, start))
            .collect())
    }

    fn ends(&self) -> Result<BTreeMap<i32, i64>, Failure> {
        Ok(self
            .bounds()?
            .into_iter()
            .map(|(p, (_, end))| (p, end))
            .collect())
    }

    /// Returns the end offsets once `records` more records than at `before` are readable. With
    /// `acks=0`, no acknowledgement tells when that is. Records that are not
    /// readable at the deadline count as missing.
    fn ends_after(
        &self,
        before: &BTreeMap<i32, i64>,
        records: u64,
    ) -> Result<BTreeMap<i32, i64>, Failure> {
        let deadline = clock::now() + READABLE_WAIT_MAX;
        loop {
            let ends = self.ends()?;
            let there: i64 = ends
                .iter()
                .map(|(partition, end)| end - before.get(partition).copied().unwrap_or(0))
                .sum();
            if there.unsigned_abs() >= records || clock::now() >= deadline {
                return Ok(ends);
            }
            self.runtime.block_on(clock::pause(TICK / 10));
        }
    }

    fn ack_in_words(&self) -> String {
        let flush = if self.created {
            format!("flush={}", self.plan.flush)
        } else {
            String::from("the topic's own flush")
        };
        let meaning = match (self.plan.acks, self.created, self.plan.flush) {
            (Acks::None, ..) => return String::from("acks=0: no acknowledgements"),
            (_, true, "sync") => "a quorum has the batch on disk",
            (_, true, _) => "a quorum has the batch in memory; lost on power failure",
            (_, false, _) => "a quorum has the batch, on disk with flush=sync",
        };
        let acks = match self.plan.acks {
            Acks::Leader => "1",
            _ => "all",
        };
        format!("acks={acks}, {flush}: {meaning}")
    }
}

/// Finds or creates the topic of the run. Returns whether it was created.
async fn topic(plan: &Plan, client: &Client, run: u64) -> Result<(Topic, bool), ClientError> {
    let name = match &plan.topic {
        Some(name) => {
            match client.topic(name, Missing::Refuse).await {
                Ok(topic) => return Ok((topic, false)),
                Err(ClientError::NoSuchTopic(_)) if !matches!(plan.target, Target::Consume) => {}
                Err(error) => return Err(error),
            }
            name.clone()
        }
        None => format!("bench-{:08x}", run >> 32),
    };
    let shape = plan.shape(&name, PRODUCE_VERSION);
    let batch = Frames::new(&shape)
        .map_err(ClientError::Encode)?
        .batch_bytes();
    let mut configs = vec![(String::from("flush"), plan.flush.to_owned())];
    if batch > MESSAGE_BYTES_DEFAULT {
        configs.push((String::from("max.message.bytes"), batch.to_string()));
    }
    let new = NewTopic {
        name: name.clone(),
        partitions: i32::try_from(plan.partitions).ok(),
        replicas: None,
        configs,
    };
    client.create_topic(&new, false).await?;
    let topic = client.topic(&name, Missing::Refuse).await?;
    Ok((topic, true))
}

/// Default of the topic config `max.message.bytes`.
const MESSAGE_BYTES_DEFAULT: usize = 1 << 20;
