//! The aborted transactions of a part of a log, in bounded memory.

use std::collections::{BTreeMap, BinaryHeap};

use crate::Offset;
use crate::transactions::{AbortedTransaction, OPEN_TRANSACTIONS_MAX};

/// More than can be open at one offset, so that each search decides at least one batch.
pub(super) const ABORTS_MAX: usize = 4 * OPEN_TRANSACTIONS_MAX;

/// Collects the aborted transactions that begin first.
#[derive(Debug)]
pub(super) struct Search {
    /// The first undecided batch.
    pub(super) from: Offset,
    /// The first offset, the producer id and the marker of each.
    found: BinaryHeap<(Offset, i64, Offset)>,
    end: Offset,
}

/// The result of a search.
#[derive(Debug, Default)]
pub(super) struct Aborts {
    /// By producer id and marker.
    first_offsets: BTreeMap<(i64, Offset), Offset>,
    /// The batches from this offset on are undecided.
    pub(super) end: Offset,
}

impl Search {
    pub(super) fn new(from: Offset) -> Self {
        Self {
            from,
            found: BinaryHeap::new(),
            end: Offset(u64::MAX),
        }
    }

    pub(super) fn add(&mut self, it: AbortedTransaction) {
        self.found
            .push((it.first_offset, it.producer_id, it.marker_offset));
        if self.found.len() == ABORTS_MAX
            && let Some((latest, ..)) = self.found.pop()
        {
            self.end = self.end.min(latest);
        }
    }

    pub(super) fn finish(self) -> Aborts {
        let by_marker = |(first, producer_id, marker)| ((producer_id, marker), first);
        Aborts {
            first_offsets: self.found.into_iter().map(by_marker).collect(),
            end: self.end,
        }
    }
}

impl Aborts {
    pub(super) fn contains(&self, producer_id: i64, offset: Offset) -> bool {
        let next = self.first_offsets.range((producer_id, offset)..).next();
        next.is_some_and(|((id, _), first)| *id == producer_id && *first <= offset)
    }
}
