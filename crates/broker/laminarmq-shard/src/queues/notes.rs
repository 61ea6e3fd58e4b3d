//! The notes of a dispatcher, within their limits.

use laminarmq_replica::queues::{NOTES_MAX, Note, REASON_BYTES_MAX, REASONS_MAX};
use laminarmq_replica::{LogIndex, Offset};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Jobs that wait for a retry leave the other reasons to those that become dead letters.
pub(super) const RETRY_REASONS_MAX: usize = REASONS_MAX / 4 * 3;

/// The part of a reason that a queue keeps.
pub fn shorten(reason: &str) -> &str {
    &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)]
}

#[derive(Debug, Default)]
pub(super) struct Notes {
    all: BTreeMap<Offset, Note>,
    reason_count: usize,
    changed: BTreeSet<Offset>,
}

impl Notes {
    pub(super) fn new(stored: &BTreeMap<Offset, Note>) -> Self {
        Self {
            all: stored.clone(),
            reason_count: stored.values().filter_map(Note::reason).count(),
            changed: BTreeSet::new(),
        }
    }

    pub(super) fn all(&self) -> &BTreeMap<Offset, Note> {
        &self.all
    }

    pub(super) fn reason(&self, offset: Offset) -> Option<&Arc<str>> {
        let reason = self.all.get(&offset)?.reason();
        reason.filter(|reason| !reason.is_empty())
    }

    pub(super) fn detail(&self, offset: Offset) -> Option<LogIndex> {
        match self.all.get(&offset)? {
            Note::Detailed(_, entry) => Some(*entry),
            Note::Reason(_) | Note::Cancelled | Note::Expedited => None,
        }
    }

    /// Whether a failed job can get a detail.
    pub(super) fn has_room_for_detail(&self, offset: Offset) -> bool {
        self.reason_count < REASONS_MAX || self.all.contains_key(&offset)
    }

    /// Adds the entry with its detail to the reason of a failed job.
    pub(super) fn set_detail(&mut self, offset: Offset, entry: LogIndex) {
        let reason = self.reason(offset).cloned().unwrap_or_default();
        self.remove(offset);
        self.all.insert(offset, Note::Detailed(reason, entry));
        self.changed.insert(offset);
        self.reason_count += 1;
    }

    pub(super) fn cancelled_count(&self) -> u64 {
        self.all
            .values()
            .filter(|note| **note == Note::Cancelled)
            .count() as u64
    }

    /// Replaces the reason of a job. The job has none afterwards if `reasons_max` other jobs have one.
    pub(super) fn set_reason(&mut self, offset: Offset, reason: Option<&str>, reasons_max: usize) {
        self.remove(offset);
        if let Some(reason) =
            reason.filter(|reason| !reason.is_empty() && self.reason_count < reasons_max)
        {
            self.all
                .insert(offset, Note::Reason(shorten(reason).into()));
            self.changed.insert(offset);
            self.reason_count += 1;
        }
    }

    /// Notes the decision of an operator about an unread job. Returns whether there is room for that.
    pub(super) fn mark_unread(&mut self, offset: Offset, note: Note) -> bool {
        self.remove(offset);
        let has_room = self.has_room_for_mark();
        if has_room {
            self.all.insert(offset, note);
            self.changed.insert(offset);
        }
        has_room
    }

    pub(super) fn has_room_for_mark(&self) -> bool {
        self.all.len() - self.reason_count < NOTES_MAX - REASONS_MAX
    }

    pub(super) fn remove(&mut self, offset: Offset) {
        if let Some(note) = self.all.remove(&offset) {
            self.reason_count -= usize::from(note.reason().is_some());
            self.changed.insert(offset);
        }
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changed.is_empty()
    }

    pub(super) fn take_changes(&mut self) -> Vec<(Offset, Option<Note>)> {
        let changed = std::mem::take(&mut self.changed).into_iter();
        changed
            .map(|offset| (offset, self.all.get(&offset).cloned()))
            .collect()
    }
}
