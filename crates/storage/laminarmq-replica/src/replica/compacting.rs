//! Segments that may be compacted, and their replacement.
//!
//! ```text
//! sync_sealed      a ticket for what is not durable yet
//! compactable      the segments; each can be read and rewritten on any thread
//! install_compacted
//! ```
//!
//! - Only committed and applied entries are compacted, and a record may be removed only because of a later one in such a
//!   segment: all of them are durable here, so that no crash can lose the later record and leave the other one removed.
//! - Every entry keeps its index and term, and every remaining batch its offsets and producer. So Raft, offsets and the producer
//!   state do not depend on which replicas have compacted what.

use laminarmq::{
    Installed, LogEnv, RewriteError, RewrittenSegment, SegmentInfo, SegmentRewrite, SyncDone,
    SyncTicket,
};

use crate::config::{Flush, Removal};
use crate::replica::Replica;
use crate::{Fatal, Isolation, LogIndex};

impl<E: LogEnv> Replica<E> {
    /// The sealed segments whose entries are all committed, applied, durable on this replica, and before the last stable
    /// offset; the oldest first.
    /// None while a snapshot is being installed, while entries wait for free disk space, and while the replica is in
    /// doubt or damaged.
    #[must_use]
    pub fn compactable(&self) -> Vec<SegmentRewrite<E>> {
        let settled = self.settled_segments();
        settled
            .map_while(|segment| self.log().rewrite(segment.base_index))
            .collect()
    }

    /// The newest checkpoint of the producer state if it is applied and durable, otherwise index 0. The state does not depend on
    /// the entries before it.
    #[must_use]
    pub fn durable_checkpoint(&self) -> LogIndex {
        let last = self.derived.first_needed();
        let is_durable = last <= self.applied && last.get() < self.log().durable_index();
        if is_durable { last } else { LogIndex(0) }
    }

    /// Returns a ticket if there are segments that could be compacted if they were durable, and nothing else syncs them:
    /// with [`Flush::Os`](crate::Flush::Os). Also if the last compacted segment is not durable yet.
    /// Run it on another thread, then call [`Replica::on_sealed_synced`].
    #[must_use]
    pub fn sync_sealed(&mut self) -> Option<SyncTicket<E>> {
        // A segment whose records are durable needs a sync too if its roll has shortened the file.
        let is_unsynced = |segment: SegmentInfo| self.log().rewrite(segment.base_index).is_none();
        let waits = self.config.flush == Flush::Os && self.settled_segments().any(is_unsynced);
        if waits || self.log().has_unsynced_install() {
            self.consensus.store_mut().log_mut().sync_ticket()
        } else {
            None
        }
    }

    /// Processes the result of a ticket of [`Replica::sync_sealed`]. An error is fatal: after a failed sync, the state of
    /// the disk is unknown.
    pub fn on_sealed_synced(&mut self, done: SyncDone) -> Result<(), Fatal> {
        self.must_not_have_ended()?;
        let completed = self.consensus.store_mut().log_mut().complete(done);
        self.ended |= completed.is_err();
        completed?;
        Ok(())
    }

    /// Puts a compacted segment in place. Returns whether the log uses it: not if the segment was deleted or rewritten
    /// meanwhile, and not if the new files cannot be put in place, for instance for lack of disk space.
    pub fn install_compacted(&mut self, rewritten: RewrittenSegment) -> Result<bool, Fatal> {
        self.must_not_have_ended()?;
        if self.halt.is_some() {
            return Ok(false);
        }
        let segment = rewritten.base_index();
        let log = self.consensus.store_mut().log_mut();
        match log.install(rewritten) {
            Ok(installed) => {
                // Followers must not receive removed records from the cache: their tombstones may be removed next.
                let info = log.segments().find(|info| info.base_index == segment);
                self.tail_cache
                    .evict_below(LogIndex(info.map_or(0, |info| info.end_index)));
                self.tail_cache_changed();
                self.forget_aborts_before(info.map_or(0, |info| info.end_index));
                self.consensus.store_mut().read_ahead.invalidate();
                self.remove_absorbed()?;
                Ok(installed == Installed::Yes)
            }
            Err(RewriteError::Poisoned(poisoned)) => {
                self.ended = true;
                Err(poisoned.into())
            }
            Err(error) => {
                let group = self.config.group.get();
                tracing::warn!(group, segment, %error, "cannot replace a segment with its compacted version; the next compaction retries it");
                Ok(false)
            }
        }
    }

    fn remove_absorbed(&mut self) -> Result<(), Fatal> {
        match (self.log().pending_removal(), self.config.removal) {
            (None, _) => {}
            (job, Removal::Background) => self.consensus.store_mut().removal = job,
            (Some(job), Removal::Inline) => job.run().inspect_err(|_| self.ended = true)?,
        }
        Ok(())
    }

    /// Compaction may have removed the markers before this entry.
    fn forget_aborts_before(&mut self, index: u64) {
        if self.derived.transactions.table().is_used() {
            let offset = self
                .base_offset_of(LogIndex(index))
                .unwrap_or(self.end_offset);
            self.derived.transactions.aborts.forget_before(offset);
        }
    }

    fn settled_segments(&self) -> impl Iterator<Item = SegmentInfo> {
        let is_steady = !self.ended
            && self.install.is_none()
            && self.doubt.is_none()
            && self.halt.is_none()
            && !self.is_damaged()
            && self.consensus.store().unwritten().is_none();
        let end = self
            .readable_entries_end(Isolation::ReadCommitted)
            .unwrap_or(0);
        let end = end.min(self.applied.get() + 1);
        let segments = self.log().segments().filter(|segment| !segment.is_write);
        segments.take_while(move |segment| is_steady && segment.end_index <= end)
    }
}
