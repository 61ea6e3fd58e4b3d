//! Recognises the batches of aborted transactions, while a pass reads entries in order.

use crate::{AbortSearch, FLAG_TRANSACTION, FetchError, Offset};
use laminarmq::{LogEnv, RecordRef};
use laminarmq_kafka::batch::BatchHeader;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

/// Number of entries whose aborted transactions are in memory at a time.
const WINDOW_ENTRIES: u64 = 4096;

type Search = dyn Fn(Range<u64>) -> Result<Vec<crate::AbortedTransaction>, FetchError> + Send;

pub(super) struct AbortedBatches {
    search: Box<Search>,
    window: Range<u64>,
    /// The offset of the marker, by producer id and first offset.
    aborted: BTreeMap<(i64, Offset), Offset>,
}

impl fmt::Debug for AbortedBatches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AbortedBatches").finish_non_exhaustive()
    }
}

impl AbortedBatches {
    pub(super) fn new<E: LogEnv>(search: AbortSearch<E>) -> Self
    where
        AbortSearch<E>: Send + 'static,
    {
        Self {
            // The first segment may have entries before the start of the log. They supersede nothing that can be read.
            search: Box::new(move |entries| {
                search.run(entries.start.max(search.log.start_index())..entries.end)
            }),
            window: 0..0,
            aborted: BTreeMap::new(),
        }
    }

    /// Whether an entry is a batch of an aborted transaction. `end` is the end of its segment.
    pub(super) fn contains(
        &mut self,
        record: &RecordRef<'_>,
        end: u64,
    ) -> Result<bool, FetchError> {
        let header =
            (record.flags & FLAG_TRANSACTION != 0).then(|| BatchHeader::parse(record.value));
        let Some(Ok(BatchHeader { producer_id, .. })) = header else {
            return Ok(false);
        };
        if !self.window.contains(&record.index) {
            let window = record.index..end.min(record.index + WINDOW_ENTRIES);
            let found = (self.search)(window.clone())?.into_iter();
            self.aborted = found
                .map(|it| ((it.producer_id, it.first_offset), it.marker_offset))
                .collect();
            self.window = window;
        }
        let offset = Offset(record.key);
        let mut begun = self
            .aborted
            .range((producer_id, Offset(0))..=(producer_id, offset));
        Ok(begun
            .next_back()
            .is_some_and(|(_, marker)| offset < *marker))
    }
}
