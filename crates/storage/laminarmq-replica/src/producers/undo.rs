//! Undoes the changes of truncated entries exactly, so that the producer state always matches the log.
//!
//! A change is kept until its entry is committed, since committed entries are never truncated. The number of changes is
//! thus at most the number of uncommitted batches of idempotent producers.

use std::collections::VecDeque;

use super::{KnownBatch, Producer, Producers, Table};
use crate::LogIndex;

/// The change that one entry made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) index: LogIndex,
    pub(super) what: Before,
}

/// The previous state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Before {
    /// A batch of this producer was added.
    Batch {
        id: i64,
        of: Of,
        /// The producer that was evicted.
        forgotten: Option<Box<(i64, Producer)>>,
    },
    /// A checkpoint replaced all producers.
    Table(Box<Table>),
}

/// The previous state of a producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Of {
    /// The producer was unknown.
    Nobody,
    /// It had fewer than [`BATCHES_KEPT`](super::BATCHES_KEPT) batches, with the same epoch.
    Fewer,
    /// It had the maximum number of batches; this one was the oldest.
    Full(KnownBatch),
    /// It had another epoch.
    Epoch(Box<Producer>),
}

/// The changes that can be undone.
#[derive(Debug)]
pub(super) struct Undo {
    changes: VecDeque<Change>,
    /// The changes of all entries from this one on can be undone.
    from: LogIndex,
}

impl Default for Undo {
    fn default() -> Self {
        Self {
            changes: VecDeque::new(),
            from: LogIndex(1),
        }
    }
}

impl Undo {
    pub(super) fn push(&mut self, index: LogIndex, what: Before) {
        self.changes.push_back(Change { index, what });
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.changes.len()
    }

    /// Drops the changes of entries before `from`, which are never undone.
    pub(super) fn forget_before(&mut self, from: LogIndex) {
        while self.changes.pop_front_if(|it| it.index < from).is_some() {}
        crate::memory::free_spare_capacity(&mut self.changes);
        self.from = from.max(self.from);
    }
}

impl Producers {
    /// Undoes the changes of the entries from `from` on. Returns false if there is no undo information for them; the
    /// state must then be rebuilt from the log.
    #[must_use]
    pub(super) fn truncate(&mut self, from: LogIndex) -> bool {
        if from < self.undo.from {
            return false;
        }
        while let Some(change) = self.undo.changes.pop_back_if(|it| it.index >= from) {
            match change.what {
                Before::Batch { id, of, forgotten } => {
                    self.take_back(id, of);
                    if let Some(forgotten) = forgotten {
                        let (id, producer) = *forgotten;
                        self.table.insert(id, producer);
                    }
                }
                Before::Table(table) => self.table = *table,
            }
        }
        true
    }

    fn take_back(&mut self, id: i64, of: Of) {
        let Some(mut producer) = self.table.remove(id) else {
            unreachable!(
                "who appended last is among the newest {}",
                super::PRODUCERS_MAX
            )
        };
        match of {
            Of::Nobody => return,
            Of::Epoch(before) => producer = *before,
            Of::Fewer => {
                producer.batches.pop_back();
            }
            Of::Full(oldest) => {
                producer.batches.pop_back();
                producer.batches.push_front(oldest);
            }
        }
        self.table.insert(id, producer);
    }
}
