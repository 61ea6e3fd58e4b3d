//! Writes many records to a topic, so that the same command can continue after any interruption without losing or
//! repeating a record: `topic import` and `topic copy`.
//!
//! - Each partition gets the records of its source in order, and nothing after a record that was not written.
//! - Before the first record, the positions in the source and the producer id are stored in the target cluster, as
//!   committed offsets of a group that belongs to the source. A file would be missing on another machine, and would
//!   need a writable directory.
//! - The log of the target determines how much was written since then: its batches have the producer id and sequence
//!   numbers. So nothing is saved while records are written, and a crash needs no special case.
//! - The next process continues with the same producer id. If a batch of its predecessor arrives late, the broker
//!   rejects one of the two.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use laminarmq_kafka::batch::{Compression, NewRecord};
use serde::{Deserialize, Serialize};

use crate::failure::Failure;
use crate::output::human;
use laminarmq_client::clock;
use laminarmq_client::{
    Acks, AnnotatedOffsets, Client, ClientError, Committer, Coordinator, Identity, Producer,
    ProducerOptions, Sequences, Stopped, Summary, Topic, identity, written_by,
};

/// Batch size in bytes.
const BATCH_BYTES: usize = 1 << 20;

/// A source of records and their target.
#[derive(Debug)]
pub(super) struct Route<'a> {
    pub(super) client: &'a Client,
    pub(super) topic: &'a Topic,
    /// The group that stores the positions; its name describes the source.
    pub(super) group: String,
    /// Differs for another source of the same name.
    pub(super) source: u32,
    /// The first position in the source, for each partition of the target.
    pub(super) starts: BTreeMap<i32, i64>,
    /// Start a new transfer even if the target has records.
    pub(super) append: bool,
}

/// The metadata of a stored position.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Saved {
    /// The id of the target topic: another topic of the same name has none of the records.
    topic: String,
    source: u32,
    /// The producer that writes the records after the position; -1: none of them is written.
    producer: i64,
    epoch: i16,
    /// The end offset of the partition before that producer wrote to it.
    since: i64,
}

impl Saved {
    fn new(topic: &Topic, source: u32) -> Self {
        Self {
            topic: topic.id.to_string(),
            source,
            producer: -1,
            epoch: -1,
            since: 0,
        }
    }
}

/// The progress of one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Part {
    /// The position in the source after the last record that was processed.
    pub(super) position: i64,
    /// The number of records from there on that are already in the target.
    pub(super) written: u64,
}

/// A transfer in progress.
#[derive(Debug)]
pub(super) struct Transfer {
    /// `None`: the partition of a record depends on its key, so the transfer cannot be continued.
    coordinator: Option<Coordinator>,
    topic: String,
    /// Without a producer.
    saved: Saved,
    producer: Producer,
    pub(super) parts: BTreeMap<i32, Part>,
}

