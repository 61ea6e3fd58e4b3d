//! Splits the whole state into the chunks of a checkpoint.
//!
//! The chunks, applied in order to an empty state, result in the state. The state may change between two
//! chunks: the cursor visits every record and offset that does not change, and the changes have the others.

use super::command::Change;
use super::record::OffsetKey;
use super::state::{State, Stored};
use crate::transactions::pending_offsets::{PendingKey, pending_size};
use laminarmq_types::limits::GROUP_CHUNK_BYTES;
use std::ops::Bound;

/// Position of a checkpoint in the state.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// The name of the next group, or a name that sorts before it.
    group: String,
    /// The part of that group that is already written.
    written: Written,
    /// The last pending offset that is written. They come after the groups.
    pending: Option<PendingKey>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
enum Written {
    #[default]
    Nothing,
    /// The record and the generation, but no offsets.
    Record,
    /// The record, and the offsets up to this one.
    Offsets(OffsetKey),
}

impl Cursor {
    /// Returns the next chunk; `None` after the last one. A chunk has about [`GROUP_CHUNK_BYTES`], or a
    /// single record that is larger.
    pub(super) fn next_chunk(&mut self, state: &State) -> Option<Vec<Change>> {
        let mut chunk = Chunk::default();
        let from = self.group.clone();
        for (name, stored) in state.groups_from(&from) {
            if self.group != name {
                self.group = name.to_owned();
                self.written = Written::Nothing;
            }
            if !self.write(name, stored, &mut chunk) {
                return Some(chunk.changes);
            }
            // The smallest name that sorts after this one.
            self.group.push('\0');
            self.written = Written::Nothing;
        }
        self.write_pending(state, &mut chunk);
        (!chunk.changes.is_empty()).then_some(chunk.changes)
    }

    fn write_pending(&mut self, state: &State, chunk: &mut Chunk) {
        for (at @ (transaction, group, key), offset) in state.pending.after(self.pending.as_ref()) {
            let size = pending_size(group, offset.metadata.as_deref());
            if !chunk.has_room(size) {
                return;
            }
            chunk.bytes += size;
            chunk.changes.push(Change::PendingOffsets {
                transaction: *transaction,
                group: group.to_string(),
                offsets: vec![(*key, offset.clone())],
            });
            self.pending = Some(at.clone());
        }
    }

    /// Adds a group to the chunk. Returns false if the chunk is full before the group is complete.
    fn write(&mut self, name: &str, stored: &Stored, chunk: &mut Chunk) -> bool {
        if self.written == Written::Nothing {
            let size = stored.record_size();
            if !chunk.has_room(size) {
                return false;
            }
            chunk.add_record(name, stored, size);
            self.written = Written::Record;
        }
        let after = match self.written {
            Written::Offsets(key) => Bound::Excluded(key),
            _ => Bound::Unbounded,
        };
        let mut offsets = Vec::new();
        let mut done = true;
        for (key, offset) in stored.offsets.range((after, Bound::Unbounded)) {
            if !chunk.has_room(offset.size()) {
                done = false;
                break;
            }
            chunk.bytes += offset.size();
            offsets.push((*key, offset.clone()));
            self.written = Written::Offsets(*key);
        }
        if !offsets.is_empty() {
            let group = name.to_owned();
            chunk.changes.push(Change::Offsets { group, offsets });
        }
        done
    }
}

#[derive(Default)]
struct Chunk {
    changes: Vec<Change>,
    bytes: u64,
}

impl Chunk {
    /// The first element always fits, so each chunk makes progress.
    fn has_room(&self, bytes: u64) -> bool {
        self.bytes == 0 || self.bytes + bytes <= GROUP_CHUNK_BYTES
    }

    fn add_record(&mut self, name: &str, stored: &Stored, size: u64) {
        let group = || name.to_owned();
        self.bytes += 64 + name.len() as u64 + size;
        let mut covered = 0;
        if let Some(record) = &stored.record {
            covered = record.generation;
            self.changes.push(Change::Group {
                group: group(),
                record: record.clone(),
            });
        }
        if let Some(record) = &stored.consumers {
            covered = record.header.epoch;
            self.changes.push(Change::Consumers {
                group: group(),
                delta: record.to_delta(),
            });
        }
        if let Some(record) = stored.share.as_deref() {
            self.changes.push(Change::Share {
                group: group(),
                record: record.clone(),
            });
        }
        if stored.highest_generation > covered {
            self.changes.push(Change::Generation {
                group: group(),
                generation: stored.highest_generation,
            });
        }
    }
}
