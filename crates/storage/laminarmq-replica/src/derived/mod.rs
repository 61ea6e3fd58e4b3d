//! All [derived state](crate::derived_state) of a replica. The replica reports the changes of its log only here.

mod rebuild;
mod schedule;

use crate::derived_state::{DerivedState, Entry, InvalidEntry};
use crate::producers::{Checkpoint, Producers};
use crate::queues::Outcomes;
use crate::tiering::Tiers;
use crate::transactions::Transactions;
use crate::{EntryKind, LogIndex};
pub(crate) use rebuild::newest_checkpoint;
use schedule::SinceCheckpoint;

#[derive(Debug, Default)]
pub(crate) struct Derived {
    pub(crate) producers: Producers,
    pub(crate) transactions: Transactions,
    pub(crate) outcomes: Outcomes,
    pub(crate) tiers: Tiers,
    pub(crate) checkpoint: SinceCheckpoint,
}

impl Derived {
    fn states(&mut self) -> [&mut dyn DerivedState; 4] {
        let Self {
            producers,
            transactions,
            outcomes,
            tiers,
            checkpoint: _,
        } = self;
        [producers, transactions, outcomes, tiers]
    }

    /// The first entry that a rebuild needs: the newest checkpoint, or 0. A trim beyond it must follow a new checkpoint.
    pub(crate) fn first_needed(&self) -> LogIndex {
        self.checkpoint.last
    }

    /// Applies the next entry of the log.
    pub(crate) fn apply(&mut self, entry: &Entry<'_>) -> Result<(), InvalidEntry> {
        if entry.kind == EntryKind::Producers {
            return self.load_checkpoint(entry.index, &entry.payload.body);
        }
        for state in self.states() {
            if state.depends_on(entry.kind, entry.flags) {
                state.apply(entry)?;
            }
        }
        self.checkpoint
            .count(entry.flags, entry.payload.len() as u64);
        Ok(())
    }

    /// As [`Self::apply`], on the leader. Its checkpoint is equal to its state unless it evicts, so it need not be decoded.
    pub(crate) fn apply_own(&mut self, entry: &Entry<'_>) -> Result<(), InvalidEntry> {
        if entry.kind == EntryKind::Producers
            && self.producers.table().is_whole_in(&entry.payload.body)
        {
            self.tiers.wrote_checkpoint(entry.index);
            self.checkpoint.written(entry.index, entry.payload.len());
            return Ok(());
        }
        self.apply(entry)
    }

    /// See [`DerivedState::undo`].
    #[must_use]
    pub(crate) fn undo(&mut self, from: LogIndex) -> bool {
        self.checkpoint.truncate(from);
        self.states().into_iter().all(|state| state.undo(from))
    }

    /// See [`DerivedState::settle`].
    pub(crate) fn settle(&mut self, last: LogIndex) {
        for state in self.states() {
            state.settle(last);
        }
    }

    /// See [`DerivedState::end_ready`].
    pub(crate) fn end_ready(&mut self) {
        for state in self.states() {
            state.end_ready();
        }
        self.checkpoint.end_ready();
    }

    /// The checkpoint for the next entry of the log.
    pub(crate) fn encode_checkpoint(&self) -> Vec<u8> {
        Checkpoint::encode(
            &self.producers,
            &self.transactions,
            &self.outcomes,
            &self.tiers,
        )
    }

    fn load_checkpoint(&mut self, index: LogIndex, bytes: &[u8]) -> Result<(), InvalidEntry> {
        let what = "not a checkpoint of the producer state";
        let Checkpoint {
            producers,
            transactions,
            outcomes,
            tier,
        } = Checkpoint::decode(bytes, index).map_err(|_| InvalidEntry { index, what })?;
        self.producers.load_checkpoint(index, producers);
        self.transactions.load_checkpoint(index, transactions);
        self.outcomes.load_checkpoint(index, outcomes);
        self.tiers.load_checkpoint(index, tier);
        self.checkpoint.written(index, bytes.len());
        Ok(())
    }

    /// `last` is the last entry of the log.
    pub(crate) fn assert_invariants(&self, visible: LogIndex, last: LogIndex) {
        self.producers.assert_invariants(last);
        self.transactions.assert_invariants(visible, last);
    }
}
