//! How the recent jobs of a queue have ended. Most are accepted, so a ledger stores mainly the others.

use std::collections::BTreeMap;

use super::ledger::{changes, swap_values};
use crate::Offset;

/// A finished job from `known_from` on is accepted, unless a run has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endings {
    /// Of earlier jobs, only the runs tell.
    pub known_from: Offset,
    /// By their first jobs. They do not overlap.
    pub runs: BTreeMap<Offset, EndedRun>,
}

/// Consecutive jobs that have ended alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndedRun {
    /// That of the first job.
    pub fate: Fate,
    /// The offset after the last job.
    pub end: Offset,
    /// When the last of them has ended, in milliseconds since the Unix epoch.
    pub at_ms: i64,
}

/// How a job has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// By a worker.
    Accepted,
    /// By an operator, in any way.
    Cancelled,
    /// It has become a dead letter. The next job of its run has the next letter.
    Dead {
        /// Of the topic of dead letters.
        partition: u32,
        /// The offset of the letter.
        letter: Offset,
    },
}

/// New values of [`Endings`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndingChanges {
    /// See [`Endings::known_from`].
    pub known_from: Offset,
    /// Ascending. `None` removes a run.
    pub runs: Vec<(Offset, Option<EndedRun>)>,
}

impl Fate {
    /// The fate of the job that is this many places later in the same run.
    #[must_use]
    pub fn later_by(self, jobs: u64) -> Self {
        match self {
            Self::Dead { partition, letter } => Self::Dead {
                partition,
                letter: Offset(letter.get().saturating_add(jobs)),
            },
            Self::Accepted | Self::Cancelled => self,
        }
    }
}

impl Endings {
    /// Those of a ledger that keeps none.
    pub const NONE: Self = Self {
        known_from: Offset(i64::MAX.unsigned_abs()),
        runs: BTreeMap::new(),
    };

    /// Whether the ledger keeps them.
    #[must_use]
    pub fn are_kept(&self) -> bool {
        self.known_from != Self::NONE.known_from
    }

    /// How a finished job has ended, if that is known.
    #[must_use]
    pub fn fate_of(&self, job: Offset) -> Option<Fate> {
        match self.runs.range(..=job).next_back() {
            Some((first, run)) if job < run.end => Some(run.fate.later_by(job.get() - first.get())),
            _ => (job >= self.known_from).then_some(Fate::Accepted),
        }
    }

    /// What turns them into the `wanted` ones. `None`: they are equal.
    #[must_use]
    pub fn changes_to(&self, wanted: &Self) -> Option<EndingChanges> {
        (self != wanted).then(|| EndingChanges {
            known_from: wanted.known_from,
            runs: changes(&self.runs, &wanted.runs),
        })
    }

    /// Applies the changes, and replaces them with those that undo that.
    pub(super) fn swap(&mut self, changes: &mut EndingChanges) {
        std::mem::swap(&mut self.known_from, &mut changes.known_from);
        swap_values(&mut self.runs, &mut changes.runs);
    }
}
