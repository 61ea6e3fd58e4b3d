//! Long ranges of offsets in which fetches have found no record. Committed offsets never get records again, so a range stays true.

use crate::limits::EMPTY_RUNS_MAX;
use laminarmq_replica::Offset;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The ranges of one partition that were found last, oldest first. They neither overlap nor touch.
#[derive(Debug, Default)]
pub struct EmptyRuns(Mutex<Vec<Range<Offset>>>);

impl EmptyRuns {
    /// The first offset from this one on that may have a record.
    pub fn skip(&self, offset: Offset) -> Offset {
        let runs = self.lock();
        let run = runs.iter().find(|run| run.contains(&offset));
        run.map_or(offset, |run| run.end)
    }

    pub fn insert(&self, mut new: Range<Offset>) {
        let mut runs = self.lock();
        runs.retain(|run| {
            let is_apart = run.end < new.start || new.end < run.start;
            if !is_apart {
                new = run.start.min(new.start)..run.end.max(new.end);
            }
            is_apart
        });
        if runs.len() == EMPTY_RUNS_MAX {
            runs.remove(0);
        }
        runs.push(new);
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Range<Offset>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_are_merged_and_the_oldest_is_dropped() {
        let runs = EmptyRuns::default();
        let insert = |start, end| runs.insert(Offset(start)..Offset(end));
        let skip = |offset| runs.skip(Offset(offset)).get();
        insert(10, 20);
        insert(21, 30);
        assert_eq!([9, 10, 19, 20, 21].map(skip), [9, 20, 20, 20, 30]);
        insert(20, 21);
        assert_eq!(skip(10), 30);
        for number in 1..=EMPTY_RUNS_MAX as u64 {
            assert_eq!(skip(10), 30);
            insert(number * 100, number * 100 + 5);
        }
        assert_eq!([10, 100].map(skip), [10, 105]);
    }
}
