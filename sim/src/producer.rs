//! One producer. An idempotent producer behaves like real clients: it resends batches without a response,
//! with the same bytes and in order, to the current leader, until they are acknowledged.
//!
//! - It sends a new batch only if fewer than [`IN_FLIGHT_MAX`] batches separate it from the first
//!   unacknowledged one, which is included: this is the number of batches that a broker remembers.
//! - It sends a batch only if the previous ones were acknowledged, or accepted by the same leader.
//! - When a request in flight has failed, it sends no new batch until the others have ended.
//! - When it aborts its batches, it continues with the next epoch from sequence 0, and never resends them.

use std::collections::VecDeque;

use bytes::Bytes;
use laminarmq_kafka::batch::{
    BatchBuilder, BatchLimits, CheckedBatch, Compression, NewRecord, ProducerStamp, validate,
};

use crate::compaction::{is_tombstone, key_of};
use crate::history::Stamp;

/// Maximum number of batches of an idempotent producer in flight.
pub(crate) const IN_FLIGHT_MAX: u64 = 5;

/// The connection of a client: a node, the node's lifetime, the term in which it leads.
pub(crate) type Leadership = (u64, u64, u32);

pub(crate) struct Producer {
    /// The leader that it knows.
    pub(crate) leader: u64,
    pub(crate) in_flight: u64,
    pub(crate) sequences: Option<Sequences>,
}

/// The state of an idempotent producer.
pub(crate) struct Sequences {
    id: i64,
    epoch: i16,
    /// Sequence number of the next record.
    next: i32,
    /// Number of batches in this epoch.
    made: u64,
    /// Unacknowledged batches, oldest first.
    line: VecDeque<Batch>,
    /// The last acknowledged batches of this epoch, if none was aborted.
    pub(crate) done: VecDeque<Batch>,
    /// A request in flight has failed: the others must end first.
    pub(crate) failed: bool,
    /// The highest term of a leader that acknowledged a batch.
    pub(crate) newest_term: u32,
}

/// A batch that can be built again with the same bytes.
#[derive(Clone, Copy)]
pub(crate) struct Batch {
    pub(crate) request: u64,
    pub(crate) codec: Compression,
    number: u64,
    /// The first leader that accepted it; without one it is not in the partition.
    pub(crate) taken_by: Option<Leadership>,
    pub(crate) times_sent: u64,
}

impl Producer {
    pub(crate) fn plain(leader: u64) -> Self {
        Self {
            leader,
            in_flight: 0,
            sequences: None,
        }
    }

    pub(crate) fn idempotent(leader: u64, id: i64, first_sequence: i32) -> Self {
        let sequences = Sequences {
            id,
            epoch: 0,
            next: first_sequence,
            made: 0,
            line: VecDeque::new(),
            done: VecDeque::new(),
            failed: false,
            newest_term: 0,
        };
        Self {
            sequences: Some(sequences),
            ..Self::plain(leader)
        }
    }

    /// Whether it has a batch to send; `new` allows new batches.
    pub(crate) fn wants_to_send(&self, new: bool) -> bool {
        match &self.sequences {
            None => new,
            Some(it) if self.in_flight == 0 => new || !it.line.is_empty(),
            Some(it) => new && !it.failed && it.has_room(),
        }
    }
}

impl Sequences {
    pub(crate) fn has_room(&self) -> bool {
        let oldest = self.line.front().map_or(self.made, |batch| batch.number);
        self.made - oldest < IN_FLIGHT_MAX
    }

    /// Adds a new batch to the queue.
    pub(crate) fn enqueue(&mut self, request: u64, records: usize, codec: Compression) -> Stamp {
        let stamp = Stamp {
            id: self.id,
            epoch: self.epoch,
            sequence: self.next,
        };
        self.line.push_back(Batch {
            request,
            codec,
            number: self.made,
            taken_by: None,
            times_sent: 0,
        });
        self.made += 1;
        let records = i32::try_from(records).expect("a few");
        self.next = self.next.wrapping_add(records) & i32::MAX;
        stamp
    }

    /// The unacknowledged requests, oldest first.
    pub(crate) fn line(&self) -> impl Iterator<Item = (u64, Compression)> {
        self.line.iter().map(|batch| (batch.request, batch.codec))
    }

    /// Records that a request is sent. Returns its state before.
    pub(crate) fn send(&mut self, request: u64, to: Leadership, taken: bool) -> Option<Batch> {
        let mut in_line = self.line.iter_mut();
        let batch = in_line.find(|batch| batch.request == request)?;
        let before = *batch;
        batch.times_sent += 1;
        batch.taken_by = before.taken_by.or(taken.then_some(to));
        Some(before)
    }

    pub(crate) fn acknowledged(&mut self, request: u64, term: u32) {
        self.newest_term = term.max(self.newest_term);
        let at = self.line.iter().position(|batch| batch.request == request);
        if let Some(batch) = at.and_then(|at| self.line.remove(at)) {
            self.done.push_back(batch);
        }
        while self.done.len() as u64 > IN_FLIGHT_MAX {
            self.done.pop_front();
        }
    }

    /// Aborts all batches; they are never sent again.
    pub(crate) fn give_up(&mut self) -> VecDeque<Batch> {
        self.epoch += 1;
        self.next = 0;
        self.made = 0;
        self.done.clear();
        std::mem::take(&mut self.line)
    }
}

/// The cleanup policy of the topic. Only records for compacted topics have keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cleanup {
    Delete,
    Compact,
}

/// Builds a batch; the same arguments give the same bytes.
pub(crate) fn build(
    values: &[String],
    codec: Compression,
    stamp: Option<Stamp>,
    cleanup: Cleanup,
) -> CheckedBatch {
    let mut builder = BatchBuilder::new(codec);
    builder.set_producer(stamp.map(|stamp| ProducerStamp {
        id: stamp.id,
        epoch: stamp.epoch,
        base_sequence: stamp.sequence,
    }));
    for value in values {
        let mut record = NewRecord {
            timestamp: 1,
            value: Some(value.as_bytes()),
            ..NewRecord::default()
        };
        let key = key_of(value).to_le_bytes();
        let headers = [("value", record.value)];
        if cleanup == Cleanup::Compact {
            record.key = Some(&key);
            if is_tombstone(value) {
                (record.value, record.headers) = (None, &headers);
            }
        }
        builder.push(&record).expect("a small record");
    }
    let bytes: Bytes = builder.build();
    validate(bytes, &BatchLimits::default()).expect("a valid batch")
}
