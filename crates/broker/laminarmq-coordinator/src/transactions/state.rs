//! The committed state of one partition of `__transaction_state`. It depends on the applied commands only.

use super::command::{Change, Command};
use super::foreign::ForeignCommit;
use super::record::Record;
use super::request::Answer;
use laminarmq_metadata::host::{CheckpointMode, Loading, StateMachine};
use laminarmq_types::limits::{
    ASSERTED_ENTRIES_MAX, GROUP_CHUNK_BYTES, TRANSACTIONAL_ID_BYTES_MAX,
};
use laminarmq_types::transactions::{Participant, Producer, TransactionRef};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// Approximate memory for a partition of a transaction, in bytes.
pub(super) const PARTICIPANT_BYTES: u64 = 64;

const RECORD_BYTES: u64 = 320;
/// The maximum of [`id_bytes`].
pub(super) const ID_BYTES_MAX: u64 = RECORD_BYTES + TRANSACTIONAL_ID_BYTES_MAX as u64;

/// Approximate memory for a transactional id without partitions, in bytes.
pub(super) fn id_bytes(id: &str) -> u64 {
    RECORD_BYTES + id.len() as u64
}

#[derive(Debug, Default)]
pub(crate) struct State {
    ids: BTreeMap<Arc<str>, Stored>,
    /// The transactional id of each [writer](Record::writer), and of each former one.
    writers: BTreeMap<i64, Arc<str>>,
    bytes: u64,
    foreign: BTreeMap<Arc<str>, ForeignCommit>,
    /// Their memory, which [`Self::bytes`] leaves out, so that they take none from our own ids.
    foreign_bytes: u64,
    /// The number of partitions in all transactions.
    participants: u64,
    loading: Loading<State>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) record: Record,
    /// Empty unless the record [is active](Record::is_active).
    pub(super) participants: BTreeSet<Participant>,
    /// Checkpoints do not have it. Without it, a marker of that writer that a partition has lost counts as an abort.
    pub(super) former: Option<FormerWriter>,
}

/// The producer id that wrote the transactions of an id before the current one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FormerWriter {
    pub(super) id: i64,
    pub(super) last_number: u64,
}

impl Stored {
    /// Whether the transaction with this number is known to be of this producer id.
    pub(super) fn has_written(&self, it: TransactionRef) -> bool {
        let is_of = |id, last_number| it.producer_id == id && it.number <= last_number;
        is_of(self.record.writer.id, self.record.number)
            || self
                .former
                .is_some_and(|former| is_of(former.id, former.last_number))
    }

    /// Whether this cluster has given the producer id to this transactional id, as far as that is remembered.
    pub(super) fn knows(&self, producer_id: i64) -> bool {
        let Record {
            producer,
            previous,
            writer,
            ..
        } = self.record;
        let mut producers = [Some(producer), previous, Some(writer)]
            .into_iter()
            .flatten();
        producers.any(|it| it.id == producer_id)
            || self.former.is_some_and(|it| it.id == producer_id)
    }

    fn bytes(&self, id: &str) -> u64 {
        id_bytes(id) + PARTICIPANT_BYTES * self.participants.len() as u64
    }
}

