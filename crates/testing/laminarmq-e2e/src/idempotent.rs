//! An idempotent librdkafka producer that continues while its brokers are killed and restarted.
//!
//! Records are numbered in each partition, see [`crate::load`]. The producer keeps the offsets of all
//! delivered records; the caller compares them with the log.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rdkafka::client::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{DeliveryResult, Message};
use rdkafka::producer::{BaseRecord, Producer, ProducerContext, ThreadedProducer};

use crate::load;

/// Timeout for the delivery of a record, including the downtime of brokers.
const DELIVERY_SECONDS: u64 = 180;
/// The offset of a record whose response was lost, if a later response confirmed that it was written:
/// librdkafka's "invalid offset".
pub const UNKNOWN_OFFSET: i64 = -1001;
/// Default limit of records in all partitions that wait for their delivery.
const QUEUED_MAX: i32 = 20_000;

/// For each partition: the number of each record, with its offset or error.
type Delivered = BTreeMap<i32, BTreeMap<u64, Result<i64, KafkaError>>>;

#[derive(Default)]
struct Shared(Mutex<Delivered>);

#[derive(Clone, Default)]
struct Context(Arc<Shared>);

impl Context {
    fn lock(&self) -> MutexGuard<'_, Delivered> {
        self.0.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClientContext for Context {
    // Connection errors are expected here, and would flood the output.
    fn log(&self, _: rdkafka::config::RDKafkaLogLevel, _: &str, _: &str) {}
    fn error(&self, _: KafkaError, _: &str) {}
}

impl ProducerContext for Context {
    /// The number of the record.
    type DeliveryOpaque = Box<u64>;

    fn delivery(&self, result: &DeliveryResult<'_>, number: Box<u64>) {
        let (partition, outcome) = match result {
            Ok(message) => (message.partition(), Ok(message.offset())),
            Err((error, message)) => (message.partition(), Err(error.clone())),
        };
        let before = self
            .lock()
            .entry(partition)
            .or_default()
            .insert(*number, outcome);
        assert!(
            before.is_none(),
            "record {number} of partition {partition} was delivered twice"
        );
    }
}

/// The producer and its progress.
pub struct IdempotentLoad {
    producer: ThreadedProducer<Context>,
    context: Context,
    topic: String,
    partitions: i32,
    /// The number of the next record, in each partition.
    next: u64,
    queued_max: i32,
}

impl IdempotentLoad {
    /// Creates a producer for the partitions `0..partitions` of a topic.
    ///
    /// # Panics
    /// If librdkafka rejects the settings.
    #[must_use]
    pub fn new(addr: SocketAddr, topic: &str, partitions: i32) -> Self {
        Self::with_bootstrap(&addr.to_string(), topic, partitions)
    }

    /// The same with several bootstrap brokers: `HOST:PORT,...`.
    ///
    /// # Panics
    /// If librdkafka rejects the settings.
    #[must_use]
    pub fn with_bootstrap(brokers: &str, topic: &str, partitions: i32) -> Self {
        Self::with_settings(brokers, topic, partitions, &[])
    }

    /// The same with further settings of librdkafka.
    ///
    /// # Panics
    /// If librdkafka rejects the settings.
    #[must_use]
    pub fn with_settings(
        brokers: &str,
        topic: &str,
        partitions: i32,
        settings: &[(&str, &str)],
    ) -> Self {
        let context = Context::default();
        let mut config = ClientConfig::new();
        for (name, value) in settings {
            config.set(*name, *value);
        }
        let producer = config
            .set("bootstrap.servers", brokers)
            .set("enable.idempotence", "true")
            .set("linger.ms", "1")
            .set("batch.num.messages", "20")
            .set("retry.backoff.ms", "10")
            .set("reconnect.backoff.ms", "10")
            .set("reconnect.backoff.max.ms", "100")
            .set("message.timeout.ms", (DELIVERY_SECONDS * 1000).to_string())
            .create_with_context(context.clone())
            .expect("valid settings");
        Self {
            producer,
            context,
            topic: topic.to_owned(),
            partitions,
            next: 0,
            queued_max: QUEUED_MAX,
        }
    }

    /// Sets the limit of records in all partitions that wait for their delivery.
    #[must_use]
    pub fn queue_at_most(mut self, records: i32) -> Self {
        self.queued_max = records;
        self
    }

    /// Sends the next record of each partition. Returns whether librdkafka's queue had space for it.
    ///
    /// # Panics
    /// If librdkafka reports a permanent error.
    pub fn send(&mut self) -> bool {
        // Sends to all partitions or to none, so that the partitions have the same number of records.
        let queued = self.producer.in_flight_count();
        if queued > self.queued_max {
            self.producer.poll(Duration::from_millis(1));
            return false;
        }
        for partition in 0..self.partitions {
            let key = load::key(self.next);
            let value = load::value(partition, self.next);
            let record = BaseRecord::with_opaque_to(&self.topic, Box::new(self.next))
                .partition(partition)
                .key(&key[..])
                .payload(&value[..]);
            match self.producer.send(record) {
                Ok(()) => {}
                Err((KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull), _)) => {
                    panic!("the queue holds more than are in flight")
                }
                // An error that librdkafka detects itself, such as a sequence gap, is fatal.
                Err((error, _)) => {
                    panic!(
                        "cannot send: {error}: {:?}",
                        self.producer.client().fatal_error()
                    )
                }
            }
        }
        self.next += 1;
        true
    }

    /// Number of records sent to each partition.
    #[must_use]
    pub fn sent(&self) -> u64 {
        self.next
    }

    /// Number of records of all partitions that were delivered or failed.
    #[must_use]
    pub fn delivered(&self) -> usize {
        self.context.lock().values().map(BTreeMap::len).sum()
    }

    /// The same for one partition.
    #[must_use]
    pub fn delivered_to(&self, partition: i32) -> usize {
        self.context.lock().get(&partition).map_or(0, BTreeMap::len)
    }

    /// Waits until all records are delivered; returns the offset of each record number, by partition. Some
    /// offsets may be [`UNKNOWN_OFFSET`].
    ///
    /// # Panics
    /// If a record was not delivered.
    #[must_use]
    pub fn finish(self) -> BTreeMap<i32, BTreeMap<u64, i64>> {
        self.producer
            .flush(Duration::from_secs(DELIVERY_SECONDS))
            .expect("all records are delivered before the timeout");
        let delivered = self.context.lock();
        let offsets = delivered.iter().map(|(&partition, outcomes)| {
            let offset = |(&number, outcome): (&u64, &Result<i64, KafkaError>)| match outcome {
                Ok(offset) => (number, *offset),
                Err(error) => panic!("record {number} of partition {partition}: {error}"),
            };
            (partition, outcomes.iter().map(offset).collect())
        });
        offsets.collect()
    }
}
