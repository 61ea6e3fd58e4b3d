//! The positions of a transfer in its source, from which the same command continues.
//!
//! - Before the first record, the positions and the producer id are stored in the target cluster, as committed offsets
//!   of a group that belongs to the source. A file would be missing on another machine, and would need a writable
//!   directory.
//! - The log of the target determines how much was written since then: its batches have the producer id and sequence
//!   numbers. So nothing is saved while records are written, and a crash needs no special case.
//! - The next process continues with the same producer id. If a batch of its predecessor arrives late, the broker
//!   rejects one of the two.

use std::collections::BTreeMap;
use std::ops::Range;

use laminarmq_client::clock;
use laminarmq_client::{
    AnnotatedOffsets, Client, ClientError, Committer, Coordinator, Identity, Landmark, Sequences,
    Topic, Trace, identity, written_by,
};
use laminarmq_text::failure::Failure;
use serde::{Deserialize, Serialize};

use super::authors::Authors;

/// The start and end offsets of the partitions of a topic.
pub(super) type Bounds = BTreeMap<i32, (i64, i64)>;

/// The records that are read from a source. The number of written records determines where to continue only if the
/// source returns the same records again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reading {
    /// Those of a file. A position is a number of records, not an offset.
    File,
    Committed,
    Uncommitted,
    /// Those of a compacted topic, which may have fewer of them each time.
    Compacted,
}

/// The source of a transfer.
#[derive(Debug)]
pub(crate) struct Source {
    /// The group that stores the positions; its name describes the source.
    pub(crate) group: String,
    /// Differs for another source of the same name.
    pub(crate) id: u32,
    /// The first position of each partition.
    pub(crate) starts: BTreeMap<i32, i64>,
    pub(crate) reading: Reading,
}

/// The metadata of a stored position. Earlier versions wrote the fields up to `since`.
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
    /// The number of written records after the position, minus the number of all records of that producer.
    #[serde(default)]
    ahead: i64,
    reading: Option<Reading>,
    /// The start of the last run that reached the end of the source, or else of the first run, in milliseconds since
    /// the epoch.
    #[serde(default)]
    read_ms: i64,
    /// The offset, digest and leader epoch of the last record of the source before the position.
    #[serde(skip_serializing_if = "Option::is_none")]
    landmark: Option<(i64, u64, Option<i32>)>,
    #[serde(skip_serializing_if = "Option::is_none")]
    authors: Option<Authors>,
    /// The first position of the source at the start of the run.
    #[serde(default)]
    start: i64,
}

/// What has happened in the source since the last run.
#[derive(Debug, Default)]
pub(crate) struct Continuation {
    /// The offsets that the source lost before they were read.
    pub(crate) gaps: BTreeMap<i32, Range<i64>>,
    /// The partitions whose start has passed records that were transferred.
    pub(crate) overtaken: Vec<i32>,
}

/// The stored position of each partition, with its metadata.
type Stored = BTreeMap<i32, (i64, Saved)>;

/// The progress of one partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Part {
    /// The position in the source after the last record that was processed.
    pub(super) position: i64,
    /// The number of records from there on that are already in the target.
    pub(super) written: u64,
}

impl Part {
    /// Returns where to continue in a source that now begins at `start`, and the offsets that it lost before they were
    /// read. `before` is how the written records were read.
    fn resume(self, start: i64, before: Option<Reading>, now: Reading) -> (Self, Range<i64>) {
        let is_repeatable =
            now == Reading::File || (before == Some(now) && now != Reading::Compacted);
        if is_repeatable && self.position >= start {
            return (self, start..start);
        }
        // Each written record had an offset, so at least this one was reached. Earlier versions also counted the
        // records that they repeated.
        let reached = match (before, now) {
            (None, Reading::Compacted) => self.position,
            _ => self.position.saturating_add_unsigned(self.written),
        };
        let part = Self {
            position: reached.max(start),
            written: 0,
        };
        (part, reached..start)
    }
}

