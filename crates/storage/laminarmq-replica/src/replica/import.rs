//! Appends the steps of an [import](crate::import).

use laminarmq::LogEnv;

use crate::import::{Import, ImportPosition, ImportState, ImportStep, ImportedBatch};
use crate::outcomes::{Change, Update};
use crate::payload_queue::Waiting;
use crate::replica::Replica;
use crate::{EntryKind, LogIndex, Offset, Payload, ProposeError, Token};

/// The bookmark is the cursor of a ledger with this name, which no share group has. So it is in every checkpoint.
const BOOKMARK: &str = "";

impl<E: LogEnv> Replica<E> {
    /// `None` unless this replica leads and knows it.
    pub fn import_state(&self) -> Option<ImportState> {
        if !self.is_leader() || !self.is_watermark_known() || self.awaits_ledgers() {
            return None;
        }
        let at = ImportPosition {
            term: self.leader_epoch(),
            end: self.queue.last_offset().unwrap_or(self.end_offset),
        };
        match self.ledgers().get(BOOKMARK) {
            Some(it) => Some(ImportState::Open(at, LogIndex(it.cursor.get()))),
            None if at.end == Offset(0) => Some(ImportState::Open(at, LogIndex(0))),
            None => (self.visible == self.last_index()).then_some(ImportState::Finished),
        }
    }

    /// Earlier steps must be in the log. `token` is returned with the last entry of this one. The limit of the size of batches does not
    /// apply, because it may have been lowered after they were written.
    pub fn propose_import(&mut self, import: Import, token: Token) -> Result<(), ProposeError> {
        self.may_propose(0)?;
        if !matches!(self.import_state(), Some(ImportState::Open(at, _)) if at == import.at) {
            return Err(ProposeError::Unsettled);
        }
        let update = match import.step {
            ImportStep::Batches(batches, index) => {
                self.propose_imported(import.at.end, batches)?;
                of_bookmark(Change::Start(Offset(index.get())))
            }
            ImportStep::Outcomes(mut update) => {
                if let Change::Amend(amendment) = &mut update.change {
                    let ledger = self.ledgers().get(&update.group);
                    amendment.previous = ledger.ok_or(ProposeError::Unsettled)?.updated;
                }
                update
            }
            ImportStep::Finish => of_bookmark(Change::Delete),
        };
        if self.derived.checkpoint.is_due(self.config.segment_bytes) {
            self.propose_checkpoint();
        }
        let waiting = Waiting::Own(EntryKind::Outcomes, Payload::whole(update.encode().into()));
        self.propose(EntryKind::Outcomes, 0, token, waiting)
    }

    fn propose_imported(
        &mut self,
        end: Offset,
        batches: Vec<ImportedBatch>,
    ) -> Result<(), ProposeError> {
        if end == Offset(0) {
            // The next leader may have only the first of these entries.
            self.propose_outcomes(&of_bookmark(Change::Start(Offset(0))))?;
        }
        for batch in batches {
            let index = self
                .consensus
                .propose(EntryKind::Data, self.queue.next_number())?;
            self.enqueue(
                index,
                batch.offset_count(),
                None,
                Waiting::Imported(Box::new(batch)),
            );
        }
        Ok(())
    }
}

fn of_bookmark(change: Change) -> Update {
    Update {
        group: BOOKMARK.into(),
        change,
    }
}
