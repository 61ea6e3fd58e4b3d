//! Sorts the records of an append into one batch for each partition.

use super::draft::{Draft, Headers, blame};
use crate::api::call::{Call, check_partition};
use crate::api::problem::Problem;
use bytes::Bytes;
use laminarmq_admin::expiry::{self, Expiry};
use laminarmq_broker_node::limits::api::{APPEND_BYTES_MAX, APPEND_RECORDS_MAX};
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord, ProducerStamp};
use laminarmq_kafka::partitioner::Partitioner;
use laminarmq_metadata::TopicImage;
use laminarmq_metadata::topics::TimestampType;
use laminarmq_query::is_in_seconds;
use laminarmq_types::queues::partitioning::partitioner_in;
use siphasher::sip::SipHasher24;
use std::collections::BTreeMap;

/// A producer id of Kafka's protocol stands for this many sequences, as a power of 2.
const EPOCH_BITS: u32 = 14;
/// The ids of Kafka's producers count up from 0, and never have this bit.
const HTTP_PRODUCER: i64 = 1 << 62;

/// One request of a named producer. Partitions see it as the first batch of an epoch, which may follow any earlier one, so the
/// client need not count for each partition. All nodes and versions must derive the same stamp.
#[derive(Clone, Copy)]
pub(super) struct Sequence(ProducerStamp);

impl Sequence {
    pub(super) fn of(
        call: &Call,
        producer: Option<String>,
        sequence: Option<u64>,
    ) -> Result<Option<Self>, Problem> {
        match (producer, sequence) {
            (Some(producer), Some(sequence)) => Ok(Some(Self::new(
                &call.caller.principal.to_string(),
                &producer,
                sequence,
            ))),
            (None, None) => Ok(None),
            _ => Err(Problem::invalid(
                "producer and sequence belong together; send both or neither",
            )),
        }
    }

    fn new(principal: &str, producer: &str, sequence: u64) -> Self {
        let identity = [
            principal.as_bytes(),
            &[0],
            producer.as_bytes(),
            &(sequence >> EPOCH_BITS).to_le_bytes(),
        ]
        .concat();
        let id = (SipHasher24::new().hash(&identity) >> 2).cast_signed() | HTTP_PRODUCER;
        Self(ProducerStamp {
            id,
            epoch: i16::try_from(sequence % (1 << EPOCH_BITS)).expect("14 bits"),
            base_sequence: 0,
        })
    }

    /// The same for a repetition, and the next for the next request.
    fn turn(self) -> usize {
        usize::from(self.0.epoch.unsigned_abs()) + usize::from(self.0.id.to_le_bytes()[0])
    }
}

pub(super) struct Sorted {
    /// The partition of each record, and its number in that batch.
    pub(super) places: Vec<(i32, i64)>,
    pub(super) batches: BTreeMap<i32, Bytes>,
}

pub(super) struct Batches<'a> {
    topic: &'a TopicImage,
    sequence: Option<Sequence>,
    /// Selects the partition of the next record without a key.
    turn: usize,
    /// The partitions that take those records in turn. Empty: one partition takes all of them.
    rotation: Vec<usize>,
    partitioner: Partitioner,
    builders: BTreeMap<i32, BatchBuilder>,
    /// The partition of each record, and its number in that batch.
    places: Vec<(i32, i64)>,
    bytes: usize,
    now_ms: i64,
}

impl<'a> Batches<'a> {
    pub(super) fn new(call: &Call, topic: &'a TopicImage, sequence: Option<Sequence>) -> Self {
        let turn = sequence.map_or_else(|| turn_with_leader(call, topic), Sequence::turn);
        Self {
            topic,
            sequence,
            turn,
            rotation: Vec::new(),
            partitioner: partitioner_in(&topic.topic.settings).unwrap_or_default(),
            builders: BTreeMap::new(),
            places: Vec::new(),
            bytes: 0,
            now_ms: call.node().time.now().stamp_ms,
        }
    }

    /// Spreads the records without a key over the partitions, each of which has only its part of a queue's limit on held jobs.
    /// A repeatable request keeps its one partition, because a node of any version must derive the same batches from it.
    pub(super) fn spread(&mut self, call: &Call) {
        let all = 0..self.topic.topic.partitions.len();
        if self.sequence.is_none() {
            self.rotation = all
                .filter(|index| has_leader(call, self.topic, *index))
                .collect();
        }
    }

    fn partition_for(&mut self, key: Option<&[u8]>) -> i32 {
        let count = self.topic.topic.partitions.len();
        let index = match (key, self.turn.checked_rem(self.rotation.len())) {
            (Some(key), _) => self.partitioner.partition(key, count),
            (None, None) => self.turn % count,
            (None, Some(place)) => {
                self.turn = place + 1;
                self.rotation[place]
            }
        };
        i32::try_from(index).expect("a partition")
    }

