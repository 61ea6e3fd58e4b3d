//! Keeps the [derived state](crate::derived_state) in step with the log, and proposes its checkpoints.

use laminarmq::LogEnv;
use laminarmq_kafka::batch::BatchHeader;

use crate::derived::Derived;
use crate::derived_state::{Entry, InvalidEntry};
use crate::payload_queue::Waiting;
use crate::replica::Replica;
use crate::replica::append::parse_head;
use crate::tail_cache::Cached;
use crate::unwritten::Unwritten;
use crate::{EntryKind, Fatal, LogIndex};

impl<E: LogEnv> Replica<E> {
    /// Proposes a checkpoint before the log is closed, if that makes the next start faster. Returns whether it did;
    /// then [`Replica::advance`] must be called.
    pub fn prepare_close(&mut self) -> bool {
        self.derived.checkpoint.is_due_at_close()
            && self.may_propose(0).is_ok()
            && self.propose_checkpoint()
    }

    /// Proposes a checkpoint after a full segment: compaction removes the batches of idempotent producers only before one.
    pub(super) fn checkpoint_after_roll(&mut self) {
        let producers = self.producer_count();
        if self.derived.checkpoint.take_due_after_roll(producers) && self.may_propose(0).is_ok() {
            self.propose_checkpoint();
        }
    }

    /// Proposes a checkpoint, which is created when its entry is appended. Returns whether one is
    /// pending.
    pub(crate) fn propose_checkpoint(&mut self) -> bool {
        if !self.derived.checkpoint.queued {
            // During a leadership transfer, the next leader writes the checkpoint.
            let Ok(index) = self.consensus.propose(EntryKind::Producers) else {
                return false;
            };
            self.enqueue(index, 0, None, Waiting::Checkpoint);
            self.derived.checkpoint.queued = true;
        }
        true
    }

    /// Applies an entry that is about to be appended. `header` is that of a batch.
    pub(super) fn derive_from(
        &mut self,
        cached: &Cached,
        header: Option<&BatchHeader>,
    ) -> Result<(), Fatal> {
        let entry = Entry {
            index: cached.at.index,
            kind: cached.kind,
            flags: cached.flags,
            payload: &cached.payload,
            header,
        };
        let applied = if self.is_leader() {
            self.derived.apply_own(&entry)
        } else {
            self.derived.apply(&entry)
        };
        applied.map_err(|InvalidEntry { index, what }| Fatal::Entry { index, what })
    }

    /// Restores the state from before entry `from`: the entries from there on were truncated.
    pub(super) fn undo_derived(&mut self, from: LogIndex) -> Result<(), Fatal> {
        if self.derived.undo(from) {
            return Ok(());
        }
        // These entries were in the log when it was opened.
        let store = self.consensus.store();
        let end = store.written_end().min(from);
        self.derived = Derived::rebuild(
            store.log(),
            &store.losses,
            self.damage.markers.endings(),
            end,
        )?;
        self.derived.settle(self.visible);
        let unwritten = store.unwritten().into_iter().flat_map(Unwritten::iter);
        let unwritten: Vec<_> = unwritten.map(|entry| entry.cached.clone()).collect();
        for entry in unwritten {
            self.derive_from(&entry, parse_head(&entry.payload).as_ref())?;
        }
        Ok(())
    }
}
