//! The batch queue of one partition.
//!
//! One batch is in flight at a time, and a retry sends the same bytes, so that records keep their order; the sequence
//! numbers let the broker detect duplicates. If a batch is rejected because of its records, it is split until each
//! invalid record is in a batch of its own. Those are reported, and all others are written.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use bytes::Bytes;
use laminarmq_kafka::ErrorCode;
use laminarmq_kafka::batch::{
    BatchBuilder, BatchHeader, BatchLimits, Compression, HEAD_BYTES, NewRecord, ProducerStamp,
    Record, records,
};
use laminarmq_kafka::messages::produce::{PartitionProduceData, TopicProduceData};
use laminarmq_kafka::messages::{ApiVersionsRequest, ProduceRequest};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::copied;
use super::refused::Refusals;
use super::{Acks, Duplicates, Identity, Sequences, Unwritten, Written};
use crate::Right;
use crate::{Client, ClientError};
use laminarmq_admin::Attempts;

/// Batches that are queued after the one in flight.
const QUEUE_BATCHES: usize = 1;

/// The destination of the batches of a producer, and its options.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) client: Client,
    pub(super) topic: String,
    pub(super) acks: Acks,
    /// Whether it is an error if the broker replaces timestamps.
    pub(super) keeps_timestamps: bool,
    pub(super) client_id: &'static str,
    pub(super) identity: Option<Identity>,
    /// Set if each partition must get a prefix of its records; has the first sequence numbers.
    pub(super) sequences: Option<Arc<Sequences>>,
    pub(super) refusals: Arc<Refusals>,
}

/// The result of a partition's task, after its queue was closed or it failed.
#[derive(Debug)]
pub(super) struct QueueReport {
    pub(super) written: Written,
    /// The first record that was not acknowledged; no later one was either.
    pub(super) failure: Option<Unwritten>,
}

/// The records of a batch, with the tags of the caller.
#[derive(Debug)]
struct Batch {
    builder: BatchBuilder,
    tags: Vec<u64>,
}

/// A sent batch whose buffers can be reused.
type Spare = Arc<Mutex<Option<Batch>>>;

/// The open batch of a partition, and the task that sends completed ones.
#[derive(Debug)]
pub(super) struct PartitionQueue {
    batch: Batch,
    spare: Spare,
    /// Time at which the first record was added to the open batch.
    opened: Option<Instant>,
    queue: mpsc::Sender<Batch>,
    task: JoinHandle<QueueReport>,
}

impl Batch {
    fn new() -> Self {
        Self {
            builder: BatchBuilder::new(Compression::None),
            tags: Vec::new(),
        }
    }
}

impl PartitionQueue {
    pub(super) fn open(target: &Target, partition: usize) -> Self {
        let partition = i32::try_from(partition).expect("partitions are counted in 32 bits");
        let (queue, batches) = mpsc::channel(QUEUE_BATCHES);
        let spare = Spare::default();
        let sender = Sender {
            target: target.clone(),
            next_sequence: target.first_sequence(partition),
            written: Written {
                partition,
                records: 0,
                offsets: None,
                duplicates: Duplicates::default(),
            },
        };
        Self {
            batch: Batch::new(),
            opened: None,
            queue,
            task: tokio::spawn(sender.run(batches, Arc::clone(&spare))),
            spare,
        }
    }

    pub(super) fn opened(&self) -> Option<Instant> {
        self.opened
    }

    /// Whether the open batch must be sent before `record` can be added.
    pub(super) fn is_full_for(&self, record: &NewRecord<'_>, batch_bytes: usize) -> bool {
        let builder = &self.batch.builder;
        !builder.is_empty() && builder.estimated_size_with(record) > batch_bytes
    }

    pub(super) fn push(
        &mut self,
        record: &NewRecord<'_>,
        codec: Compression,
        tag: u64,
        now: Instant,
    ) -> Result<(), ClientError> {
        if codec != Compression::None || self.batch.builder.is_empty() {
            self.batch.builder.set_codec(codec);
        }
        self.batch
            .builder
            .push(record)
            .map_err(|_| ClientError::RecordTooLarge {
                bytes: record_bytes(record),
            })?;
        self.batch.tags.push(tag);
        self.opened.get_or_insert(now);
        Ok(())
    }

    /// Passes the open batch, if there is one, to the task, and waits while the queue is full. Returns false if the
    /// task has failed; [`Self::close`] returns the reason. Cancel safe: the batch is unchanged.
    pub(super) async fn send(&mut self) -> bool {
        if self.batch.builder.is_empty() {
            return true;
        }
        let Ok(place) = self.queue.reserve().await else {
            return false;
        };
        let spare = lock(&self.spare).take();
        let next = spare.unwrap_or_else(Batch::new);
        place.send(std::mem::replace(&mut self.batch, next));
        self.opened = None;
        true
    }

    /// Sends the open batch, and waits until all batches are acknowledged or the task has failed.
    pub(super) async fn close(mut self) -> QueueReport {
        self.send().await;
        drop(self.queue);
        let report = self.task.await;
        report.expect("the task of a partition neither panics nor is aborted")
    }
}

