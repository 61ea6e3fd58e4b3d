//! Turns acknowledgements of records, in any order, into the position of a consumer.

use std::collections::BTreeMap;
use std::ops::Range;

use super::error::Error;
use super::process::ProcessMutex;

pub(super) struct Acks(ProcessMutex<Handled>);

/// It has at most one range for each record that is not acknowledged.
#[derive(Debug, Default)]
struct Handled {
    /// All records below it are handled.
    position: u64,
    /// The ends of further ranges by their starts. They do not touch each other or the position.
    ranges: BTreeMap<u64, u64>,
}

impl Acks {
    pub(super) fn new(position: u64) -> Self {
        Self(ProcessMutex::new(Handled {
            position,
            ranges: BTreeMap::new(),
        }))
    }

    /// Calls `then` with the new position. It does so under the lock, so that commits have the order of their positions.
    pub(super) fn add<T>(
        &self,
        indexes: Range<u64>,
        then: impl FnOnce(u64) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let mut handled = self.0.lock()?;
        handled.add(indexes);
        then(handled.position)
    }

    /// Nobody will acknowledge the records that were skipped, and those that are repeated need a new acknowledgement.
    pub(super) fn reader_has_jumped(&self, from: u64, to: u64) {
        match self.0.lock() {
            Ok(mut handled) if from < to => handled.add(from..to),
            Ok(mut handled) => handled.forget_from(to),
            Err(_) => {}
        }
    }
}

impl Handled {
    fn add(&mut self, Range { mut start, mut end }: Range<u64>) {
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

    fn forget_from(&mut self, index: u64) {
        self.position = self.position.min(index);
        self.ranges.split_off(&index);
        if let Some(mut last) = self.ranges.last_entry() {
            last.insert(index.min(*last.get()));
        }
    }
}
