//! The filter for aborted transactions.
//!
//! A broker returns the batches of aborted transactions to every consumer. With `read_committed` it also lists the
//! producer and the first offset of each of them. Such a transaction lasts until the next abort marker of its producer.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{Batch, BatchError, BatchLimits};
use crate::messages::fetch::AbortedTransaction;

/// The type of an abort marker. The key of a control record is a version and a type, 16 bits each.
const ABORT: [u8; 2] = [0, 0];

/// The aborted transactions of one partition in one fetch response.
#[derive(Debug, Clone, Default)]
pub struct AbortFilter {
    /// Those that have not begun yet, by descending first offset.
    ahead: Vec<AbortedTransaction>,
    /// The producers of those that have begun and not ended.
    producers: BTreeSet<i64>,
}

impl AbortFilter {
    /// Takes the list of the response.
    #[must_use]
    pub fn new(mut transactions: Vec<AbortedTransaction>) -> Self {
        transactions.sort_by_key(|transaction| Reverse(transaction.first_offset));
        Self {
            ahead: transactions,
            producers: BTreeSet::new(),
        }
    }

    /// Whether `batch` has records for the consumer: it is neither aborted nor a control batch. Must be called for
    /// every batch of the response, in order.
    pub fn admits(&mut self, batch: &Batch) -> Result<bool, BatchError> {
        let header = batch.header();
        let has_begun = |next: &mut AbortedTransaction| next.first_offset <= header.last_offset();
        while let Some(transaction) = self.ahead.pop_if(has_begun) {
            self.producers.insert(transaction.producer_id);
        }
        let is_aborted = self.producers.contains(&header.producer_id);
        if !header.attributes.is_control() {
            return Ok(!(is_aborted && header.attributes.is_transactional()));
        }
        if is_aborted && is_abort_marker(batch)? {
            self.producers.remove(&header.producer_id);
        }
        Ok(false)
    }
}

fn is_abort_marker(control: &Batch) -> Result<bool, BatchError> {
    control.verify()?;
    // Compaction may have removed the record.
    let record = control.records(&BatchLimits::default())?.next();
    let key = record.transpose()?.and_then(|record| record.key);
    Ok(key.is_some_and(|key| key.get(2..4) == Some(&ABORT)))
}
