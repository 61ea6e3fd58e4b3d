//! Compares the data of a broker after a power loss with the guarantees that it gave before.
//!
//! - A topic exists from its CreateTopics response until a client requests its deletion, and does not exist
//!   after the DeleteTopics response.
//! - A partition has the batches that its producers sent, run after run: of each run the first batches
//!   without a gap, no other data, no duplicates, and consecutive offsets from 0.
//! - Each acknowledged batch is at its offset, and no record is missing below an end offset that a client
//!   received.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use bytes::Bytes;
use laminarmq_kafka::batch::Batch;

use super::content::{self, Stream};
use super::expected_state::{ExpectedState, Moment, Topic};

/// A violated guarantee.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    /// The kind of violation.
    pub kind: Kind,
    /// A description of the finding.
    pub what: String,
}

/// The kinds of violations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// The broker does not start, or does not accept requests.
    Unusable,
    /// A topic that must exist is missing.
    LostTopic,
    /// A topic exists that must not.
    RevivedTopic,
    /// Acknowledged or previously readable records are missing.
    LostRecords,
    /// A partition has records that were never sent, in the wrong place, or corrupt.
    WrongRecords,
}

impl Broken {
    pub(crate) fn new(kind: Kind, what: impl Into<String>) -> Self {
        Self {
            kind,
            what: what.into(),
        }
    }
}

/// The data of a broker: by topic and partition, the batches from offset 0 on.
pub(crate) type Found = BTreeMap<String, BTreeMap<i32, Vec<Batch>>>;

/// The batches that were sent, built once.
#[derive(Debug, Default)]
pub(crate) struct Sent {
    batches: HashMap<Stream, Vec<Bytes>>,
}

impl Sent {
    /// Builds all batches that the clients sent.
    pub(crate) fn of(expected: &ExpectedState) -> Self {
        let mut batches = HashMap::new();
        for (name, incarnations) in &expected.topics {
            for (&incarnation, topic) in incarnations {
                for (&(partition, run), &count) in &topic.sent {
                    let stream = Stream {
                        run,
                        topic: name.clone(),
                        incarnation,
                        partition,
                    };
                    let made = (0..count).map(|number| content::batch(&stream, number));
                    let made = made.collect();
                    batches.insert(stream, made);
                }
            }
        }
        Self { batches }
    }
}

/// Counts the compared items.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Compared {
    pub(crate) acknowledged_records: u64,
    /// End offsets that a client received.
    pub(crate) end_offsets: u64,
    pub(crate) records: u64,
    pub(crate) topics: u64,
}

/// Compares all data of the broker with the guarantees given up to `moment`.
pub(crate) fn judge(
    expected: &ExpectedState,
    sent: &Sent,
    moment: Moment,
    found: &Found,
) -> Result<Compared, Broken> {
    let mut compared = Compared::default();
    let names: BTreeSet<_> = expected.topics.keys().chain(found.keys()).collect();
    for name in names {
        let passed = |at: Option<Moment>| at.is_some_and(|at| at <= moment);
        let incarnations = expected.topics.get(name).into_iter().flatten();
        let mut possible = incarnations
            .filter(|(_, topic)| topic.requested <= moment && !passed(topic.deleted))
            .map(|(&incarnation, topic)| Candidate {
                name,
                incarnation,
                topic,
                is_promised: passed(topic.created) && !passed(topic.delete_requested),
                moment,
            });
        match found.get(name) {
            Some(partitions) => {
                compared.topics += 1;
                // The content shows which incarnation it is.
                let mut broken = Broken::new(
                    Kind::RevivedTopic,
                    format!("topic {name} exists, but was deleted or never created"),
                );
                let fits = |candidate: Candidate<'_>| match candidate.judge(sent, partitions) {
                    Ok(found) => Some(found),
                    Err(other) => {
                        broken = other;
                        None
                    }
                };
                let Some(fitting) = possible.find_map(fits) else {
                    return Err(broken);
                };
                compared.acknowledged_records += fitting.acknowledged_records;
                compared.end_offsets += fitting.end_offsets;
                compared.records += fitting.records;
            }
            None => {
                if let Some(missing) = possible.find(|candidate| candidate.is_promised) {
                    let incarnation = missing.incarnation;
                    return Err(Broken::new(
                        Kind::LostTopic,
                        format!("topic {name}, incarnation {incarnation}, is missing"),
                    ));
                }
            }
        }
    }
    Ok(compared)
}

/// An incarnation of a topic that may be the existing one.
struct Candidate<'a> {
    name: &'a str,
    incarnation: u32,
    topic: &'a Topic,
    /// Whether the topic must exist, with its records. Otherwise it may be deleted.
    is_promised: bool,
    moment: Moment,
}

