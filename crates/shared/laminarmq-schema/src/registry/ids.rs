//! The ids that have been assigned.

use crate::Fingerprint;
use crate::limits::{RECOVERED_IDS, RETIRED_MAX};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Clients store ids as signed numbers.
pub(super) const ID_MAX: u32 = i32::MAX.unsigned_abs();

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Ids {
    pub(super) counter: Counter,
    /// The first and the last id of each run. Imports and recoveries leave gaps.
    pub(super) used: BTreeMap<u32, u32>,
    /// The highest ids of the schemas that were deleted permanently.
    pub(super) retired: BTreeMap<u32, Fingerprint>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counter {
    /// No higher id is in use, not even on a lost node of this cluster.
    last: u32,
    cluster: String,
}

impl Ids {
    /// Must precede each command.
    pub(super) fn enter(&mut self, cluster: &str) {
        if self.counter.cluster != cluster {
            let skipped = if self.counter.cluster.is_empty() {
                0
            } else {
                RECOVERED_IDS
            };
            self.counter = Counter {
                last: self.counter.last.saturating_add(skipped),
                cluster: cluster.to_owned(),
            };
        }
    }

    /// Skips less than a sixteenth of the ids that are left, so that any number of restores leaves some.
    pub(super) fn skip(&mut self, count: u32) {
        let most = ID_MAX.saturating_sub(self.counter.last) / 16;
        self.counter.last += count.checked_rem(most).unwrap_or(0);
    }

    pub(super) fn last(&self) -> u32 {
        self.counter.last
    }

    pub(super) fn reserve(&mut self, last: u32) {
        self.counter.last = self.counter.last.max(last);
    }

    pub(super) fn next(&self) -> Option<u32> {
        self.counter
            .last
            .checked_add(1)
            .filter(|next| *next <= ID_MAX)
    }

    /// Whether an id that no schema has may be given to this one.
    pub(super) fn is_free_for(&self, id: u32, fingerprint: Fingerprint) -> bool {
        !self.is_used(id) || self.retired.get(&id) == Some(&fingerprint)
    }

    fn is_used(&self, id: u32) -> bool {
        self.used
            .range(..=id)
            .next_back()
            .is_some_and(|(_, last)| id <= *last)
    }

    pub(super) fn assign(&mut self, id: u32) {
        self.reserve(id);
        self.retired.remove(&id);
        if !self.is_used(id) {
            let first = self
                .used
                .range(..id)
                .next_back()
                .filter(|(_, last)| **last + 1 == id)
                .map_or(id, |(first, _)| *first);
            let last = self.used.remove(&id.saturating_add(1)).unwrap_or(id);
            self.used.insert(first, last);
        }
    }

    pub(super) fn retire(&mut self, id: u32, fingerprint: Fingerprint) {
        self.retired.insert(id, fingerprint);
        if self.retired.len() > RETIRED_MAX {
            self.retired.pop_first();
        }
    }
}