/// The stored positions of a transfer, and its progress since then.
#[derive(Debug)]
pub(super) struct Positions {
    client: Client,
    coordinator: Coordinator,
    topic: String,
    /// Without a producer.
    new: Saved,
    /// What earlier runs have stored.
    known: Stored,
    /// What this run has stored at its start.
    begun: Stored,
    pub(super) parts: BTreeMap<i32, Part>,
    starts: BTreeMap<i32, i64>,
    continuation: Continuation,
    pub(super) landmarks: BTreeMap<i32, Landmark>,
    /// The digest of the last of the records that [`Part::written`] counts.
    pub(super) last_written: BTreeMap<i32, u64>,
}

impl Positions {
    /// Reads what earlier runs from `source` to `topic` have stored.
    pub(super) async fn load(
        client: &Client,
        topic: &Topic,
        source: &Source,
    ) -> Result<Self, ClientError> {
        let new = Saved {
            topic: topic.id.to_string(),
            source: source.id,
            producer: -1,
            epoch: -1,
            since: 0,
            ahead: 0,
            reading: Some(source.reading),
            read_ms: clock::wall_ms(),
            landmark: None,
            authors: None,
            start: 0,
        };
        let coordinator = Coordinator::of(client, &source.group);
        let mut known = read_stored(&coordinator, topic).await?;
        known.retain(|_, (_, saved)| saved.source == new.source);
        let landmarks = known.iter().filter_map(|(partition, (_, saved))| {
            let (offset, digest, leader_epoch) = saved.landmark?;
            Some((
                *partition,
                Landmark {
                    offset,
                    digest,
                    leader_epoch,
                },
            ))
        });
        Ok(Self {
            client: client.clone(),
            begun: Stored::new(),
            coordinator,
            topic: topic.name.clone(),
            landmarks: landmarks.collect(),
            last_written: BTreeMap::new(),
            known,
            new,
            parts: BTreeMap::new(),
            starts: source.starts.clone(),
            continuation: Continuation::default(),
        })
    }

    /// The time since which the source may have changed unnoticed; `None`: this is the first run.
    pub(super) fn read_ms(&self) -> Option<i64> {
        self.known.values().map(|(_, saved)| saved.read_ms).min()
    }

    /// Determines where each partition continues, and stores that. Returns the producer for the following records, with
    /// its sequence numbers. `bounds` are those of the target.
    pub(super) async fn resume(
        &mut self,
        client: &Client,
        source: &Source,
        bounds: &Bounds,
        check: impl FnOnce(&Continuation) -> Result<(), Failure>,
    ) -> Result<(Identity, Sequences), Failure> {
        let earlier = unfinished_producer(client, &self.topic, &self.known).await?;
        let authors = update_authors(&self.known, bounds, earlier.as_ref());
        let mut counts = BTreeMap::new();
        let mut is_usable = true;
        for (&partition, &start) in &source.starts {
            let Some((position, saved)) = self.known.get(&partition) else {
                // A partition that was added since the last run had its first record at 0.
                let part = Part {
                    position: if self.known.is_empty() { start } else { 0 },
                    written: 0,
                };
                self.continue_with(partition, part.resume(start, None, source.reading));
                continue;
            };
            let (first, end) = bounds.get(&partition).copied().unwrap_or_default();
            let sequence = earlier
                .as_ref()
                .and_then(|(_, trace)| trace.sequences.get(&partition));
            let count = sequence.map_or(0, |sequence| records_before(*sequence, end - saved.since));
            // If retention has deleted all batches of the producer, its next sequence number is unknown.
            is_usable &= sequence.is_some() || first <= saved.since;
            counts.insert(partition, (saved.since, count));
            let part = Part {
                position: *position,
                written: count.saturating_add_signed(saved.ahead),
            };
            if start.min(position.saturating_add_unsigned(part.written)) > saved.start {
                self.continuation.overtaken.push(partition);
            }
            self.continue_with(partition, part.resume(start, saved.reading, source.reading));
        }
        check(&self.continuation)?;
        if let Some((_, trace)) = &earlier {
            self.last_written.clone_from(&trace.digests);
        }
        let (producer, sequences) = match earlier.filter(|_| is_usable) {
            Some((producer, trace)) => (producer, trace.sequences),
            None => {
                counts.clear();
                (new_producer(client).await?, Sequences::new())
            }
        };
        let saved = |partition, part: &Part| {
            let (start, end) = bounds.get(&partition).copied().unwrap_or_default();
            // Earlier versions have not looked for other producers.
            let assumed = Authors::none_before(if self.known.contains_key(&partition) {
                end
            } else {
                start
            })
            .extended(start..end, None);
            let (since, count) = counts.get(&partition).copied().unwrap_or((end, 0));
            Saved {
                producer: producer.id,
                epoch: producer.epoch,
                authors: Some(authors.get(&partition).copied().unwrap_or(assumed)),
                since,
                ahead: part.written.cast_signed() - count.cast_signed(),
                ..self.unfinished()
            }
        };
        self.begun = self.save(saved).await?;
        Ok((producer, sequences))
    }