impl Transfer {
    /// Starts a transfer, or continues an earlier one.
    pub(super) async fn open(route: Route<'_>) -> Result<Self, Failure> {
        let Route { client, topic, .. } = route;
        let new = Saved::new(topic, route.source);
        let coordinator = Coordinator::of(client, &route.group);
        let bounds = client.bounds(&topic.name, &topic.numbers()).await?;
        let known = coordinator.committed_with_metadata(None).await?;
        let known = read(known.get(&topic.name), &new);
        if known.is_empty() && !route.append {
            refuse_records(&topic.name, &bounds)?;
        }
        let positions = route.starts.into_iter().map(|(partition, start)| {
            let known = known.get(&partition);
            let position = known.map_or(start, |(position, _)| *position);
            let written = 0;
            (partition, Part { position, written })
        });
        let mut parts: BTreeMap<i32, Part> = positions.collect();

        let writers = known.values().map(|(_, saved)| saved);
        let (producer, sequences) = match writers
            .filter(|saved| saved.producer >= 0)
            .max_by_key(|saved| saved.producer)
        {
            Some(saved) => {
                let producer = Identity {
                    id: saved.producer,
                    epoch: saved.epoch,
                };
                let since = known
                    .iter()
                    .map(|(partition, (_, saved))| (*partition, saved.since));
                let since: BTreeMap<i32, i64> = since.collect();
                let written = written_by(client, &topic.name, producer, &since).await?;
                for (partition, sequence) in &written {
                    if let (Some(part), Some((_, end))) =
                        (parts.get_mut(partition), bounds.get(partition))
                    {
                        part.written = records_before(*sequence, end - since[partition]);
                    }
                }
                (producer, written)
            }
            None => {
                let Some(producer) = identity(client).await? else {
                    let what = "the broker does not support idempotent producers";
                    return Err(Failure::failed(what).hint("update it to Kafka 0.11 or later"));
                };
                let saved = |partition| Saved {
                    producer: producer.id,
                    epoch: producer.epoch,
                    since: bounds.get(&partition).map_or(0, |(_, end)| *end),
                    ..new.clone()
                };
                save(&coordinator, &topic.name, &parts, saved).await?;
                (producer, Sequences::new())
            }
        };
        Ok(Self {
            coordinator: Some(coordinator),
            topic: topic.name.clone(),
            saved: new,
            producer: {
                let options = options(client, topic).await;
                Producer::resume(client, topic, options, producer, sequences).await?
            },
            parts,
        })
    }

    /// Starts a transfer that selects partitions by key. It continues after rejected records.
    pub(super) async fn by_key(
        client: &Client,
        topic: &Topic,
        append: bool,
    ) -> Result<Self, Failure> {
        let bounds = client.bounds(&topic.name, &topic.numbers()).await?;
        if !append {
            refuse_records(&topic.name, &bounds)?;
        }
        Ok(Self {
            coordinator: None,
            topic: topic.name.clone(),
            saved: Saved::new(topic, 0),
            producer: Producer::open(client, topic, options(client, topic).await).await?,
            parts: BTreeMap::new(),
        })
    }

    /// Writes all records after the stored positions, even if earlier runs have written some of them. For a source that may
    /// have fewer records than before, so that their number does not determine where to continue.
    pub(super) fn repeat(&mut self) {
        for part in self.parts.values_mut() {
            part.written = 0;
        }
    }

    /// Whether the same command can continue the transfer.
    pub(super) fn is_resumable(&self) -> bool {
        self.coordinator.is_some()
    }

    /// The number of records at the start of the source that earlier runs have written, if it is read from position 0
    /// again.
    pub(super) fn rewind(&mut self) -> u64 {
        for part in self.parts.values_mut() {
            part.written += u64::try_from(part.position).unwrap_or(0);
            part.position = 0;
        }
        self.parts.values().map(|part| part.written).sum()
    }

    /// Returns the offset from which the source topic is read, and where a partition begins if `start` is its first
    /// offset.
    pub(super) fn start_at(&mut self, partition: i32, start: i64) -> i64 {
        let Some(part) = self.parts.get_mut(&partition) else {
            return start;
        };
        if part.position < start {
            // The records since the position were deleted in the source. Without them, the others are found by their
            // offsets, which are contiguous unless there were transactions.
            let written = i64::try_from(part.written).unwrap_or(0);
            let position = start.max(part.position + written);
            *part = Part {
                position,
                written: 0,
            };
        }
        part.position
    }

    /// The position after the last processed record of `partition`.
    pub(super) fn position(&self, partition: i32) -> i64 {
        self.parts.get(&partition).map_or(0, |part| part.position)
    }

    /// Writes the next record of `partition`, unless it is already there. `next` is the position in the source after
    /// it. Cancel safe: the record is either processed or not.
    pub(super) async fn push(
        &mut self,
        partition: i32,
        next: i64,
        record: &NewRecord<'_>,
        tag: u64,
        now: Instant,
    ) -> Result<(), Stopped> {
        if self.coordinator.is_none() {
            return self.producer.push(record, None, tag, now).await;
        }
        let part = self.parts.entry(partition).or_default();
        if part.written > 0 {
            part.written -= 1;
        } else {
            let partition = usize::try_from(partition).ok();
            self.producer.push(record, partition, tag, now).await?;
            if self.producer.has_refused() {
                return Err(Stopped);
            }
        }
        part.position = next;
        Ok(())
    }

