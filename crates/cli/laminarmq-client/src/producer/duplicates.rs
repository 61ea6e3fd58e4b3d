//! Counts the jobs that a queue has acknowledged without storing them, because earlier ones have their ids.

use laminarmq_kafka::messages::produce::DuplicateJob;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Duplicates {
    pub count: u64,
    /// Those whose original was cancelled.
    pub of_cancelled: u64,
    /// Those whose original was purged.
    pub of_purged: u64,
    /// The offset of the first original that is known.
    pub first_original: Option<i64>,
}

impl Duplicates {
    pub(super) fn of(job: &DuplicateJob) -> Self {
        Self {
            count: 1,
            of_cancelled: job.is_cancelled.into(),
            of_purged: job.is_purged.into(),
            first_original: Some(job.original_offset).filter(|offset| *offset >= 0),
        }
    }

    #[must_use]
    pub(super) fn plus(self, later: Self) -> Self {
        Self {
            count: self.count + later.count,
            of_cancelled: self.of_cancelled + later.of_cancelled,
            of_purged: self.of_purged + later.of_purged,
            first_original: self.first_original.or(later.first_original),
        }
    }
}
