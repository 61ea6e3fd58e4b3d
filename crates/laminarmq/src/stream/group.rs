//! Appends that are written together, and the mark of their batches.

use super::limits::OVERHEAD_BYTES;
use crate::env::{SegmentEnv, poll_ready};
use crate::error::AppendError;
use crate::log::Log;
use crate::record::Append;

/// In the caller's flags of a record: its batch continues with the next record.
pub(super) const BATCH_CONTINUES: u8 = 0x80;

/// Whole batches. A single record is a batch of its own.
#[derive(Default)]
pub(super) struct Group {
    values: Vec<u8>,
    records: Vec<Member>,
}

struct Member {
    length: usize,
    flags: u8,
}

impl Group {
    pub(super) fn len(&self) -> u64 {
        self.records.len() as u64
    }

    pub(super) fn value_bytes(&self) -> u64 {
        self.values.len() as u64
    }

    /// The share of the buffer that the group takes.
    pub(super) fn bytes(&self) -> usize {
        self.values.len() + self.records.len() * OVERHEAD_BYTES
    }

    /// Adds a record that begins a batch.
    pub(super) fn push(&mut self, value: &[u8]) {
        self.values.extend_from_slice(value);
        self.records.push(Member {
            length: value.len(),
            flags: 0,
        });
    }

    /// Adds a record to the last batch.
    pub(super) fn continue_batch(&mut self, value: &[u8]) {
        if let Some(last) = self.records.last_mut() {
            last.flags = BATCH_CONTINUES;
        }
        self.push(value);
    }

    pub(super) fn extend(&mut self, mut later: Self) {
        if self.records.is_empty() {
            *self = later;
        } else {
            self.values.append(&mut later.values);
            self.records.append(&mut later.records);
        }
    }

    /// Returns the index of the first record.
    pub(super) fn append_to<E: SegmentEnv>(&self, log: &mut Log<E>) -> Result<u64, AppendError> {
        let mut rest = &self.values[..];
        let values = Vec::from_iter(self.records.iter().map(|record| {
            [rest
                .split_off(..record.length)
                .expect("each record has its value")]
        }));
        let head = next_head(log);
        let records = self
            .records
            .iter()
            .zip(&values)
            .map(|(record, value)| Append {
                flags: record.flags,
                value,
                ..head
            });
        Ok(poll_ready(log.append_many(&Vec::from_iter(records)))?.start)
    }
}

/// The fields of the next record. Its key continues those of a log that a [`Log`] has begun.
pub(super) fn next_head<E: SegmentEnv>(log: &Log<E>) -> Append<'static> {
    Append {
        key: log.last_key(),
        timestamp: log.now_ms(),
        ..Append::default()
    }
}
