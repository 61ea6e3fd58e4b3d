//! Lookups in one segment, for its owner and for concurrent readers.

use std::io;
use std::ops::Range;

use bytes::Bytes;

use super::entries::{Bounds, Entries, Place};
use super::read::{Piece, check_chunk};
use super::{Block, Framing, Segment, Summary};
use crate::env::{LogFile, ReadAt};
use crate::error::{Damage, ReadError};
use crate::format::{
    CHUNK_HEADER_LENGTH, ChunkHeader, FILE_HEADER_LENGTH, INDEX_ENTRY_LENGTH, IndexEntry,
    index_entry_position,
};
use crate::limits::SEARCH_BLOCK_ENTRIES;
use crate::record::EntryInfo;

/// A readable file, either the owner's handle or a reader's.
pub(crate) trait ReadFile {
    /// Returns exactly `length` bytes from `position`.
    async fn read_bytes(&self, position: u64, length: usize) -> io::Result<Bytes>;
}

impl<F: LogFile> ReadFile for F {
    #[inline(always)]
    fn read_bytes(&self, position: u64, length: usize) -> impl Future<Output = io::Result<Bytes>> {
        self.read_at(position, length)
    }
}

/// Read-only file handle of a reader that runs concurrently with the owner.
#[derive(Debug, Clone)]
pub(crate) struct ReaderFile<R>(pub(crate) R);

impl<R: ReadAt> ReadFile for ReaderFile<R> {
    async fn read_bytes(&self, position: u64, length: usize) -> io::Result<Bytes> {
        self.0.read_at(position, length)
    }
}

/// State of a segment at one point in time.
#[derive(Debug)]
pub(crate) struct View<'a, R> {
    pub(crate) base: u64,
    pub(crate) framing: Framing,
    pub(crate) bounds: Bounds,
    pub(crate) entries: &'a Entries,
    pub(crate) store: &'a R,
    pub(crate) index: &'a R,
}

impl<R> Clone for View<'_, R> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<R> Copy for View<'_, R> {}

const INDEX_REBUILDS: &str = "the index entry is corrupt;  \
                              close the log and delete the index file, opening rebuilds it";
const INDEX_SHORT: &str = "the index file is too short; \
                           close the log and delete that file, opening rebuilds it";

