//! The load of the drill: an idempotent producer, a consumer that verifies each record, and a group that commits offsets.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use laminarmq_testkit::{Deadline, Stopwatch, eventually, pause};
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::{Message, Offset, TopicPartitionList};

use super::WAIT_SECONDS;
use crate::chaos::{PARTITIONS, TOPIC};
use crate::idempotent::IdempotentLoad;
use crate::load;

const SEND_EVERY: Duration = Duration::from_millis(10);
const COMMIT_EVERY: Duration = Duration::from_millis(50);
const POLL_WAIT: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Activity {
    Produce,
    Consume,
    Commit,
}

/// The progress of one activity in one partition.
#[derive(Debug, Default)]
struct Progress {
    count: u64,
    changed_at: Duration,
    longest_pause: Duration,
}

struct Shared {
    clock: Stopwatch,
    progress: Mutex<BTreeMap<(Activity, i32), Progress>>,
    stops_writing: AtomicBool,
    stops_reading: AtomicBool,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<(Activity, i32), Progress>> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, activity: Activity, partition: i32, count: u64) {
        let (mut all, now) = (self.lock(), self.clock.elapsed());
        let progress = all.entry((activity, partition)).or_default();
        if count > progress.count {
            progress.longest_pause = progress.longest_pause.max(now - progress.changed_at);
            (progress.count, progress.changed_at) = (count, now);
        }
    }
}

/// The running clients.
pub(super) struct Clients {
    shared: Arc<Shared>,
    brokers: String,
    producer: JoinHandle<IdempotentLoad>,
    consumer: JoinHandle<()>,
    committer: JoinHandle<i64>,
}

impl Clients {
    pub(super) fn start(brokers: &str) -> Self {
        let partitions = || 0..PARTITIONS;
        let keys = partitions().flat_map(|it| [(Activity::Produce, it), (Activity::Consume, it)]);
        let keys = keys.chain([(Activity::Commit, 0)]);
        let shared = Arc::new(Shared {
            clock: Stopwatch::start(),
            progress: Mutex::new(keys.map(|key| (key, Progress::default())).collect()),
            stops_writing: AtomicBool::new(false),
            stops_reading: AtomicBool::new(false),
        });
        Self {
            producer: spawn(produce, brokers, &shared),
            consumer: spawn(consume, brokers, &shared),
            committer: spawn(commit, brokers, &shared),
            brokers: brokers.to_owned(),
            shared,
        }
    }

    /// Waits until each activity has made progress in each partition.
    pub(super) fn wait_for_progress(&self) {
        let since = self.shared.clock.elapsed();
        let waited = Deadline::seconds(WAIT_SECONDS).wait_for("progress of all clients", || {
            let has_failed = self.producer.is_finished() || self.consumer.is_finished();
            assert!(!has_failed, "a client has failed");
            let all = self.shared.lock();
            all.values().all(|it| it.changed_at > since).then_some(())
        });
        waited.unwrap_or_else(|error| panic!("{error}: {:?}", self.shared.lock()));
    }

    /// Returns the longest pause in any partition since the last call.
    pub(super) fn take_longest_pause(&self, activity: Activity) -> Duration {
        let mut all = self.shared.lock();
        let own = all.iter_mut().filter(|(key, _)| key.0 == activity);
        let pauses = own.map(|(_, it)| std::mem::take(&mut it.longest_pause));
        pauses.max().unwrap_or_default()
    }

    /// Stops the load once the consumer has every record, and checks the committed offset. Returns the number of records in each
    /// partition, and their offsets.
    pub(super) fn finish(self) -> (u64, BTreeMap<i32, BTreeMap<u64, i64>>) {
        self.shared.stops_writing.store(true, Ordering::Relaxed);
        let load = self.producer.join().expect("the producer works");
        let (sent, delivered) = (load.sent(), load.finish());
        eventually(
            "all records are consumed",
            Deadline::seconds(WAIT_SECONDS),
            || {
                let all = self.shared.lock();
                (0..PARTITIONS)
                    .all(|it| all[&(Activity::Consume, it)].count == sent)
                    .then_some(())
            },
        );
        self.shared.stops_reading.store(true, Ordering::Relaxed);
        self.consumer.join().expect("the consumer works");
        let acknowledged = self.committer.join().expect("no commit is lost");
        assert_eq!(
            committed(&consumer(&self.brokers)),
            Offset::Offset(acknowledged)
        );
        (sent, delivered)
    }
}