fn lock(spare: &Spare) -> std::sync::MutexGuard<'_, Option<Batch>> {
    // The value is replaced in one step, so a poisoned lock is safe to use.
    spare.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Minimum size of a record, to reject one that is too large early.
pub(super) fn record_bytes(record: &NewRecord<'_>) -> usize {
    HEAD_BYTES + record.key.map_or(0, <[u8]>::len) + record.value.map_or(0, <[u8]>::len)
}

/// Sequence numbers count records, and wrap to 0 after `i32::MAX`.
pub(super) fn sequence_after(sequence: i32, count: usize) -> i32 {
    let next = (i64::from(sequence) + count as i64) % (i64::from(i32::MAX) + 1);
    i32::try_from(next).expect("a remainder below 2^31")
}

/// Sends the batches of one partition in order.
#[derive(Debug)]
struct Sender {
    target: Target,
    /// Counts accepted records only: a rejected record uses no sequence number.
    next_sequence: i32,
    written: Written,
}

impl Sender {
    async fn run(mut self, mut batches: mpsc::Receiver<Batch>, spare: Spare) -> QueueReport {
        let mut failure = None;
        while let Some(mut batch) = batches.recv().await {
            if let Err(unwritten) = self.write(&mut batch).await {
                failure = Some(unwritten);
                break;
            }
            batch.tags.clear();
            *lock(&spare) = Some(batch);
        }
        let partition = self.written.partition;
        if self.target.acks == Acks::None
            && self.written.records > 0
            && failure.is_none()
            && let Err(error) = self.target.wait_for_silent(partition).await
        {
            failure = Some(Unwritten { tag: None, error });
        }
        QueueReport {
            written: self.written,
            failure,
        }
    }

    async fn write(&mut self, batch: &mut Batch) -> Result<(), Unwritten> {
        let tags = &batch.tags;
        let bytes = self.seal(&mut batch.builder);
        let Err(error) = self.send(&bytes, tags).await? else {
            return Ok(());
        };
        if let [only] = tags[..] {
            return self.refuse(only, error);
        }
        self.write_divided(&bytes, tags).await
    }

    /// Splits a batch that was rejected, and writes all records that the broker accepts.
    async fn write_divided(&mut self, batch: &Bytes, tags: &[u64]) -> Result<(), Unwritten> {
        let records: Vec<Record> = records(batch, &LIMITS)
            .and_then(Iterator::collect)
            .expect("our own batch can be read");
        let codec = BatchHeader::parse(batch).and_then(|header| header.attributes.codec());
        let codec = codec.expect("our own batch has a codec");
        let half = records.len() / 2;
        // A stack: the last part is sent first.
        let mut parts = vec![half..records.len(), 0..half];
        while let Some(part) = parts.pop() {
            let mut builder = BatchBuilder::new(codec);
            for record in &records[part.clone()] {
                push_again(&mut builder, record);
            }
            let bytes = self.seal(&mut builder);
            let tags = &tags[part.clone()];
            match (self.send(&bytes, tags).await?, tags) {
                (Ok(()), _) => {}
                (Err(error), [only]) => self.refuse(*only, error)?,
                (Err(_), _) => {
                    let half = part.start + part.len() / 2;
                    parts.extend([half..part.end, part.start..half]);
                }
            }
        }
        Ok(())
    }

    /// Continues without a rejected record, unless later records depend on it.
    fn refuse(&self, tag: u64, error: ClientError) -> Result<(), Unwritten> {
        if self.target.sequences.is_some() {
            let tag = Some(tag);
            return Err(Unwritten { tag, error });
        }
        self.target.refusals.add(tag, error);
        Ok(())
    }

    /// Builds a batch of the records in `builder`, with the next sequence number.
    fn seal(&self, builder: &mut BatchBuilder) -> Bytes {
        let stamp = self
            .target
            .identity
            .map(|Identity { id, epoch }| ProducerStamp {
                id,
                epoch,
                base_sequence: self.next_sequence,
            });
        builder.set_producer(stamp).build()
    }

    /// Sends a batch. The inner error means that the broker rejected it because of its records.
    async fn send(
        &mut self,
        bytes: &Bytes,
        tags: &[u64],
    ) -> Result<Result<(), ClientError>, Unwritten> {
        let acknowledged = match self.target.send(self.written.partition, bytes).await {
            Ok(acknowledged) => acknowledged,
            Err(error) if error.blames_records() => return Ok(Err(error)),
            Err(error) => {
                let tag = tags.first().copied();
                return Err(Unwritten { tag, error });
            }
        };
        self.next_sequence = sequence_after(self.next_sequence, tags.len());
        self.written.records += tags.len() as u64;
        self.written.duplicates = self.written.duplicates.plus(acknowledged.duplicates);
        if let Some(base) = acknowledged.base_offset {
            let last = base + tags.len() as i64 - 1;
            let first = self.written.offsets.map_or(base, |(first, _)| first);
            self.written.offsets = Some((first, last));
        }
        Ok(Ok(()))
    }
}

