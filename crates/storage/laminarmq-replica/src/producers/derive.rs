//! Derives the producer state from the entries of the log.

use laminarmq_kafka::batch::BatchHeader;

use super::undo::Before;
use super::{KnownBatch, Producers, Table};
use crate::derived_state::{DerivedState, Entry, InvalidEntry};
use crate::{EntryKind, FLAG_PRODUCER, LogIndex, Offset};

impl DerivedState for Producers {
    type Checkpoint = Table;

    fn depends_on(&self, kind: EntryKind, flags: u8) -> bool {
        kind.has_offsets() && flags & FLAG_PRODUCER != 0
    }

    fn apply(&mut self, entry: &Entry<'_>) -> Result<(), InvalidEntry> {
        if let Some((id, epoch, batch)) = entry.header.and_then(|it| known_batch(entry.index, it)) {
            self.append(id, epoch, batch);
        }
        Ok(())
    }

    fn undo(&mut self, from: LogIndex) -> bool {
        self.truncate(from)
    }

    fn settle(&mut self, last: LogIndex) {
        self.undo.forget_before(LogIndex(last.get() + 1));
    }

    fn rebuilt(&mut self, last: LogIndex) {
        self.settle(last);
    }

    fn end_ready(&mut self) {
        self.proposed.clear();
        self.eviction = None;
    }

    fn write_checkpoint(&self, out: &mut Vec<u8>) {
        let evicted = self.eviction.map_or(0, |it| it.count(&self.table));
        out.extend(self.table.encode_newest(self.table.len() - evicted));
    }

    fn load_checkpoint(&mut self, index: LogIndex, table: Table) {
        let before = std::mem::replace(&mut self.table, table);
        self.undo.push(index, Before::Table(Box::new(before)));
    }
}

/// The producer id, epoch and batch metadata from a batch header; `None` if the batch is not
/// idempotent.
fn known_batch(index: LogIndex, header: &BatchHeader) -> Option<(i64, i16, KnownBatch)> {
    let batch = KnownBatch {
        index,
        base_offset: Offset(u64::try_from(header.base_offset).ok()?),
        base_sequence: header.base_sequence,
        last_delta: u32::try_from(header.last_offset_delta).ok()?,
        timestamp: header.max_timestamp,
    };
    let possible =
        header.producer_id >= 0 && header.producer_epoch >= 0 && batch.base_sequence >= 0;
    possible.then_some((header.producer_id, header.producer_epoch, batch))
}
