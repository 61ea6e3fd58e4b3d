//! Turns dead letters into jobs again. A letter is accepted only after its job is committed, so an interruption loses none.

use super::dead_letter::{is_carried, origin};
use super::jobs::Outcome;
use super::limits::REDRIVE_SKIP_DELAY;
use crate::time::millis;
use bytes::Bytes;
use laminarmq_kafka::batch::{BatchBuilder, Compression, NewRecord, PushError, Record};
use laminarmq_kafka::partitioner::Partitioner;
use std::collections::BTreeMap;

/// The queue to which letters return.
#[derive(Debug, Clone)]
pub struct Home {
    /// The names under which its jobs may have failed.
    pub names: Vec<String>,
    pub partitions: usize,
    /// Set if keys must be in the partitions that this selects. Otherwise a letter returns to the partition that it came from.
    pub partitioner: Option<Partitioner>,
    pub batch_bytes_max: usize,
}

impl Home {
    /// `None`: the letter has failed in another topic or group.
    pub fn partition_of(&self, letter: &Record) -> Option<usize> {
        let origins = [origin(letter, "topic"), origin(letter, "group")];
        self.names
            .iter()
            .find(|name| origins.iter().flatten().all(|origin| origin == name))?;
        let by_key = |partitioner: Partitioner| {
            Some(partitioner.partition(letter.key.as_ref()?, self.partitions))
        };
        let named = origin(letter, "partition")
            .and_then(|text| text.parse().ok())
            .filter(|partition| *partition < self.partitions);
        Some(
            self.partitioner
                .and_then(by_key)
                .or(named)
                .or_else(|| by_key(Partitioner::default()))
                .unwrap_or(0),
        )
    }
}

/// Some letters of one partition that return to their queue. The caller appends each [next batch](Self::next_batch) and reports the result.
/// It may [stop](Self::stop) at any time, and then acknowledges the [outcomes](Self::outcomes).
pub struct Round {
    batch_bytes_max: usize,
    /// Each with its partition. The last one is next.
    batches: Vec<(usize, Vec<Record>)>,
    /// By the offsets of the letters.
    pub outcomes: BTreeMap<i64, Outcome>,
    pub moved: u64,
    pub skipped: u64,
    /// Why the last skipped letter stays.
    pub skip_reason: Option<String>,
}

impl Round {
    /// Letters from `end_offset` on have arrived during the redrive, and stay.
    pub fn new(home: &Home, letters: impl IntoIterator<Item = Record>, end_offset: i64) -> Self {
        let mut round = Self {
            batch_bytes_max: home.batch_bytes_max,
            batches: Vec::new(),
            outcomes: BTreeMap::new(),
            moved: 0,
            skipped: 0,
            skip_reason: None,
        };
        let mut by_partition = BTreeMap::<usize, Vec<Record>>::new();
        for letter in letters {
            round.outcomes.insert(letter.offset, Outcome::Undelivered);
            match home.partition_of(&letter) {
                _ if letter.offset >= end_offset => {}
                Some(partition) => by_partition.entry(partition).or_default().push(letter),
                None => round.skip(
                    &letter,
                    "it has failed in another topic or group".to_owned(),
                ),
            }
        }
        round.batches.extend(by_partition);
        round
    }

    /// The queue has a job for this letter already, so the letter is accepted without being sent.
    pub fn count_as_moved(&mut self, offset: i64) {
        for (_, letters) in &mut self.batches {
            if let Some(position) = letters.iter().position(|letter| letter.offset == offset) {
                letters.remove(position);
                self.moved += 1;
                self.outcomes.insert(offset, Outcome::Accept);
            }
        }
        self.batches.retain(|(_, letters)| !letters.is_empty());
    }

    /// A partition of the queue, and the jobs to append to it.
    pub fn next_batch(&mut self, now_ms: i64) -> Option<(i32, Bytes)> {
        loop {
            let (partition, letters) = self.batches.last()?;
            match self.encode(letters, now_ms) {
                Ok(batch) => return Some((i32::try_from(*partition).expect("a partition"), batch)),
                Err(error) => self.rejected(error.to_string()),
            }
        }
    }

    /// The queue has committed the batch.
    pub fn stored(&mut self) {
        let (_, letters) = self.batches.pop().expect("a batch was sent");
        self.moved += letters.len() as u64;
        self.outcomes.extend(
            letters
                .iter()
                .map(|letter| (letter.offset, Outcome::Accept)),
        );
    }

    /// The batch is too large for the queue, or has an invalid record. Its first half is next, which keeps the order.
    pub fn rejected(&mut self, reason: String) {
        let (partition, mut letters) = self.batches.pop().expect("a batch was sent");
        if let [letter] = &letters[..] {
            return self.skip(letter, reason);
        }
        self.batches
            .push((partition, letters.split_off(letters.len() / 2)));
        self.batches.push((partition, letters));
    }

    /// Ends the round. The next one begins with the first unsent letter, so skipped letters after that are counted then.
    pub fn stop(&mut self) {
        let unsent = self
            .batches
            .drain(..)
            .map(|(_, letters)| letters[0].offset)
            .min();
        for (_, outcome) in self.outcomes.range_mut(unsent.unwrap_or(i64::MAX)..) {
            if matches!(outcome, Outcome::Postpone { .. }) {
                *outcome = Outcome::Undelivered;
                self.skipped -= 1;
            }
        }
    }

    /// The offset at which the next round begins. `None`: this one has had no letter.
    pub fn next_offset(&self) -> Option<i64> {
        let unsent = self
            .outcomes
            .iter()
            .find(|(_, outcome)| **outcome == Outcome::Undelivered);
        unsent
            .map(|(offset, _)| *offset)
            .or_else(|| Some(self.outcomes.last_key_value()?.0 + 1))
    }

    /// A letter that stayed ready would keep its partition from reading the later ones.
    fn skip(&mut self, letter: &Record, reason: String) {
        self.outcomes.insert(
            letter.offset,
            Outcome::Postpone {
                delay_ms: Some(millis(REDRIVE_SKIP_DELAY)),
            },
        );
        self.skipped += 1;
        self.skip_reason = Some(reason);
    }

    fn encode(&self, letters: &[Record], now_ms: i64) -> Result<Bytes, PushError> {
        let mut batch = BatchBuilder::new(Compression::None);
        for letter in letters {
            let carried = letter.headers.iter().filter(|header| is_carried(header));
            let carried =
                Vec::from_iter(carried.map(|header| (header.key_text(), header.value.as_deref())));
            batch.push(&NewRecord {
                timestamp: now_ms,
                key: letter.key.as_deref(),
                value: letter.value.as_deref(),
                headers: &Vec::from_iter(carried.iter().map(|(key, value)| (key.as_ref(), *value))),
            })?;
        }
        // The job may have fit only because its producer had compressed it.
        if letters.len() == 1 && batch.estimated_size() > self.batch_bytes_max {
            batch.set_codec(Compression::Zstd);
        }
        Ok(batch.build())
    }
}
