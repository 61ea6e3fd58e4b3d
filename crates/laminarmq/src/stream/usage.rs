//! Measures the records of a stream in bytes: each takes its value, a header, and an entry of the index.

use crate::env::{LogEnv, poll_ready};
use crate::format::{FILE_HEADER_LENGTH, INDEX_ENTRY_LENGTH};
use crate::log::Log;

/// The durable records.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Usage {
    pub(super) end_index: u64,
    pub(super) size_bytes: u64,
    pub(super) unconsumed_bytes: u64,
}

/// The size of the records from an index on. It reads the index file only when that index changes.
#[derive(Default)]
pub(super) struct Suffix {
    first: Option<u64>,
    bytes: u64,
}

impl Suffix {
    /// `appended_bytes` is the growth of the log since the last call.
    pub(super) fn measure<E: LogEnv>(
        &mut self,
        log: &Log<E>,
        first: u64,
        appended_bytes: u64,
    ) -> u64 {
        if self.first.replace(first) == Some(first) {
            self.bytes += appended_bytes;
        } else {
            self.bytes = bytes_from(log, first);
        }
        self.bytes
    }
}

/// If the entry of the record cannot be read, its whole segment counts.
pub(super) fn bytes_from<E: LogEnv>(log: &Log<E>, first: u64) -> u64 {
    let segments = log.segments().filter(|segment| segment.end_index > first);
    let sizes = segments.map(|segment| {
        let entry = (first > segment.base_index).then(|| poll_ready(log.entry(first)).ok());
        let (index, position) = entry
            .flatten()
            .map_or((segment.base_index, FILE_HEADER_LENGTH as u64), |entry| {
                (first, entry.position)
            });
        segment.store_bytes.saturating_sub(position)
            + (segment.end_index - index) * INDEX_ENTRY_LENGTH as u64
    });
    sizes.sum()
}