impl<R: ReadFile> View<'_, R> {
    /// One past the last record.
    pub(crate) fn end(&self) -> u64 {
        self.slots().end + self.bounds.summary.skipped
    }

    /// The indices of the records, unless the segment is [sparse](super::sparse).
    pub(super) fn slots(&self) -> Range<u64> {
        self.base..self.base + self.bounds.count
    }

    /// Returns one entry, from memory or from the file.
    pub(crate) async fn entry(&self, index: u64) -> Result<IndexEntry, ReadError> {
        if self.framing.is_sparse {
            return Ok(self.find_span(index).await?.entry);
        }
        self.slot_entry(index).await
    }

    /// Returns the entry of a slot as it is stored.
    #[inline]
    pub(super) async fn slot_entry(&self, slot: u64) -> Result<IndexEntry, ReadError> {
        // The owner checks the bounds; for a concurrent reader they may have changed since.
        if !self.slots().contains(&slot) {
            return Err(ReadError::Truncated);
        }
        let number = slot - self.base;
        if let Some(entry) = self.entries.get(number) {
            return Ok(entry);
        }
        let mut found = self.read_entries(number, 1).await?;
        Ok(found.pop().expect("one entry was read"))
    }

    /// Returns the entry of record `index`, and the end of the record in the store.
    pub(crate) async fn span(&self, index: u64) -> Result<(IndexEntry, u64), ReadError> {
        if self.framing.is_sparse {
            let span = self.find_span(index).await?;
            return Ok((span.entry, span.end_position));
        }
        // For a concurrent reader, a truncation may have removed the record from the previous segment.
        let number = index.checked_sub(self.base).ok_or(ReadError::Truncated)?;
        if let Some(found) = self.entries.get_with_end(number) {
            return Ok(found);
        }
        Ok((self.entry(index).await?, self.end_position(index).await?))
    }

    /// End of record `index` in the store.
    pub(crate) async fn end_position(&self, index: u64) -> Result<u64, ReadError> {
        if self.framing.is_sparse {
            Ok(self.find_span(index).await?.end_position)
        } else if index + 1 < self.end() {
            Ok(self.entry(index + 1).await?.position)
        } else {
            Ok(self.bounds.store_length)
        }
    }

    /// Error for an entry of record `index` that contradicts other entries, although its check value may match.
    pub(crate) fn not_written(&self, index: u64) -> ReadError {
        ReadError::from(Damage {
            segment: self.base,
            index,
            position: index_entry_position(index - self.base),
            what: INDEX_REBUILDS,
        })
    }

    /// Reads `count` entries from the file, starting with entry number `number`.
    pub(crate) async fn read_entries(
        &self,
        number: u64,
        count: u64,
    ) -> Result<Vec<IndexEntry>, ReadError> {
        let bytes = self.read_entry_bytes(number, count).await?;
        let mut entries = Vec::with_capacity(bytes.len() / INDEX_ENTRY_LENGTH);
        // Bytes first in the `zip`: after the last of them there may be no next index.
        for (bytes, index) in bytes
            .as_chunks::<INDEX_ENTRY_LENGTH>()
            .0
            .iter()
            .zip(self.base + number..)
        {
            let entry = IndexEntry::decode(bytes, index);
            entries.push(entry.ok_or_else(|| self.not_written(index))?);
        }
        Ok(entries)
    }

    /// As [`Self::read_entries`], but returns the encoded entries.
    pub(crate) async fn read_entry_bytes(
        &self,
        number: u64,
        count: u64,
    ) -> Result<Bytes, ReadError> {
        let position = index_entry_position(number);
        let segment = self.base;
        let io = |source| ReadError::Io {
            segment,
            position,
            source,
        };
        let count = usize::try_from(count).map_err(|error| io(io::Error::other(error)))?;
        let read = self
            .index
            .read_bytes(position, count * INDEX_ENTRY_LENGTH)
            .await;
        read.map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => ReadError::from(Damage {
                segment,
                index: segment + number,
                position,
                what: INDEX_SHORT,
            }),
            _ => io(error),
        })
    }

    /// Replaces the content of `places` with the positions of the records from `first`, which is in the segment: at
    /// least one, at most `most`.
    pub(crate) async fn places(
        &self,
        first: u64,
        most: usize,
        places: &mut Vec<Place>,
    ) -> Result<(), ReadError> {
        places.clear();
        if self.framing.is_sparse {
            places.push(Place::from(&self.find_span(first).await?.entry));
            return Ok(());
        }
        self.entries.places(first - self.base, most, places);
        if !places.is_empty() {
            return Ok(());
        }
        let in_file = self.entries.range().start.saturating_sub(first - self.base);
        let read = self.read_entries(first - self.base, in_file.min(most as u64));
        match Box::pin(read).await {
            Ok(entries) => places.extend(entries.iter().map(Place::from)),
            // The corrupt entry may be another one of them.
            Err(_) => places.push(Place::from(&self.entry(first).await?)),
        }
        Ok(())
    }

    /// Returns the first index in `[low, high)` for which `is_before` is false, or `high`. `is_before` must be true
    /// up to some entry and false after it.
    pub(crate) async fn partition_point(
        &self,
        low: u64,
        high: u64,
        is_before: impl FnMut(&IndexEntry) -> bool,
    ) -> Result<u64, ReadError> {
        if !self.framing.is_sparse {
            return self.slot_partition_point(low, high, is_before).await;
        }
        let slot = self
            .slot_partition_point(self.base, self.slots().end, is_before)
            .await?;
        let (index, _) = self.slot_start(slot, &Block::default()).await?;
        Ok(index.min(high).max(low))
    }

    async fn slot_partition_point(
        &self,
        mut low: u64,
        mut high: u64,
        mut is_before: impl FnMut(&IndexEntry) -> bool,
    ) -> Result<u64, ReadError> {
        let base = self.base;
        let numbers = low - base..high - base;
        let in_memory = self.entries.partition_point(numbers, &mut is_before);
        if let Some(number) = in_memory {
            return Ok(base + number);
        }
        while low < high && high - low > SEARCH_BLOCK_ENTRIES {
            let middle = low + (high - low) / 2;
            if is_before(&self.slot_entry(middle).await?) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        // Entries that are not in memory are in the file, but the reverse does not hold.
        if low < high && self.entries.get(low - base).is_none() {
            let held = self.entries.range().start.max(low - base);
            let in_file = held.min(high - base) - (low - base);
            let entries = self.read_entries(low - base, in_file).await?;
            let before = entries.iter().take_while(|entry| is_before(entry)).count() as u64;
            low += before;
            if before < in_file {
                return Ok(low);
            }
        }
        while low < high && is_before(&self.slot_entry(low).await?) {
            low += 1;
        }
        Ok(low)
    }

    /// Returns the verified first chunk header of record `index`, at the `position` from its entry, and the
    /// header's checksum.
    pub(crate) async fn chunk_header(
        &self,
        index: u64,
        position: u64,
    ) -> Result<(ChunkHeader, u32), ReadError> {
        self.chunk(index, position, true).await
    }

    /// Checks that `bytes` are a chunk header of record `index`, see [`check_chunk`].
    pub(crate) fn check_header(
        &self,
        bytes: &[u8],
        index: u64,
        is_first: bool,
        link: Option<u32>,
        left: u64,
    ) -> Result<(ChunkHeader, u32), &'static str> {
        check_chunk(
            ChunkHeader::decode(bytes, self.framing.seed),
            index,
            is_first,
            link,
            left,
        )
    }

    async fn chunk(
        &self,
        index: u64,
        position: u64,
        is_first: bool,
    ) -> Result<(ChunkHeader, u32), ReadError> {
        let length = CHUNK_HEADER_LENGTH as u64;
        let piece = Piece::one(self, index, position, length);
        let read = self.store.read_bytes(position, CHUNK_HEADER_LENGTH).await;
        let bytes = read.map_err(|error| piece.error(error))?;
        let left = self.bounds.store_length.saturating_sub(position);
        self.check_header(&bytes, index, is_first, None, left)
            .map_err(|what| piece.damaged(index, position, what))
    }

    /// Position and checksum of the header of the last chunk of record `index`.
    pub(crate) async fn last_chunk(&self, index: u64) -> Result<(u64, u32), ReadError> {
        let mut position = self.entry(index).await?.position;
        let (mut header, mut crc) = self.chunk(index, position, true).await?;
        while !header.is_last() {
            position += header.stored_length();
            (header, crc) = self.chunk(index, position, false).await?;
        }
        Ok((position, crc))
    }
}