impl State {
    pub(super) fn get(&self, id: &str) -> Option<&Stored> {
        self.ids.get(id)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = (&Arc<str>, &Stored)> {
        self.ids.iter()
    }

    pub(super) fn of_writer(&self, producer_id: i64) -> Option<(&Arc<str>, &Stored)> {
        self.ids.get_key_value(self.writers.get(&producer_id)?)
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn foreign(&self) -> &BTreeMap<Arc<str>, ForeignCommit> {
        &self.foreign
    }

    pub(super) fn foreign_bytes(&self) -> u64 {
        self.foreign_bytes
    }

    /// Whether a commit of this producer repeats one in another cluster. A producer id of our own takes precedence.
    pub(super) fn has_foreign_commit(&self, id: &str, producer: Producer) -> bool {
        self.foreign.get(id).is_some_and(|it| it.is_of(producer))
            && !self.get(id).is_some_and(|it| it.knows(producer.id))
    }

    /// The part of [`Self::bytes`] that the partitions of transactions use.
    pub(super) fn participant_bytes(&self) -> u64 {
        self.participants * PARTICIPANT_BYTES
    }

    pub(super) fn assert_invariants(&self) {
        for (
            id,
            Stored {
                record,
                participants,
                ..
            },
        ) in self.ids.iter().take(ASSERTED_ENTRIES_MAX)
        {
            assert_eq!(
                self.writers.get(&record.writer.id),
                Some(id),
                "a producer id has two owners"
            );
            assert!(
                record.is_active() || participants.is_empty(),
                "{id} has partitions without a transaction"
            );
            assert!(
                !record.is_ongoing() || record.writer == record.producer,
                "a fenced producer of {id} has an open transaction"
            );
        }
        if self.ids.len() <= ASSERTED_ENTRIES_MAX {
            assert_eq!(
                self.bytes,
                self.ids.iter().map(|(id, it)| it.bytes(id)).sum::<u64>()
            );
        }
    }

    /// Applies a command. `mine`: it belongs to a checkpoint that is written from this state, so it changes nothing.
    pub(super) fn apply(&mut self, command: Command, mine: bool) {
        match command {
            Command::Change(change) => {
                if let Some(state) = self.loading.state() {
                    state.change(change.clone());
                }
                self.change(change);
            }
            Command::CheckpointBegin { .. } if mine => self.loading = Loading::default(),
            Command::CheckpointBegin { id } => self.loading = Loading::begin(id),
            Command::CheckpointChunk {
                id,
                number,
                changes,
            } => {
                if let Some(state) = self.loading.chunk(id, number) {
                    changes.into_iter().for_each(|change| state.change(change));
                }
            }
            Command::CheckpointEnd { id, chunks } => {
                if let Some(state) = self.loading.end(id, chunks) {
                    *self = state;
                }
            }
        }
    }

    fn change(&mut self, change: Change) {
        match change {
            Change::Put { id, record, added } => self.put(id.into(), record, added),
            Change::Remove { id } => drop(self.remove(&id)),
            Change::Barrier => {}
            Change::PutForeign { id, commit } => {
                self.remove_foreign(&id);
                self.foreign_bytes += id_bytes(&id);
                self.foreign.insert(id.into(), commit);
            }
            Change::RemoveForeign { id } => self.remove_foreign(&id),
            Change::Recovered => {
                // The restored partitions may lack their records.
                self.foreign.clear();
                self.foreign_bytes = 0;
                for Stored { record, .. } in self.ids.values_mut() {
                    if record.is_ongoing() {
                        record.fence(None, record.updated_ms);
                    }
                    // The lost logs may have used later epochs and numbers, so the next producer gets a new id.
                    (record.producer.epoch, record.previous) = (i16::MAX, None);
                }
            }
        }
    }

    fn put(&mut self, id: Arc<str>, record: Record, added: Vec<Participant>) {
        // Otherwise it could confirm an aborted transaction of ours, once the record has forgotten the producer id.
        if (self.foreign.get(&id)).is_some_and(|it| it.producer.id == record.producer.id) {
            self.remove_foreign(&id);
        }
        let before = self.remove(&id);
        let former = before
            .as_ref()
            .and_then(|stored| match stored.record.writer.id {
                id if id == record.writer.id => stored.former,
                id => Some(FormerWriter {
                    id,
                    last_number: stored.record.number,
                }),
            });
        let before = before.filter(|it| it.record.number == record.number);
        let mut participants = before.map(|it| it.participants).unwrap_or_default();
        participants.extend(added);
        if !record.is_active() {
            participants.clear();
        }
        self.participants += participants.len() as u64;
        self.writers
            .extend(former.map(|it| (it.id, Arc::clone(&id))));
        let stored = Stored {
            record,
            participants,
            former,
        };
        self.bytes += stored.bytes(&id);
        self.writers.insert(record.writer.id, Arc::clone(&id));
        self.ids.insert(id, stored);
    }

    fn remove_foreign(&mut self, id: &str) {
        if self.foreign.remove(id).is_some() {
            self.foreign_bytes -= id_bytes(id);
        }
    }

    fn remove(&mut self, id: &str) -> Option<Stored> {
        let stored = self.ids.remove(id)?;
        self.bytes -= stored.bytes(id);
        self.writers.remove(&stored.record.writer.id);
        if let Some(former) = stored.former {
            self.writers.remove(&former.id);
        }
        self.participants -= stored.participants.len() as u64;
        Some(stored)
    }
}

impl StateMachine for State {
    type Change = Change;
    type Answer = Answer;
    /// The last id that is written.
    type Cursor = Option<Arc<str>>;

    const CHECKPOINT_MODE: CheckpointMode = CheckpointMode::Interleaved;

    fn encode(change: Change) -> (Vec<u8>, Option<String>) {
        let subject = match &change {
            Change::Put { id, .. } | Change::Remove { id } => Some(id.clone()),
            Change::Barrier
            | Change::Recovered
            | Change::PutForeign { .. }
            | Change::RemoveForeign { .. } => None,
        };
        (Command::Change(change).encode(), subject)
    }

    fn checkpoint_bytes(&self) -> u64 {
        (self.bytes + self.foreign_bytes) / 3
    }

    /// Every checkpoint of transactions may have other commands between its chunks.
    fn checkpoint_begin(id: u64) -> Vec<u8> {
        Command::CheckpointBegin { id }.encode()
    }

    fn cursor(&self) -> Self::Cursor {
        None
    }

    fn checkpoint_chunk(&self, cursor: &mut Self::Cursor, id: u64, number: u32) -> Option<Vec<u8>> {
        let after = (
            cursor.clone().map_or(Bound::Unbounded, Bound::Excluded),
            Bound::Unbounded,
        );
        let mut own = self.ids.range(after.clone()).peekable();
        let mut foreign = self.foreign.range(after).peekable();
        let mut changes = Vec::new();
        let mut bytes = 0;
        loop {
            let next = [own.peek().map(|it| it.0), foreign.peek().map(|it| it.0)];
            let Some(id) = next.into_iter().flatten().min() else {
                break;
            };
            if let Some((_, stored)) = own.next_if(|it| it.0 == id) {
                changes.push(Change::Put {
                    id: id.to_string(),
                    record: stored.record,
                    added: stored.participants.iter().copied().collect(),
                });
                bytes += stored.bytes(id);
            }
            if let Some((_, &commit)) = foreign.next_if(|it| it.0 == id) {
                changes.push(Change::PutForeign {
                    id: id.to_string(),
                    commit,
                });
                bytes += id_bytes(id);
            }
            *cursor = Some(Arc::clone(id));
            if bytes >= GROUP_CHUNK_BYTES {
                break;
            }
        }
        (!changes.is_empty()).then(|| {
            Command::CheckpointChunk {
                id,
                number,
                changes,
            }
            .encode()
        })
    }

    fn checkpoint_end(id: u64, chunks: u32) -> Vec<u8> {
        Command::CheckpointEnd { id, chunks }.encode()
    }
}
