//! Derives the transactions of a partition from the entries of its log.

use bytes::Bytes;
use laminarmq_kafka::batch::BatchHeader;

use super::{Before, MarkerNote, OpenTransaction, Table, Transaction, Transactions};
use crate::derived_state::{DerivedState, Entry, InvalidEntry};
use crate::{EntryKind, FLAG_ABORT, FLAG_MARKER, FLAG_TRANSACTION, LogIndex, Offset, Payload};

impl DerivedState for Transactions {
    type Checkpoint = Table;

    fn depends_on(&self, kind: EntryKind, flags: u8) -> bool {
        kind == EntryKind::Begin
            || (kind.has_offsets() && flags & (FLAG_TRANSACTION | FLAG_MARKER) != 0)
    }

    fn apply(&mut self, entry: &Entry<'_>) -> Result<(), InvalidEntry> {
        let index = entry.index;
        let what = "not an entry of a transaction";
        let invalid = InvalidEntry { index, what };
        if entry.kind == EntryKind::Begin {
            let open = OpenTransaction::decode_begin(&entry.payload.body).ok_or(invalid)?;
            self.begin(index, open);
        } else if entry.flags & FLAG_MARKER != 0 {
            let note = marker_note(entry.payload).ok_or(invalid)?;
            let aborted = (entry.flags & FLAG_ABORT != 0).then(|| note.aborted());
            self.end(index, note.producer_id, aborted);
        } else if let Some(header) = entry.header.filter(|it| it.record_count > 0) {
            // Not for a batch that compaction has emptied: its marker may be removed.
            self.append(index, orphan(header).ok_or(invalid)?);
        }
        Ok(())
    }

    fn undo(&mut self, from: LogIndex) -> bool {
        if self.read_up_to.is_some_and(|last| from <= last) {
            return false;
        }
        let mut aborts_end = self.table.aborts_end;
        while let Some((_, before)) = self.undo.pop_back_if(|it| it.0 >= from) {
            match before {
                Before::Producer(id, open) => drop(self.table.set(id, open)),
                Before::Table(table) => self.table = *table,
            }
            // A bound that is too high is still a bound.
            aborts_end = aborts_end.max(self.table.aborts_end);
        }
        self.table.aborts_end = aborts_end;
        self.aborts.truncate(from);
        true
    }

    fn settle(&mut self, visible: LogIndex) {
        while self.undo.pop_front_if(|it| it.0 <= visible).is_some() {}
        self.read_up_to.take_if(|last| *last <= visible);
    }

    fn rebuilt(&mut self, last: LogIndex) {
        self.undo.clear();
        self.read_up_to = Some(last);
    }

    fn end_ready(&mut self) {
        if !self.proposed.is_empty() {
            self.proposed.clear();
        }
    }

    fn write_checkpoint(&self, out: &mut Vec<u8>) {
        self.table.encode(out);
    }

    fn load_checkpoint(&mut self, index: LogIndex, table: Table) {
        if table.aborts_end > self.table.aborts_end {
            // The markers are before the start of the log, or before the checkpoint with which it was opened.
            self.aborts.forget_before(table.aborts_end);
        }
        let before = std::mem::replace(&mut self.table, table);
        if before.is_used || self.table.is_used {
            self.undo
                .push_back((index, Before::Table(Box::new(before))));
        }
    }
}

/// `None`: the payload is not a marker.
pub(crate) fn marker_note(payload: &Payload) -> Option<MarkerNote> {
    MarkerNote::of(&Bytes::from(payload.pieces().concat())).filter(|it| it.producer_id >= 0)
}

/// The transaction of a batch whose begin entry is missing. `None`: the batch has no producer.
pub(crate) fn orphan(header: &BatchHeader) -> Option<OpenTransaction> {
    let transaction = Transaction {
        producer_id: Some(header.producer_id).filter(|id| *id >= 0)?,
        producer_epoch: Some(header.producer_epoch).filter(|epoch| *epoch >= 0)?,
        number: 0,
        coordinator: 0,
        started_ms: header.max_timestamp,
    };
    let first_offset = Offset(u64::try_from(header.base_offset).ok()?);
    Some(OpenTransaction {
        transaction,
        first_offset,
    })
}