/// For batches that were built by this client.
const LIMITS: BatchLimits = BatchLimits {
    batch_bytes_max: 1 << 30,
    decompressed_bytes_max: 1 << 30,
};

fn push_again(builder: &mut BatchBuilder, record: &Record) {
    let names = copied::header_names(record);
    let headers = copied::headers(record, &names);
    let record = copied::record(record, &headers);
    builder.push(&record).expect("it was in a batch before");
}

/// What the broker has said about a batch, which may be nothing.
#[derive(Default)]
struct Acknowledged {
    base_offset: Option<i64>,
    duplicates: Duplicates,
}

impl Target {
    fn first_sequence(&self, partition: i32) -> i32 {
        let sequences = self.sequences.as_ref();
        let first = sequences.and_then(|sequences| sequences.get(&partition));
        first.copied().unwrap_or(0)
    }

    /// Sends a batch until it is acknowledged.
    async fn send(&self, partition: i32, batch: &Bytes) -> Result<Acknowledged, ClientError> {
        let request = ProduceRequest {
            acks: self.acks.number(),
            timeout_ms: i32::try_from(self.client.options().request_timeout.as_millis())
                .unwrap_or(i32::MAX),
            topic_data: vec![TopicProduceData {
                name: self.topic.clone(),
                partition_data: vec![PartitionProduceData {
                    index: partition,
                    records: Some(batch.clone()),
                }],
                ..TopicProduceData::default()
            }],
            ..ProduceRequest::default()
        };
        let header = BatchHeader::parse(batch).expect("our own batch can be read");
        let mut attempts = Attempts::within(self.client.options().delivery_timeout);
        loop {
            match self
                .attempt(partition, &request, header.max_timestamp)
                .await
            {
                Ok(acknowledged) => return Ok(acknowledged),
                Err(error) => {
                    self.client.forget(&self.topic);
                    attempts.after(error).await?;
                }
            }
        }
    }

    async fn attempt(
        &self,
        partition: i32,
        request: &ProduceRequest,
        max_timestamp: i64,
    ) -> Result<Acknowledged, ClientError> {
        if self.acks == Acks::None {
            let leader = self.client.leader(&self.topic, partition).await?;
            leader.send_unanswered(request).await?;
            return Ok(Acknowledged::default());
        }
        let leader = self.client.leader_node(&self.topic, partition).await?;
        let response = self
            .client
            .call_leader(self.client_id, leader, &self.topic, partition, request)
            .await?;
        let answer = response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partition_responses)
            .find(|answer| answer.index == partition);
        let what = || format!("cannot write to partition {partition} of `{}`", self.topic);
        let Some(answer) = answer else {
            let message = Some(String::from(
                "the response of the broker does not contain it",
            ));
            let code = ErrorCode::UNKNOWN_SERVER_ERROR;
            return Err(ClientError::refused(what(), code, message));
        };
        // For a duplicate, Kafka returns the largest timestamp of the batch, even with `CreateTime`.
        let is_replaced = ![-1, max_timestamp].contains(&answer.log_append_time_ms);
        match answer.error_code {
            ErrorCode::NONE if self.keeps_timestamps && is_replaced => {
                let message = format!(
                    "the broker replaced the timestamps from offset {} on, since the topic has \
                     message.timestamp.type=LogAppendTime",
                    answer.base_offset
                );
                let code = ErrorCode::INVALID_CONFIG;
                Err(ClientError::refused(what(), code, Some(message)))
            }
            ErrorCode::NONE => {
                let duplicates = answer.duplicate_jobs.iter().map(Duplicates::of);
                Ok(Acknowledged {
                    base_offset: Some(answer.base_offset).filter(|offset| *offset >= 0),
                    duplicates: duplicates.fold(Duplicates::default(), Duplicates::plus),
                })
            }
            // An earlier attempt was written, and only its response was lost.
            ErrorCode::DUPLICATE_SEQUENCE_NUMBER => Ok(Acknowledged::default()),
            code => {
                let error = ClientError::refused(what(), code, answer.error_message);
                Err(error.needing(Right::Produce { topic: &self.topic }, self.client.options()))
            }
        }
    }

    /// Waits until the broker has read all requests without a response (`acks=0`). A connection processes requests in
    /// order, so the response to a later request confirms this.
    async fn wait_for_silent(&self, partition: i32) -> Result<(), ClientError> {
        let leader = self.client.leader(&self.topic, partition).await?;
        leader.call(&ApiVersionsRequest::default()).await?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_wrap_after_the_last_positive_number() {
        assert_eq!(sequence_after(0, 5), 5);
        assert_eq!(sequence_after(i32::MAX - 1, 1), i32::MAX);
        assert_eq!(sequence_after(i32::MAX, 1), 0);
        assert_eq!(sequence_after(i32::MAX - 1, 5), 3);
    }
}
