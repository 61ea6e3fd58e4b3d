//! Records that were rejected because of their content or size, while others are written.

use std::sync::{Mutex, PoisonError};

use crate::ClientError;

/// Maximum number of rejected records that are kept with their errors. Further ones are only
/// counted.
const KEPT_MAX: usize = 1000;

/// A rejected record and its error.
#[derive(Debug, Clone)]
pub struct Refused {
    /// The tag that the caller passed with the record.
    pub tag: u64,
    pub error: ClientError,
}

/// The rejected records of all partitions.
#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<(u64, Vec<Refused>)>);

impl Refusals {
    pub(super) fn add(&self, tag: u64, error: ClientError) {
        self.with(|(count, kept)| {
            *count += 1;
            if kept.len() < KEPT_MAX {
                kept.push(Refused { tag, error });
            }
        });
    }

    /// The number of rejected records, and the first of them by tag.
    pub(super) fn all(&self) -> (u64, Vec<Refused>) {
        let (count, mut kept) = self.with(|(count, kept)| (*count, kept.clone()));
        kept.sort_by_key(|refused| refused.tag);
        (count, kept)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.with(|(count, _)| *count == 0)
    }

    fn with<T>(&self, work: impl FnOnce(&mut (u64, Vec<Refused>)) -> T) -> T {
        // Every change is complete when the lock is released, so a poisoned lock is safe to use.
        work(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
