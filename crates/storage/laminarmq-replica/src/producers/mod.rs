//! Producer state: the last batches of each idempotent producer of a partition, so that a batch that is sent twice is
//! stored only once.
//!
//! - The state depends only on the log: on the data entries in order, and on the checkpoints among them. All
//!   replicas thus have the same state, a restart rebuilds it, and truncating the log undoes the changes of the
//!   truncated entries.
//! - For each producer, the last [`BATCHES_KEPT`] batches are kept, which is the maximum that a client has in flight.
//!   At most [`PRODUCERS_MAX`] producers are kept; the one with the oldest newest batch is evicted first. The leader
//!   evicts more by leaving them out of a checkpoint. An evicted producer may continue with any sequence number, as in Kafka.
//! - Proposed batches that are not in the log yet are tracked separately. They count as the producer's newest batches
//!   until the current `Ready` is processed, and are then dropped.
//!
//! The rules are Kafka's (KIP-98): sequence numbers count records and wrap from `i32::MAX` to 0; a new epoch starts at
//! 0; an old epoch is rejected.

mod checkpoint;
mod derive;
mod undo;

pub(crate) use checkpoint::Checkpoint;
pub use checkpoint::PRODUCER_BYTES_MAX;

#[cfg(test)]
mod tests;

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, VecDeque};

use laminarmq_kafka::batch::ProducerStamp;

use self::undo::{Before, Of, Undo};

use crate::transactions::{OPEN_BYTES, OPEN_TRANSACTIONS_MAX};
use crate::{LogIndex, Offset, ProducerDescription};

/// Number of batches to keep per producer: the maximum that an idempotent client has in flight.
pub(crate) const BATCHES_KEPT: usize = 5;

/// Maximum number of producers in the state of a partition.
pub const PRODUCERS_MAX: usize = 10_000;

/// Maximum size in bytes of a checkpoint; logs must accept records of this size.
pub const PRODUCERS_BYTES_MAX: u64 = 10 << 20;

const _: () = assert!(
    (checkpoint::HEADER_BYTES
        + PRODUCERS_MAX * PRODUCER_BYTES_MAX
        + 12
        + crate::queues::CHECKPOINT_PART_BYTES_MAX
        + crate::tiering::CHECKPOINT_PART_BYTES_MAX
        + OPEN_TRANSACTIONS_MAX * OPEN_BYTES) as u64
        <= PRODUCERS_BYTES_MAX
);

/// A batch that is in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KnownBatch {
    pub(crate) index: LogIndex,
    pub(crate) base_offset: Offset,
    pub(crate) base_sequence: i32,
    /// Number of records minus one.
    pub(crate) last_delta: u32,
    /// Its max timestamp in milliseconds.
    pub(crate) timestamp: i64,
}

impl KnownBatch {
    fn next_sequence(&self) -> i32 {
        next_sequence(self.base_sequence, self.last_delta)
    }
}

/// The sequence number after the last record of a batch.
fn next_sequence(base: i32, last_delta: u32) -> i32 {
    // Both are below 2^31, so the sum does not overflow. Clearing the sign bit wraps it to 0.
    (base
        .cast_unsigned()
        .wrapping_add(last_delta)
        .wrapping_add(1)
        & 0x7fff_ffff)
        .cast_signed()
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Producer {
    epoch: i16,
    /// Oldest first, 1 to [`BATCHES_KEPT`].
    batches: VecDeque<KnownBatch>,
}

impl Producer {
    fn newest(&self) -> &KnownBatch {
        self.batches.back().expect("never empty")
    }
}

/// The result of checking a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The batch is the next one in the sequence.
    Next,
    /// The batch is a duplicate: the log already has it.
    Duplicate(KnownBatch),
    /// The batch may be a duplicate of one that was proposed since the last `Ready`: check again after the
    /// next one.
    Unsettled,
}

/// Why a batch is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SequenceError {
    /// Out-of-order sequence number.
    Gap { expected: i32, given: i32 },
    /// A later epoch of the producer is known.
    OldEpoch { current: i16, given: i16 },
}