    /// Each record gets `shared` before its own headers.
    pub(super) fn push_all(
        &mut self,
        drafts: &[Draft<'_>],
        shared: &Headers,
    ) -> Result<(), Problem> {
        let mut headers = Vec::new();
        for draft in drafts {
            let pairs = shared
                .iter()
                .chain(&draft.headers)
                .map(|(name, value)| (name.as_str(), value.as_deref()));
            headers.clear();
            headers.extend(pairs);
            let record = NewRecord {
                timestamp: draft.timestamp,
                key: draft.key.as_deref(),
                value: draft.value.as_deref(),
                headers: &headers,
            };
            self.push(draft.partition, &record)
                .map_err(|problem| blame(draft.number, problem))?;
        }
        Ok(())
    }

    fn check_timestamp(&self, timestamp: i64) -> Result<(), Problem> {
        let settings = &self.topic.settings;
        let is_kept = settings.timestamp_type != TimestampType::LogAppend;
        let retention_ms = (settings.retention.age_ms)
            .filter(|_| is_kept && settings.cleanup.deletes())
            .map(|age_ms| age_ms.saturating_add(settings.queue.delay_max_ms));
        let expiry = Expiry {
            retention_ms: retention_ms.and_then(|ms| i64::try_from(ms).ok()),
            is_suspended: settings.is_expiry_suspended,
            is_queue: settings.queue.is_declared,
        };
        let flaw = if timestamp < 0 {
            "is negative"
        } else if is_in_seconds(timestamp)
            && retention_ms.is_some_and(|ms| ms < self.now_ms.abs_diff(timestamp))
        {
            "looks like seconds, and retention would delete the record at once"
        } else if expiry.is_expired(timestamp, self.now_ms) {
            return Err(Problem::invalid(expiry::rejection(&self.topic.topic.name)));
        } else {
            return Ok(());
        };
        Err(Problem::invalid(format!(
            "the timestamp {timestamp} {flaw}; use milliseconds since 1970"
        )))
    }

    fn push(&mut self, partition: Option<i32>, record: &NewRecord<'_>) -> Result<(), Problem> {
        let partition = partition.unwrap_or_else(|| self.partition_for(record.key));
        check_partition(self.topic, partition)?;
        self.check_timestamp(record.timestamp)?;
        let builder = self
            .builders
            .entry(partition)
            .or_insert_with(|| BatchBuilder::new(Compression::None));
        let size = builder.estimated_size_with(record);
        let size_max = self.topic.settings.max_message_bytes;
        if size > size_max as usize {
            return Err(Problem::too_large(format!(
                "the records for partition {partition} need more than the {size_max} bytes of max.message.bytes; send less, or raise that config"
            )));
        }
        // A key in the URL is repeated in each record.
        self.bytes += size - builder.estimated_size();
        if self.places.len() == APPEND_RECORDS_MAX || self.bytes > APPEND_BYTES_MAX {
            return Err(Problem::too_large(format!(
                "an append has at most {APPEND_RECORDS_MAX} records and {APPEND_BYTES_MAX} bytes; send less"
            )));
        }
        self.places.push((
            partition,
            i64::try_from(builder.record_count()).expect("limited above"),
        ));
        builder
            .push(record)
            .map_err(|error| Problem::invalid(error.to_string()))
    }

    pub(super) fn finish(self) -> Sorted {
        let stamp = self.sequence.map(|sequence| sequence.0);
        let batches = self
            .builders
            .into_iter()
            .map(|(partition, mut builder)| (partition, builder.set_producer(stamp).build()));
        Sorted {
            places: self.places,
            batches: batches.collect(),
        }
    }
}

fn has_leader(call: &Call, topic: &TopicImage, index: usize) -> bool {
    i32::try_from(index).is_ok_and(|partition| call.leader(topic, partition).is_some())
}

/// The next of the partitions that have a leader. A repeatable request cannot choose in this way.
fn turn_with_leader(call: &Call, topic: &TopicImage) -> usize {
    let count = topic.topic.partitions.len();
    let turn = call.shared.next_turn(topic.topic.id);
    if has_leader(call, topic, turn % count) {
        return turn;
    }
    let led = Vec::from_iter((0..count).filter(|index| has_leader(call, topic, *index)));
    (turn / count)
        .checked_rem(led.len())
        .map_or(turn, |index| led[index])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stamp_of_a_request_never_changes() {
        let stamp = |user, sequence| {
            let Sequence(it) = Sequence::new(user, "billing", sequence);
            (it.id, it.epoch)
        };
        assert_eq!(stamp("User:a", 16_383), (7_094_545_574_209_691_310, 16_383));
        assert_eq!(stamp("User:a", 0).0, stamp("User:a", 16_383).0);
        assert_ne!(stamp("User:a", 0), stamp("User:a", 16_384));
        assert_ne!(stamp("User:a", 0), stamp("User:b", 0));
    }
}