    fn continue_with(&mut self, partition: i32, (part, gap): (Part, Range<i64>)) {
        self.parts.insert(partition, part);
        if !gap.is_empty() {
            self.continuation.gaps.insert(partition, gap);
        }
    }

    /// The metadata for a run that has not reached the end of the source.
    fn unfinished(&self) -> Saved {
        Saved {
            read_ms: self.read_ms().unwrap_or(self.new.read_ms),
            ..self.new.clone()
        }
    }

    /// Whether records that earlier runs have written were not read again yet.
    pub(super) fn is_behind(&self) -> bool {
        self.parts.values().any(|part| part.written > 0)
    }

    /// Stores the positions after all processed records were acknowledged. A complete import needs none.
    pub(super) async fn close(&self, is_complete: bool) -> Result<(), ClientError> {
        let finished = match (is_complete, self.new.reading) {
            (true, Some(Reading::File)) => return self.coordinator.delete().await,
            (true, _) => self.new.clone(),
            (false, _) => self.unfinished(),
        };
        let authors = find_authors(&self.client, &self.topic, &self.begun).await?;
        let saved = |partition, _: &Part| Saved {
            authors: authors.get(&partition).copied(),
            ..finished.clone()
        };
        self.save(saved).await.map(drop)
    }

    async fn save(&self, saved: impl Fn(i32, &Part) -> Saved) -> Result<Stored, ClientError> {
        let stored = Stored::from_iter(self.parts.iter().map(|(&partition, part)| {
            let landmark = self
                .landmarks
                .get(&partition)
                .map(|landmark| (landmark.offset, landmark.digest, landmark.leader_epoch));
            (
                partition,
                (
                    part.position,
                    Saved {
                        landmark,
                        start: self.starts.get(&partition).copied().unwrap_or(0),
                        ..saved(partition, part)
                    },
                ),
            )
        }));
        let positions = stored.iter().map(|(partition, (position, saved))| {
            let text = serde_json::to_string(saved).expect("numbers and text become JSON");
            (*partition, (*position, text))
        });
        let positions = AnnotatedOffsets::from([(self.topic.clone(), positions.collect())]);
        let by = Committer::Outsider;
        self.coordinator
            .commit_with_metadata(&by, &positions)
            .await?;
        Ok(stored)
    }
}

/// The group that stores the positions of all copies of `topic`.
pub(crate) fn copy_group(topic: &str) -> String {
    format!("laminarmq-copy-{topic}")
}

/// For each partition of the copy of a topic with the same name: the offset from which it may have records of other producers. There is
/// none if it has no such records, or if the position of the copy has expired, or is that of an earlier version.
pub(crate) async fn copied_ends(
    client: &Client,
    copy: &Topic,
) -> Result<BTreeMap<i32, i64>, ClientError> {
    let stored = read_stored(&Coordinator::of(client, &copy_group(&copy.name)), copy).await?;
    let authors = find_authors(client, &copy.name, &stored).await?;
    Ok(authors
        .into_iter()
        .filter_map(|(partition, authors)| Some((partition, authors.first_of_others()?)))
        .collect())
}

async fn read_stored(coordinator: &Coordinator, topic: &Topic) -> Result<Stored, ClientError> {
    let mut offsets = coordinator.committed_with_metadata(None).await?;
    let offsets = offsets.remove(&topic.name).into_iter().flatten();
    let stored = offsets.filter_map(|(partition, (position, text))| {
        let saved: Saved = serde_json::from_str(&text).ok()?;
        (saved.topic == topic.id.to_string()).then_some((partition, (position, saved)))
    });
    Ok(stored.collect())
}