    /// Waits until all records are acknowledged, and stores the positions. `is_complete`: there is nothing to continue.
    pub(super) async fn finish(self, is_complete: bool) -> Summary {
        let summary = self.producer.finish().await;
        let is_clean = summary.failures.is_empty() && summary.refused_count == 0;
        // Otherwise the position of a partition is before records that are already written.
        let is_past = self.parts.values().all(|part| part.written == 0);
        if let Some(coordinator) = self.coordinator
            && is_clean
            && is_past
        {
            // If this fails, the earlier positions are still correct.
            let _ = if is_complete {
                coordinator.delete().await
            } else {
                save(&coordinator, &self.topic, &self.parts, |_| {
                    self.saved.clone()
                })
                .await
            };
        }
        summary
    }
}

async fn options(client: &Client, topic: &Topic) -> ProducerOptions {
    ProducerOptions {
        acks: Acks::All,
        codec: Compression::None,
        linger: Duration::from_millis(5),
        batch_bytes: BATCH_BYTES.min(client.batch_bytes_max(&topic.name).await),
        first_partition: clock::wall_ms().unsigned_abs(),
    }
}

/// The number of records that a producer has written if `sequence` is its next sequence number. These numbers wrap after
/// 2^31 records, so about as many records as were `appended` to the partition are assumed.
fn records_before(sequence: i32, appended: i64) -> u64 {
    let sequence = i64::from(sequence);
    let wraps = (appended - sequence + (1 << 30)).max(0) >> 31;
    (sequence + (wraps << 31)).unsigned_abs()
}

/// The stored positions that belong to the same source and target as `new`.
fn read(
    offsets: Option<&BTreeMap<i32, (i64, String)>>,
    new: &Saved,
) -> BTreeMap<i32, (i64, Saved)> {
    let offsets = offsets.into_iter().flatten();
    let saved = offsets.filter_map(|(partition, (position, text))| {
        let saved: Saved = serde_json::from_str(text).ok()?;
        let is_same = (&saved.topic, saved.source) == (&new.topic, new.source);
        is_same.then_some((*partition, (*position, saved)))
    });
    saved.collect()
}

async fn save(
    coordinator: &Coordinator,
    topic: &str,
    parts: &BTreeMap<i32, Part>,
    saved: impl Fn(i32) -> Saved,
) -> Result<(), ClientError> {
    let positions = parts.iter().map(|(&partition, part)| {
        let text = serde_json::to_string(&saved(partition)).expect("numbers and text become JSON");
        (partition, (part.position, text))
    });
    let positions = AnnotatedOffsets::from([(topic.to_owned(), positions.collect())]);
    coordinator
        .commit_with_metadata(&Committer::Outsider, &positions)
        .await
}

/// Rejects a topic that has records, since they are not from this source.
fn refuse_records(topic: &str, bounds: &BTreeMap<i32, (i64, i64)>) -> Result<(), Failure> {
    let there: i64 = bounds.values().map(|(start, end)| end - start).sum();
    if there == 0 {
        return Ok(());
    }
    let there = human::plural(there.unsigned_abs(), "record");
    let what = format_args!("topic `{topic}` has {there} already");
    Err(Failure::failed(what).hint("use a new topic, or add to this one with --append"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequence_numbers_count_records_although_they_wrap() {
        for records in [1_i64, 1000, (1 << 31) - 1, 1 << 31, (5 << 31) + 7] {
            let sequence = i32::try_from(records % (1 << 31)).expect("31 bits");
            // Another producer has written too, or the last batch arrived late.
            for others in [0, 100_000, -records.min(5)] {
                let found = records_before(sequence, records + others);
                assert_eq!(found, records.unsigned_abs());
            }
        }
    }
}
