//! Turns acknowledgements of records, in any order, into the position of a consumer.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::error::Error;
use super::process::ProcessMutex;

pub(super) struct Acks {
    handled: ProcessMutex<Handled>,
    /// The index of the next record that the consumer returns.
    pub(super) reader_position: Arc<AtomicU64>,
}

/// The records that are acknowledged or were skipped, and have not been returned again since. It has at most one range for each other one.
#[derive(Debug, Default)]
struct Handled {
    /// All records below it are handled.
    position: u64,
    /// The ends of further ranges by their starts. They do not touch each other or the position.
    ranges: BTreeMap<u64, u64>,
}

impl Acks {
    pub(super) fn new(position: u64) -> Self {
        Self {
            handled: ProcessMutex::new(Handled {
                position,
                ranges: BTreeMap::new(),
            }),
            reader_position: Arc::new(position.into()),
        }
    }

    /// Calls `then` with the first record that is not handled or still to be read. It does so under the lock, so that commits have the
    /// order of their positions.
    pub(super) fn add<T>(
        &self,
        indexes: Range<u64>,
        then: impl FnOnce(u64) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut handled = self.handled.lock()?;
        handled.add(indexes);
        then(
            handled
                .position
                .min(self.reader_position.load(Ordering::Relaxed)),
        )
    }

    /// Records that the consumer has never returned get no acknowledgement.
    pub(super) fn skip(&self, indexes: Range<u64>) {
        if let Ok(mut handled) = self.handled.lock() {
            handled.add(indexes);
        }
    }

    /// A record that is returned again needs a new acknowledgement.
    pub(super) fn repeat(&self, index: u64) {
        if let Ok(mut handled) = self.handled.lock() {
            handled.remove(index);
        }
    }
}

impl Handled {
    fn add(&mut self, Range { mut start, mut end }: Range<u64>) {
        if start >= end {
            return;
        }
        while let Some((&first, &after)) = self.ranges.range(..=end).next_back()
            && after >= start
        {
            self.ranges.remove(&first);
            (start, end) = (start.min(first), end.max(after));
        }
        if start <= self.position {
            self.position = self.position.max(end);
        } else {
            self.ranges.insert(start, end);
        }
    }

    fn remove(&mut self, index: u64) {
        if index < self.position {
            let end = std::mem::replace(&mut self.position, index);
            self.add(index + 1..end);
        } else if let Some((&start, &end)) = self.ranges.range(..=index).next_back()
            && index < end
        {
            self.ranges.remove(&start);
            self.add(start..index);
            self.add(index + 1..end);
        }
    }
}
