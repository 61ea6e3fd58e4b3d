//! Appends the steps of an [import](crate::import).

use laminarmq::LogEnv;

use crate::import::{
    Import, ImportPosition, ImportState, ImportStep, ImportedBatch, MirrorMark, MirrorState,
    MirrorStep,
};
use crate::payload_queue::Waiting;
use crate::queues::{Change, Claim, Update};
use crate::replica::Replica;
use crate::{EntryKind, LogIndex, Offset, Payload, ProposeError, Token};

/// The bookmark is the cursor of a ledger with this name, which no share group has. So it is in every checkpoint.
const BOOKMARK: &str = "";

impl<E: LogEnv> Replica<E> {
    fn import_position(&self) -> Option<ImportPosition> {
        let is_known = self.is_leader() && self.is_watermark_known() && !self.awaits_ledgers();
        is_known.then(|| ImportPosition {
            term: self.leader_epoch(),
            end: self.proposed_end(),
        })
    }

    pub(crate) fn mirror_mark(&self) -> Option<&MirrorMark> {
        self.derived.outcomes.table.mirror.as_deref()
    }

    /// Whether only a mirror may add offsets to the log.
    #[inline]
    pub fn is_mirror(&self) -> bool {
        self.mirror_mark().is_some_and(|mark| !mark.is_finished)
    }

    /// `None` unless this replica leads and knows it.
    pub fn mirror_state(&self) -> Option<MirrorState> {
        Some(MirrorState {
            at: self.import_position()?,
            mark: self.mirror_mark().cloned(),
            is_committed: self.visible == self.last_index(),
            loss_end: self.loss_end(),
        })
    }

    /// `None` unless this replica leads and knows it.
    pub fn import_state(&self) -> Option<ImportState> {
        let at = self.import_position()?;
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
        self.must_have_room(0)?;
        if self.import_position() != Some(import.at) {
            return Err(ProposeError::Unsettled);
        }
        let is_open = matches!(self.import_state(), Some(ImportState::Open(..)));
        let update = match import.step {
            ImportStep::Mirror(step) => {
                assert_eq!(
                    step.from, import.at.end,
                    "a step is validated for its position"
                );
                return self.propose_mirrored(step, token);
            }
            _ if !is_open => return Err(ProposeError::Unsettled),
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
            ImportStep::Tier(tier) => {
                self.borrow_tier(&tier)?;
                let bookmark = self.ledgers().get(BOOKMARK).map(|ledger| ledger.cursor);
                of_bookmark(Change::Start(bookmark.unwrap_or_default()))
            }
            ImportStep::Finish => of_bookmark(Change::Delete),
        };
        if self.derived.checkpoint.is_due(self.config.segment_bytes) {
            self.propose_checkpoint();
        }
        self.propose_update(&update, token)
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
        batches
            .into_iter()
            .try_for_each(|batch| self.enqueue_imported(batch, None))
    }

    fn propose_mirrored(&mut self, step: MirrorStep, token: Token) -> Result<(), ProposeError> {
        let is_admitted = self
            .mirror_mark()
            .is_none_or(|mark| mark.admits(step.mark.generation));
        // The marker of an open transaction would take an offset.
        let awaits_marker = !step.mark.is_finished && self.open_transactions().next().is_some();
        if !is_admitted || awaits_marker {
            return Err(ProposeError::Unsettled);
        }
        if self.derived.checkpoint.is_due(self.config.segment_bytes) {
            self.propose_checkpoint();
        }
        let until = step.mark.until;
        let update = of_bookmark(Change::Mirror(step.mark));
        if step.batches.is_empty() {
            return self.propose_update(&update, token);
        }
        self.enqueue_outcomes(&update)?;
        if let Some(horizon_ms) = self.job_ids().horizon_for(&step.ids) {
            let forgetting = Claim {
                horizon_ms,
                ..Claim::default()
            };
            self.propose_claim(forgetting, 0)?;
        }
        for batch in step.batches {
            let claim = step.ids.claim(&batch.offsets(), self.positions());
            // By the claim, a backup knows that compaction has not made the gaps of the batch.
            let has_gaps = batch.header.record_count <= batch.header.last_offset_delta;
            if has_gaps || !claim.ids.is_empty() || !claim.moves.is_empty() {
                self.propose_claim(claim, batch.header.crc)?;
            }
            let token = (batch.offsets().end == until).then_some(token);
            self.enqueue_imported(batch, token)?;
        }
        Ok(())
    }

    fn propose_update(&mut self, update: &Update, token: Token) -> Result<(), ProposeError> {
        let payload = Payload::whole(update.encode().into());
        self.propose(
            EntryKind::Outcomes,
            0,
            token,
            Waiting::Own(EntryKind::Outcomes, payload),
        )
    }

    fn enqueue_imported(
        &mut self,
        batch: ImportedBatch,
        token: Option<Token>,
    ) -> Result<(), ProposeError> {
        let index = self.consensus.propose(EntryKind::Data)?;
        self.enqueue(
            index,
            batch.offset_count(),
            token,
            Waiting::Imported(Box::new(batch)),
        );
        Ok(())
    }
}

fn of_bookmark(change: Change) -> Update {
    Update {
        group: BOOKMARK.into(),
        change,
    }
}