fn spawn<T: Send + 'static>(
    work: fn(&str, &Shared) -> T,
    brokers: &str,
    shared: &Arc<Shared>,
) -> JoinHandle<T> {
    let (brokers, shared) = (brokers.to_owned(), Arc::clone(shared));
    thread::spawn(move || work(&brokers, &shared))
}

fn produce(brokers: &str, shared: &Shared) -> IdempotentLoad {
    let mut load = IdempotentLoad::with_bootstrap(brokers, TOPIC, PARTITIONS);
    while !shared.stops_writing.load(Ordering::Relaxed) {
        load.send();
        for partition in 0..PARTITIONS {
            shared.record(
                Activity::Produce,
                partition,
                load.delivered_to(partition) as u64,
            );
        }
        pause(SEND_EVERY);
    }
    load
}

fn consumer(brokers: &str) -> BaseConsumer {
    ClientConfig::new()
        .set("bootstrap.servers", brokers)
        .set("group.id", "drill")
        .set("enable.auto.commit", "false")
        .set("check.crcs", "true")
        .set("auto.offset.reset", "error")
        .set("reconnect.backoff.max.ms", "100")
        .create()
        .expect("valid settings")
}

fn offsets(partitions: std::ops::Range<i32>, offset: i64) -> TopicPartitionList {
    let mut list = TopicPartitionList::new();
    for partition in partitions {
        let added = list.add_partition_offset(TOPIC, partition, Offset::Offset(offset));
        added.expect("a new partition of the list");
    }
    list
}

/// Errors of connections are expected. One that stops the consumer shows as a lack of progress.
fn consume(brokers: &str, shared: &Shared) {
    let consumer = consumer(brokers);
    consumer
        .assign(&offsets(0..PARTITIONS, 0))
        .expect("assigned");
    let mut counts = BTreeMap::<i32, u64>::new();
    while !shared.stops_reading.load(Ordering::Relaxed) {
        let Some(Ok(message)) = consumer.poll(POLL_WAIT) else {
            continue;
        };
        let partition = message.partition();
        let count = counts.entry(partition).or_default();
        let number = message.key().and_then(load::number);
        assert_eq!(
            number,
            Some(*count),
            "the next record of partition {partition}"
        );
        assert_eq!(message.payload(), Some(&load::value(partition, *count)[..]));
        *count += 1;
        shared.record(Activity::Consume, partition, *count);
    }
}

/// Commits ascending offsets, and reads each one back before the next. Returns the last one.
fn commit(brokers: &str, shared: &Shared) -> i64 {
    let (consumer, mut offset) = (consumer(brokers), 0);
    while !shared.stops_writing.load(Ordering::Relaxed) {
        offset += 1;
        eventually("a commit", Deadline::seconds(WAIT_SECONDS), || {
            consumer
                .commit(&offsets(0..1, offset), CommitMode::Sync)
                .ok()
        });
        shared.record(Activity::Commit, 0, offset.unsigned_abs());
        pause(COMMIT_EVERY);
        assert_eq!(committed(&consumer), Offset::Offset(offset));
    }
    offset
}

fn committed(consumer: &BaseConsumer) -> Offset {
    eventually(
        "the committed offset",
        Deadline::seconds(WAIT_SECONDS),
        || {
            let found = consumer
                .committed_offsets(offsets(0..1, 0), Duration::from_secs(2))
                .ok()?;
            let partition = found.find_partition(TOPIC, 0)?;
            partition.error().ok().map(|()| partition.offset())
        },
    )
}