/// The known producers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Table {
    known: HashMap<i64, Producer>,
    /// The producers by the index of their newest batch, which is unique.
    by_age: BTreeMap<LogIndex, i64>,
    /// The number of batches of all producers.
    batches: usize,
}

/// The producers that a checkpoint leaves out, least recently used first.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Eviction {
    /// Producers with a batch after this entry stay.
    pub(crate) idle_up_to: LogIndex,
    /// At least this many producers stay.
    pub(crate) keep: usize,
}

impl Eviction {
    pub(crate) fn count(self, table: &Table) -> usize {
        let idle = table.count_up_to(self.idle_up_to);
        idle.min(table.len().saturating_sub(self.keep))
    }
}

/// The producer state of a partition; see the module documentation.
#[derive(Debug, Default)]
pub(crate) struct Producers {
    table: Table,
    undo: Undo,
    /// What the checkpoint that was proposed since the last `Ready` evicts.
    pub(crate) eviction: Option<Eviction>,
    /// Epoch and next sequence number of the producers with proposals since the last `Ready`.
    proposed: HashMap<i64, (i16, i32)>,
}

impl Producers {
    /// Checks the sequence number of a batch with `last_delta + 1` records before it is proposed.
    pub(crate) fn check(
        &self,
        stamp: ProducerStamp,
        last_delta: u32,
    ) -> Result<Verdict, SequenceError> {
        if let Some(&(epoch, next)) = self.proposed.get(&stamp.id) {
            let follows = match stamp.epoch {
                same if same == epoch => stamp.base_sequence == next,
                later => later > epoch && stamp.base_sequence == 0,
            };
            return Ok(if follows {
                Verdict::Next
            } else {
                Verdict::Unsettled
            });
        }
        let Some(producer) = self.table.known.get(&stamp.id) else {
            return Ok(Verdict::Next);
        };
        let given = stamp.base_sequence;
        if stamp.epoch < producer.epoch {
            let current = producer.epoch;
            let given = stamp.epoch;
            return Err(SequenceError::OldEpoch { current, given });
        }
        let expected = if stamp.epoch > producer.epoch {
            0
        } else {
            let same = |batch: &&KnownBatch| {
                (batch.base_sequence, batch.last_delta) == (given, last_delta)
            };
            if let Some(batch) = producer.batches.iter().find(same) {
                return Ok(Verdict::Duplicate(*batch));
            }
            producer.newest().next_sequence()
        };
        if given == expected {
            Ok(Verdict::Next)
        } else {
            Err(SequenceError::Gap { expected, given })
        }
    }

    /// `last` is the last entry of the log. Of the producers, only the one that wrote last is checked.
    pub(crate) fn assert_invariants(&self, last: LogIndex) {
        let Table { known, by_age, .. } = &self.table;
        assert!(known.len() == by_age.len() && known.len() <= PRODUCERS_MAX);
        if let Some((index, id)) = by_age.last_key_value() {
            let producer = &known[id];
            assert!(
                producer.newest().index == *index && *index <= last,
                "the batches of producer {id} are in the log"
            );
            let is_ordered = producer
                .batches
                .iter()
                .is_sorted_by(|a, b| a.index < b.index && a.base_offset < b.base_offset);
            assert!(is_ordered, "the batches of producer {id} are in order");
        }
    }

    /// Whether there is any state for a producer.
    pub(crate) fn knows(&self, id: i64) -> bool {
        self.table.known.contains_key(&id) || self.proposed.contains_key(&id)
    }

    /// The newest batch of a producer in the log.
    pub(crate) fn newest_of(&self, id: i64) -> Option<LogIndex> {
        let producer = self.table.known.get(&id)?;
        Some(producer.newest().index)
    }

    /// The entry and the first offset of that batch.
    pub(crate) fn newest_place_of(&self, id: i64) -> Option<(LogIndex, Offset)> {
        let newest = self.table.known.get(&id)?.newest();
        Some((newest.index, newest.base_offset))
    }

    /// Those with a batch in the log, by the age of their newest one.
    pub(crate) fn ids(&self) -> impl Iterator<Item = i64> {
        self.table.by_age.values().copied()
    }

