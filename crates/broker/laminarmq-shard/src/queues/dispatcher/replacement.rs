//! Finishes a job in the step that proposes the batch which [replaces](laminarmq_types::queues::replacement) it.
//!
//! No worker gets both. If a change of leader keeps the batch but loses the update of the ledger, the next dispatcher finds the
//! producer of the batch, and finishes the job before it serves a request. So only a job that needs no read can be replaced: one
//! in memory, or an unread one.

use super::Dispatcher;
use crate::queues::limits::PREPARED_REPLACEMENTS_MAX;
use laminarmq::LogEnv;
use laminarmq_replica::queues::{Fate, Note};
use laminarmq_replica::{Offset, Replica};
use laminarmq_types::queues::JobState;
use laminarmq_types::queues::replacement::replaced_job;

impl Dispatcher {
    /// Without this, a client that may only produce could remove jobs.
    pub(super) fn allow_replacement(&mut self, offset: Offset) {
        if self.replaceable.len() == PREPARED_REPLACEMENTS_MAX {
            self.replaceable.pop_front();
        }
        self.replaceable.push_back(offset);
    }

    /// Whether a batch may replace the job now.
    pub(crate) fn may_replace(&self, offset: Offset) -> bool {
        if !self.replaceable.contains(&offset) {
            false
        } else if self.jobs.all().contains_key(&offset) {
            let state = self.run_of(offset).state;
            matches!(state, JobState::Ready | JobState::Delayed)
        } else {
            offset >= self.cursor && !self.is_cancelled(offset) && self.notes.has_room_for_mark()
        }
    }

    /// Has no effect on a job that is finished.
    pub(crate) fn finish_replaced(&mut self, offset: Offset) {
        if self.jobs.all().contains_key(&offset) {
            self.finish(offset, Fate::Cancelled);
        } else if offset >= self.cursor
            && !self.is_cancelled(offset)
            && self.notes.mark_unread(offset, Note::Cancelled)
        {
            self.note_ending(offset, Fate::Cancelled);
        }
    }

    /// Must precede the first request.
    pub(crate) fn complete_replacements<E: LogEnv>(&mut self, replica: &Replica<E>) {
        if self.policy.is_queue() {
            for offset in replica.producer_ids().filter_map(replaced_job) {
                self.finish_replaced(offset);
            }
        }
    }

    fn is_cancelled(&self, unread: Offset) -> bool {
        self.notes.all().get(&unread) == Some(&Note::Cancelled)
    }
}
