//! Writes records in batches per partition.
//!
//! A batch is sent when the next record does not fit, when its first record has waited for the linger time, or when
//! the producer finishes. Each partition has its own queue (a builder, one queued batch, and a task with one batch in
//! flight). So the memory is limited to about three batches per active partition, and a slow partition only blocks
//! callers that write to it.

pub mod copied;
mod duplicates;
mod partition_queue;
mod refused;
mod resume;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use laminarmq_kafka::batch::{Compression, NewRecord};
use laminarmq_kafka::messages::InitProducerIdRequest;
use tokio::task::JoinSet;

pub use self::duplicates::Duplicates;
use self::partition_queue::{PartitionQueue, QueueReport, Target};
pub use self::refused::Refused;
pub use self::resume::{Trace, written_by};
use super::{Client, ClientError, Topic};
use crate::Right;
use laminarmq_admin::Attempts;
use laminarmq_kafka::partitioner;

/// Maximum size of a record, in bytes: the highest limit that a broker can be configured to.
const RECORD_BYTES_MAX: usize = 64 << 20;
/// The default of `Producer::sticky_bytes`, with which even a small file is distributed.
const STICKY_BYTES: usize = 2 * 1024;

/// Acknowledgements that the producer waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acks {
    /// None: there is no response.
    None,
    /// `acks=1`. laminarmq waits for a quorum, as for [`Self::All`], and Kafka only for the leader.
    Leader,
    /// All in-sync replicas; synced to disk unless the topic has `flush=os`.
    All,
}

impl Acks {
    /// The value in the protocol.
    pub fn number(self) -> i16 {
        match self {
            Self::None => 0,
            Self::Leader => 1,
            Self::All => -1,
        }
    }
}

/// Batching options of a producer.
#[derive(Debug, Clone)]
pub struct ProducerOptions {
    pub acks: Acks,
    pub codec: Compression,
    /// Maximum time that the first record of a batch waits for others.
    pub linger: Duration,
    /// Maximum size of a batch, in bytes before compression.
    pub batch_bytes: usize,
    /// Any number: selects the first partition for records without a key.
    pub first_partition: u64,
}

/// The producer id and epoch, with which the broker detects duplicate batches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    pub id: i64,
    pub epoch: i16,
}

/// The next sequence number of a producer, by partition; 0 for the others.
pub type Sequences = BTreeMap<i32, i32>;

/// Writes records to one topic.
#[derive(Debug)]
pub struct Producer {
    target: Target,
    partitions: usize,
    options: ProducerOptions,
    queues: BTreeMap<usize, PartitionQueue>,
    /// Partitions for records without a key.
    keyless: Vec<usize>,
    /// Index of the current one in `keyless`, and the number of bytes that were sent to it.
    sticky: (usize, usize),
    /// Records without a key move to the next partition after this many bytes.
    sticky_bytes: usize,
}

/// The records that were written to one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    pub partition: i32,
    /// Including the duplicates.
    pub records: u64,
    /// First and last offset; `None` if the broker does not return them (`acks=0`).
    pub offsets: Option<(i64, i64)>,
    pub duplicates: Duplicates,
}

/// A partition that could not be written completely, and the reason.
#[derive(Debug, Clone)]
pub struct Unwritten {
    /// The first record that was not acknowledged, if there is one. It may have been written nevertheless.
    pub tag: Option<u64>,
    pub error: ClientError,
}

/// The result for all records.
#[derive(Debug, Clone, Default)]
pub struct Summary {
    /// By ascending index.
    pub partitions: Vec<Written>,
    /// Number of rejected records.
    pub refused_count: u64,
    /// The first rejected records.
    pub refused: Vec<Refused>,
    /// Partitions that could not be written completely.
    pub failures: Vec<Unwritten>,
}

impl Summary {
    pub fn records(&self) -> u64 {
        self.partitions.iter().map(|written| written.records).sum()
    }

    pub fn duplicates(&self) -> Duplicates {
        let all = self.partitions.iter().map(|written| written.duplicates);
        all.fold(Duplicates::default(), Duplicates::plus)
    }
}

impl Producer {
    /// Creates a producer for `topic`, whose metadata must be current.
    pub async fn open(
        client: &Client,
        topic: &Topic,
        options: ProducerOptions,
    ) -> Result<Self, ClientError> {
        if topic.partitions.is_empty() {
            return Err(ClientError::NoSuchTopic(topic.name.clone()));
        }
        let identity = match options.acks {
            // As in Kafka, idempotence requires `acks=all`.
            Acks::None | Acks::Leader => None,
            Acks::All => identity(client).await?,
        };
        Self::with(client, topic, options, identity, None).await
    }

    /// Creates a producer that continues as `identity`, which has written the records before `sequences`. Each
    /// partition gets a prefix of the records that are pushed to it: nothing is written after a rejected record.
    pub async fn resume(
        client: &Client,
        topic: &Topic,
        options: ProducerOptions,
        identity: Identity,
        sequences: Sequences,
    ) -> Result<Self, ClientError> {
        Self::with(client, topic, options, Some(identity), Some(sequences)).await
    }

    async fn with(
        client: &Client,
        topic: &Topic,
        options: ProducerOptions,
        identity: Option<Identity>,
        sequences: Option<Sequences>,
    ) -> Result<Self, ClientError> {
        let partitions = topic.partitions.len();
        let keyless = client.writable(topic).await;
        let first = options.first_partition % keyless.len() as u64;
        let first = usize::try_from(first).expect("one of the partitions");
        Ok(Self {
            target: Target {
                client: client.clone(),
                topic: topic.name.clone(),
                acks: options.acks,
                keeps_timestamps: false,
                client_id: crate::CLIENT_ID,
                identity,
                sequences: sequences.map(Arc::new),
                refusals: Arc::default(),
            },
            partitions,
            options,
            queues: BTreeMap::new(),
            keyless,
            sticky: (first, 0),
            sticky_bytes: STICKY_BYTES,
        })
    }