    /// The producers as of the end of the log.
    pub(crate) fn table(&self) -> &Table {
        &self.table
    }

    /// Records that a batch was proposed after [`Producers::check`] accepted it.
    pub(crate) fn propose(&mut self, stamp: ProducerStamp, last_delta: u32) {
        let next = next_sequence(stamp.base_sequence, last_delta);
        self.proposed.insert(stamp.id, (stamp.epoch, next));
    }

    /// Records a batch that was appended to the log.
    pub(crate) fn append(&mut self, id: i64, epoch: i16, batch: KnownBatch) {
        let index = batch.index;
        let of = self.table.append(id, epoch, batch);
        let forgotten = self.table.forget_oldest().map(Box::new);
        self.undo.push(index, Before::Batch { id, of, forgotten });
    }
}

impl Producer {
    fn new(epoch: i16, batch: KnownBatch) -> Self {
        let mut batches = VecDeque::with_capacity(BATCHES_KEPT);
        batches.push_back(batch);
        Self { epoch, batches }
    }

    /// Adds the next batch; returns the information to undo this.
    fn append(&mut self, epoch: i16, batch: KnownBatch) -> Of {
        if self.epoch != epoch {
            let before = std::mem::replace(self, Self::new(epoch, batch));
            return Of::Epoch(Box::new(before));
        }
        let is_full = self.batches.len() == BATCHES_KEPT;
        let oldest = if is_full {
            self.batches.pop_front()
        } else {
            None
        };
        self.batches.push_back(batch);
        oldest.map_or(Of::Fewer, Of::Full)
    }
}

impl Table {
    /// Number of producers.
    pub(crate) fn len(&self) -> usize {
        self.by_age.len()
    }

    /// Number of producers without a batch after this entry.
    pub(crate) fn count_up_to(&self, index: LogIndex) -> usize {
        self.by_age.range(..=index).count()
    }

    /// The producers with their last batches, ordered by id.
    pub(crate) fn describe(&self) -> Vec<ProducerDescription> {
        let describe = |(id, producer): (&i64, &Producer)| {
            let newest = producer.newest();
            let last = newest.base_sequence.cast_unsigned() + newest.last_delta;
            ProducerDescription {
                id: *id,
                epoch: producer.epoch,
                // Sequence numbers wrap to 0.
                last_sequence: (last & 0x7fff_ffff).cast_signed(),
                last_timestamp: newest.timestamp,
            }
        };
        let mut described: Vec<_> = self.known.iter().map(describe).collect();
        described.sort_unstable_by_key(|producer| producer.id);
        described
    }

    /// Adds the next batch of a producer; returns the information to undo this.
    fn append(&mut self, id: i64, epoch: i16, batch: KnownBatch) -> Of {
        let index = batch.index;
        let of = match self.known.entry(id) {
            Entry::Vacant(nobody) => {
                nobody.insert(Producer::new(epoch, batch));
                self.batches += 1;
                Of::Nobody
            }
            Entry::Occupied(mut producer) => {
                let producer = producer.get_mut();
                self.by_age.remove(&producer.newest().index);
                self.batches -= producer.batches.len();
                let of = producer.append(epoch, batch);
                self.batches += producer.batches.len();
                of
            }
        };
        self.by_age.insert(index, id);
        of
    }

    fn insert(&mut self, id: i64, producer: Producer) {
        self.by_age.insert(producer.newest().index, id);
        self.batches += producer.batches.len();
        self.known.insert(id, producer);
    }

    fn remove(&mut self, id: i64) -> Option<Producer> {
        let producer = self.known.remove(&id)?;
        self.by_age.remove(&producer.newest().index);
        self.batches -= producer.batches.len();
        Some(producer)
    }

    /// Evicts the producer with the oldest newest batch if there are too many.
    fn forget_oldest(&mut self) -> Option<(i64, Producer)> {
        if self.known.len() <= PRODUCERS_MAX {
            return None;
        }
        let (_, id) = self.by_age.pop_first().expect("as many as producers");
        Some((id, self.remove(id).expect("it was there by age")))
    }
}