impl Candidate<'_> {
    fn judge(&self, sent: &Sent, found: &BTreeMap<i32, Vec<Batch>>) -> Result<Compared, Broken> {
        let mut compared = Compared::default();
        let numbers = 0..self.topic.partitions;
        if !found.keys().copied().eq(numbers.clone()) {
            return Err(Broken::new(
                Kind::LostTopic,
                format!(
                    "topic {} has the partitions {:?}, not {numbers:?}",
                    self.name,
                    found.keys()
                ),
            ));
        }
        for (&partition, batches) in found {
            compared.records += self.match_sent(sent, partition, batches)?;
            if self.is_promised {
                compared.acknowledged_records += self.match_acks(sent, partition, batches)?;
                compared.end_offsets += self.match_end_offsets(partition, batches)?;
            }
        }
        Ok(compared)
    }

    fn broken(&self, kind: Kind, partition: i32, what: &str) -> Broken {
        let Self {
            name, incarnation, ..
        } = self;
        Broken::new(
            kind,
            format!("{name}/{partition}, incarnation {incarnation}: {what}"),
        )
    }

    fn stream(&self, partition: i32, run: usize) -> Stream {
        Stream {
            run,
            topic: self.name.to_owned(),
            incarnation: self.incarnation,
            partition,
        }
    }

    /// Checks that the partition has the first batches of each run, one run after the other. Returns the
    /// number of records.
    fn match_sent(&self, sent: &Sent, partition: i32, found: &[Batch]) -> Result<u64, Broken> {
        let mut next_offset = 0;
        for batch in found {
            let header = batch.header();
            if header.base_offset != next_offset {
                let what = format!("offset {} follows {next_offset}", header.base_offset);
                return Err(self.broken(Kind::WrongRecords, partition, &what));
            }
            next_offset = header.next_offset();
        }
        let mut rest = found;
        for run in 0..=self.moment.run {
            let sent = sent.batches.get(&self.stream(partition, run));
            let same = rest
                .iter()
                .zip(sent.into_iter().flatten())
                .take_while(|(batch, sent)| content::is_same(batch.bytes(), sent))
                .count();
            rest = &rest[same..];
        }
        match rest.first() {
            None => Ok(next_offset.unsigned_abs()),
            Some(batch) => {
                let what = format!(
                    "the batch at offset {} was not sent, or not after the preceding batches",
                    batch.header().base_offset
                );
                Err(self.broken(Kind::WrongRecords, partition, &what))
            }
        }
    }

    /// Checks the acknowledged batches. Returns the number of their records.
    fn match_acks(&self, sent: &Sent, partition: i32, found: &[Batch]) -> Result<u64, Broken> {
        let by_offset: HashMap<_, _> = found
            .iter()
            .map(|batch| (batch.header().base_offset, batch))
            .collect();
        let mut records = 0;
        let acks = self.topic.acks.get(&partition);
        for ack in acks.into_iter().flatten() {
            if ack.at > self.moment {
                continue;
            }
            let number = usize::try_from(ack.number).expect("a usize has 32 bits");
            let wanted = sent
                .batches
                .get(&ack.stream)
                .and_then(|stream| stream.get(number));
            let is_there = match (by_offset.get(&ack.base_offset), wanted) {
                (Some(found), Some(wanted)) => content::is_same(found.bytes(), wanted),
                _ => false,
            };
            if !is_there {
                let what = format!(
                    "batch {number} of run {}, acknowledged at offset {} in step {} of run {}, is missing; the end offset is {}",
                    ack.stream.run,
                    ack.base_offset,
                    ack.at.step,
                    ack.at.run,
                    found.last().map_or(0, |batch| batch.header().next_offset())
                );
                return Err(self.broken(Kind::LostRecords, partition, &what));
            }
            records += content::record_count(&ack.stream, ack.number);
        }
        Ok(records)
    }

    /// Checks the end offsets that clients received. Returns their number.
    fn match_end_offsets(&self, partition: i32, found: &[Batch]) -> Result<u64, Broken> {
        let end = found.last().map_or(0, |batch| batch.header().next_offset());
        let mut checked = 0;
        for seen in self.topic.seen.get(&partition).into_iter().flatten() {
            if seen.at > self.moment {
                continue;
            }
            if seen.end_offset > end {
                let what = format!(
                    "the end offset is {end}, but a client received {} in step {} of run {}",
                    seen.end_offset, seen.at.step, seen.at.run
                );
                return Err(self.broken(Kind::LostRecords, partition, &what));
            }
            checked += 1;
        }
        Ok(checked)
    }
}

#[cfg(test)]
#[path = "judge_tests.rs"]
mod tests;