async fn find_authors(
    client: &Client,
    topic: &str,
    stored: &Stored,
) -> Result<BTreeMap<i32, Authors>, ClientError> {
    if stored.is_empty() {
        return Ok(BTreeMap::new());
    }
    let bounds = client
        .bounds(topic, &Vec::from_iter(stored.keys().copied()))
        .await?;
    let producer = unfinished_producer(client, topic, stored).await?;
    Ok(update_authors(stored, &bounds, producer.as_ref()))
}

/// Extends the stored authors to the end of each partition.
fn update_authors(
    stored: &Stored,
    bounds: &Bounds,
    producer: Option<&(Identity, Trace)>,
) -> BTreeMap<i32, Authors> {
    let updated = stored.iter().filter_map(|(partition, (_, saved))| {
        let (start, end) = *bounds.get(partition)?;
        // The producer was alone up to its last record if its sequence numbers account for all offsets.
        let own_end = producer.and_then(|(_, trace)| {
            let own_end = *trace.ends.get(partition)?;
            let sequence = *trace.sequences.get(partition)?;
            let appended = own_end - saved.since;
            (records_before(sequence, appended).cast_signed() == appended).then_some(own_end)
        });
        Some((*partition, saved.authors?.extended(start..end, own_end)))
    });
    updated.collect()
}

/// The producer of a run that did not store its final positions, with what it has written.
async fn unfinished_producer(
    client: &Client,
    topic: &str,
    stored: &Stored,
) -> Result<Option<(Identity, Trace)>, ClientError> {
    let all = stored.values().map(|(_, saved)| saved);
    let newest = all
        .filter(|saved| saved.producer >= 0)
        .max_by_key(|saved| saved.producer);
    let Some(saved) = newest else {
        return Ok(None);
    };
    let producer = Identity {
        id: saved.producer,
        epoch: saved.epoch,
    };
    let since = stored.iter();
    let since = since.map(|(partition, (_, saved))| (*partition, saved.since));
    let trace = written_by(client, topic, producer, &since.collect()).await?;
    Ok(Some((producer, trace)))
}

async fn new_producer(client: &Client) -> Result<Identity, Failure> {
    identity(client).await?.ok_or_else(|| {
        let what = "the broker does not support idempotent producers";
        Failure::failed(what).hint("update it to Kafka 0.11 or later")
    })
}

/// The number of records that a producer has written if `sequence` is its next sequence number. These numbers wrap after
/// 2^31 records, so about as many records as were `appended` to the partition are assumed.
fn records_before(sequence: i32, appended: i64) -> u64 {
    let sequence = i64::from(sequence);
    let wraps = (appended - sequence + (1 << 30)).max(0) >> 31;
    (sequence + (wraps << 31)).unsigned_abs()
}

#[cfg(test)]
mod tests {
    use super::Reading::{Committed, Compacted, File, Uncommitted};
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

    #[test]
    fn records_are_counted_only_if_the_source_returns_them_again() {
        let part = |position, written| Part { position, written };
        for (start, before, now, resumed, gap) in [
            (0, Some(Committed), Committed, part(10, 5), None),
            (0, None, File, part(10, 5), None),
            (0, Some(Compacted), Compacted, part(15, 0), None),
            (0, Some(Compacted), Committed, part(15, 0), None),
            (0, Some(Uncommitted), Committed, part(15, 0), None),
            (0, None, Committed, part(15, 0), None),
            (0, None, Compacted, part(10, 0), None),
            (15, Some(Committed), Committed, part(15, 0), None),
            (18, Some(Committed), Committed, part(18, 0), Some(15..18)),
        ] {
            let (found, lost) = part(10, 5).resume(start, before, now);
            let lost = Some(lost).filter(|lost| !lost.is_empty());
            assert_eq!((found, lost), (resumed, gap), "{start} {before:?} {now:?}");
        }
    }

    #[test]
    fn positions_of_earlier_versions_are_read() {
        let text = r#"{"topic":"t","source":1,"producer":7,"epoch":0,"since":3}"#;
        let saved: Saved = serde_json::from_str(text).expect("valid");
        assert_eq!((saved.since, saved.ahead, saved.reading), (3, 0, None));
    }
}
