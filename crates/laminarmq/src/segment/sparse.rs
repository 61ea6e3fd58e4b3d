//! Sparse segments, in which one chunk and one index entry represent consecutive removed records: a *gap*.
//!
//! - A rewrite creates them. They are sealed from the start, and are never truncated or appended to.
//! - A *slot* is the base index plus the number of an index entry. In other segments it is the index of the record. Here
//!   the entry contains that index, and a lookup searches for it, usually with one read.
//! - All records of a gap have the same entry.

use std::io::{self, IoSlice};
use std::ops::Range;

use super::read::Extent;
use super::{Block, Framing, ReadFile, Segment, View, Wanted, entry_of};
use crate::env::LogFile;
use crate::error::ReadError;
use crate::format::{ChunkHeader, IndexEntry, chunk};
use crate::record::Append;

/// A record or a gap.
#[derive(Debug, Clone)]
pub(crate) struct Span {
    pub(crate) records: Range<u64>,
    pub(crate) entry: IndexEntry,
    /// End of its bytes in the store.
    pub(crate) end_position: u64,
}

/// Returns the entry of record `number` of a segment in the form in which the index stores it.
pub(crate) fn stored_entry(entry: IndexEntry, number: u64, framing: Framing) -> IndexEntry {
    if !framing.is_sparse {
        return entry;
    }
    let length = entry.length | number << 32;
    IndexEntry { length, ..entry }
}

/// The number of the first record of a stored entry.
fn number_of(entry: &IndexEntry) -> u64 {
    entry.length >> 32
}

impl<R: ReadFile> View<'_, R> {
    /// Returns the record or the gap that has this index, in a sparse segment.
    pub(crate) async fn sparse_span(
        &self,
        index: u64,
        block: &mut Block,
    ) -> Result<Span, ReadError> {
        if !(self.base..self.end()).contains(&index) {
            return Err(ReadError::Truncated);
        }
        if let Some(gap) = self.entries.recent_gap(index) {
            return Ok(gap);
        }
        let wanted = Wanted {
            field: number_of,
            most: index - self.base,
            between: (0, self.end() - self.base),
        };
        let after = self.first_slot_above(self.slots(), wanted, block).await?;
        if after == self.base {
            return Err(self.not_written(after));
        }
        let stored = self.slot_entry_in(after - 1, block).await?;
        let (end, end_position) = self.slot_start(after, block).await?;
        let length = stored.length & u64::from(u32::MAX);
        let span = Span {
            records: self.base.saturating_add(number_of(&stored))..end,
            entry: IndexEntry { length, ..stored },
            end_position,
        };
        if !span.records.contains(&index) {
            return Err(self.not_written(after - 1));
        }
        if end - span.records.start > 1 {
            self.entries.set_recent_gap(span.clone());
        }
        Ok(span)
    }

    /// As [`Self::sparse_span`], for a single lookup. Boxed, so that the futures of lookups in other segments stay small.
    pub(super) async fn find_span(&self, index: u64) -> Result<Span, ReadError> {
        Box::pin(async { self.sparse_span(index, &mut Block::default()).await }).await
    }

    /// Returns the index and the position of the first record of a slot, which may be the end of the segment.
    pub(super) async fn slot_start(
        &self,
        slot: u64,
        block: &Block,
    ) -> Result<(u64, u64), ReadError> {
        if slot == self.slots().end {
            return Ok((self.end(), self.bounds.store_length));
        }
        let entry = self.slot_entry_in(slot, block).await?;
        let index = self.base.saturating_add(number_of(&entry));
        Ok((index.min(self.end()), entry.position))
    }
}

impl<F: LogFile> Segment<F> {
    /// Appends a chunk to a new sparse segment: a record, or a gap if there are several `records`. After an error the files
    /// are of no use.
    pub(crate) async fn append_sparse(
        &mut self,
        record: &Append<'_>,
        records: u64,
    ) -> io::Result<()> {
        let index = self.end();
        let position = self.store_length;
        let mut summary = self.summary;
        let mut header = ChunkHeader {
            flags: chunk::FIRST | chunk::LAST,
            length: u32::try_from(record.value_len()).expect("callers check the record's length"),
            checksum: self.framing.values.of_pieces(record.value),
            ..record.chunk_header(index, index, summary.last_chunk_crc)
        };
        if records > 1 {
            header.flags = chunk::GAP;
            header.behind = u32::try_from(records).expect("at most the number in the file header");
        }
        let (bytes, crc) = header.encode(self.framing.seed);
        for piece in [&bytes[..]].iter().chain(record.value) {
            self.files.store.append(&mut [IoSlice::new(piece)]).await?;
        }
        let entry = entry_of(&Extent::begin(header, crc), position, summary.max_timestamp);
        let entry = stored_entry(entry, index - self.base(), self.framing);
        summary.push(self.count == 0, &entry, (position, crc));
        summary.skipped += records - 1;
        self.appended(&[entry], position + header.stored_length(), summary);
        Ok(())
    }
}