    /// Makes it an error if the broker replaces the timestamps of a batch (`LogAppendTime`). That batch is written
    /// nevertheless.
    pub fn keep_timestamps(&mut self) {
        assert!(self.queues.is_empty(), "no record was added yet");
        self.target.keeps_timestamps = true;
    }

    /// Gives each record without a key to the next partition, which makes the batches smaller.
    pub fn spread_evenly(&mut self) {
        self.sticky_bytes = 0;
    }

    /// Sets the client id of the requests that are acknowledged.
    pub fn set_client_id(&mut self, client_id: &'static str) {
        assert!(self.queues.is_empty(), "no record was added yet");
        self.target.client_id = client_id;
    }

    /// The number of partitions that it writes to.
    pub fn partitions(&self) -> usize {
        self.partitions
    }

    /// Also writes to the partitions that were added to `topic`. Keys then select other partitions, as they do in a new producer.
    pub async fn include_partitions(&mut self, topic: &Topic) {
        if topic.partitions.len() > self.partitions {
            self.keyless = self.target.client.writable(topic).await;
            self.partitions = topic.partitions.len();
            self.sticky.0 %= self.keyless.len();
        }
    }

    /// Sets the codec for the following records. A batch is compressed if any of its records has a codec.
    pub fn set_codec(&mut self, codec: Compression) {
        self.options.codec = codec;
    }

    /// Adds a record to `partition`, or to the one that is selected by its key. Waits while the queue of that
    /// partition is full. `tag` must increase from record to record, and identifies this one in the summary. After an
    /// error no more records can be added; [`Self::finish`] returns the reason.
    pub async fn push(
        &mut self,
        record: &NewRecord<'_>,
        partition: Option<usize>,
        tag: u64,
        now: Instant,
    ) -> Result<(), Stopped> {
        let size = partition_queue::record_bytes(record);
        let at = match (partition, record.key) {
            (Some(partition), _) => partition,
            (None, Some(key)) => partitioner::by_key(key, self.partitions),
            (None, None) => self.next_without_key(size),
        };
        assert!(at < self.partitions, "the caller knows the partitions");
        if size > RECORD_BYTES_MAX {
            let error = ClientError::RecordTooLarge { bytes: size };
            self.target.refusals.add(tag, error);
            return Ok(());
        }
        let target = &self.target;
        let queue = self.queues.entry(at);
        let queue = queue.or_insert_with(|| PartitionQueue::open(target, at));
        if queue.is_full_for(record, self.options.batch_bytes) && !queue.send().await {
            return Err(Stopped);
        }
        if let Err(error) = queue.push(record, self.options.codec, tag, now) {
            self.target.refusals.add(tag, error);
        }
        Ok(())
    }

    fn next_without_key(&mut self, size: usize) -> usize {
        let (at, bytes) = self.sticky;
        self.sticky = if bytes + size > self.sticky_bytes {
            ((at + 1) % self.keyless.len(), 0)
        } else {
            (at, bytes + size)
        };
        self.keyless[at]
    }

    /// Reports a record as rejected that the caller could not add.
    pub fn refuse(&self, tag: u64, error: ClientError) {
        self.target.refusals.add(tag, error);
    }

    /// Whether any record was rejected.
    pub fn has_refused(&self) -> bool {
        !self.target.refusals.is_empty()
    }

    /// The time at which the oldest open batch is due; `None`: there is none.
    pub fn due(&self) -> Option<Instant> {
        let opened = self
            .queues
            .values()
            .filter_map(PartitionQueue::opened)
            .min();
        opened.map(|opened| opened + self.options.linger)
    }

    /// Sends every batch whose first record has waited for the linger time.
    pub async fn send_due(&mut self, now: Instant) -> Result<(), Stopped> {
        let linger = self.options.linger;
        for queue in self.queues.values_mut() {
            let is_due = queue.opened().is_some_and(|opened| now >= opened + linger);
            if is_due && !queue.send().await {
                return Err(Stopped);
            }
        }
        Ok(())
    }

    /// Sends all open batches, and waits until they are acknowledged.
    pub async fn finish(self) -> Summary {
        let mut closing = JoinSet::new();
        for queue in self.queues.into_values() {
            closing.spawn(queue.close());
        }
        let mut summary = Summary::default();
        for QueueReport { written, failure } in closing.join_all().await {
            summary.partitions.push(written);
            summary.failures.extend(failure);
        }
        summary.partitions.sort_by_key(|written| written.partition);
        summary.failures.sort_by_key(|unwritten| unwritten.tag);
        (summary.refused_count, summary.refused) = self.target.refusals.all();
        summary
    }
}

/// Writing to a partition failed permanently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stopped;

/// Requests a producer id. `None`: the broker does not support it, and cannot detect duplicates.
pub async fn identity(client: &Client) -> Result<Option<Identity>, ClientError> {
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: 60_000,
        ..InitProducerIdRequest::default()
    };
    let mut attempts = Attempts::within(client.options().delivery_timeout);
    loop {
        let response = match client.ask(&request).await {
            Ok(response) => response,
            Err(ClientError::Unsupported { .. }) => return Ok(None),
            Err(error) => return Err(error),
        };
        if response.error_code.is_none() {
            return Ok(Some(Identity {
                id: response.producer_id,
                epoch: response.producer_epoch,
            }));
        }
        let error = ClientError::refused("cannot get a producer id", response.error_code, None);
        attempts
            .after(error.needing(Right::Produce { topic: "TOPIC" }, client.options()))
            .await?;
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