impl<F: LogFile> Segment<F> {
    /// Returns the length and the summary of the store after a truncation to the records below `end`.
    pub(crate) async fn cut_at(&self, end: u64) -> Result<(u64, Summary), ReadError> {
        let view = self.view();
        let base = self.base();
        if self.framing.is_sparse {
            let what = "the next segment begins inside this sparse segment";
            return Err(Piece::one(&view, end, 0, 0).damaged(end, 0, what));
        }
        if end == base {
            let length = FILE_HEADER_LENGTH as u64;
            return Ok((length, Summary::empty(self.header_crc)));
        }
        let first = view.entry(base).await?;
        let (last, position) = view.span(end - 1).await?;
        let last_chunk = view.last_chunk(end - 1).await?;
        let extra_chunks = self.extra_chunks_below(end, position).await?;
        Ok((
            position,
            Summary::of(&first, &last, last_chunk, extra_chunks),
        ))
    }

    /// Number of chunks in addition to one per record, for the records below `end`, which end at `position`.
    async fn extra_chunks_below(&self, end: u64, position: u64) -> Result<u64, ReadError> {
        if self.summary.extra_chunks == 0 {
            return Ok(0);
        }
        let header = CHUNK_HEADER_LENGTH as u64;
        let mut number = 0;
        let kept = end - self.base();
        let mut one_per_record = FILE_HEADER_LENGTH as u64 + kept * header;
        let view = self.view();
        while number < kept {
            let entry = match self.entries.get(number) {
                Some(entry) => entry,
                None => view.entry(self.base() + number).await?,
            };
            one_per_record += entry.length;
            number += 1;
        }
        Ok(position.saturating_sub(one_per_record) / header)
    }
}

/// Converts an entry to the public type.
pub(crate) fn describe(index: u64, entry: &IndexEntry) -> EntryInfo {
    EntryInfo {
        index,
        position: entry.position,
        length: entry.length,
        checksum: entry.checksum,
        key: entry.key,
        max_timestamp: entry.max_timestamp,
        term: entry.term,
        kind: entry.kind,
        flags: entry.flags,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::poll_ready;

    /// A file that must not be read.
    struct NoFile;

    impl ReadFile for NoFile {
        async fn read_bytes(&self, _position: u64, _length: usize) -> io::Result<Bytes> {
            Err(io::Error::other("not asked for"))
        }
    }

    /// While the owner truncates, a lookup may reach a segment that starts after the record.
    #[test]
    fn a_record_outside_the_segment_is_truncated() {
        let bounds = Bounds {
            count: 0,
            store_length: FILE_HEADER_LENGTH as u64,
            summary: Summary::empty(0),
        };
        let view = View {
            base: 60,
            framing: Framing::new(60, crate::checksum::ValueChecksum::CRC32C),
            bounds,
            entries: &Entries::new(bounds),
            store: &NoFile,
            index: &NoFile,
        };
        for index in [0, 59, 60, 61, u64::MAX - 1] {
            let entry = poll_ready(view.entry(index));
            assert!(matches!(entry, Err(ReadError::Truncated)), "{index}");
            let span = poll_ready(view.span(index));
            assert!(matches!(span, Err(ReadError::Truncated)), "{index}");
        }
    }
}
