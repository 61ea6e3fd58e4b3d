//! Finds and reads records in a list of segments, for the log's owner and for concurrent readers.

use std::ops::Range;

use bytes::Bytes;

use crate::error::{OutOfBounds, ReadError};
use crate::format::{CHUNK_HEADER_LENGTH, ChunkHeader, IndexEntry};
use crate::record::{EntryInfo, Record};
use crate::segment::{
    Block, Piece, ReadFile, View, Wanted, describe, parse_chunk, parse_record, parse_records,
    record_of,
};

/// Segments ordered by index, at least one, without gaps.
pub(super) trait Segments {
    type File: ReadFile;

    fn start(&self) -> u64;

    fn count(&self) -> usize;

    fn view(&self, number: usize) -> View<'_, Self::File>;

    /// Maximum length in bytes of a value that is read as a whole.
    fn value_bytes_max(&self) -> u64;

    /// Called before entries of a segment are looked up.
    async fn prepare(&self, _number: usize) -> Result<(), ReadError> {
        Ok(())
    }

    fn end(&self) -> u64 {
        self.view(self.count() - 1).end()
    }

    fn check_bounds(&self, index: u64) -> Result<(), OutOfBounds> {
        let (start, end) = (self.start(), self.end());
        if (start..end).contains(&index) {
            Ok(())
        } else {
            Err(OutOfBounds { index, start, end })
        }
    }

    /// Number of the segment that holds `index`, which must be inside the log.
    fn segment_of(&self, index: u64) -> usize {
        let (mut low, mut high) = (0, self.count() - 1);
        while low < high {
            // Most reads are of the newest records.
            let middle = if high - low > 1 {
                (low + high) / 2
            } else {
                low
            };
            if self.view(middle).end() <= index {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    async fn entry_info(&self, index: u64) -> Result<EntryInfo, ReadError> {
        self.check_bounds(index)?;
        let number = self.segment_of(index);
        self.prepare(number).await?;
        let entry = self.view(number).entry(index).await?;
        Ok(describe(index, &entry))
    }

    /// As [`Self::entry_info`], but uses the block if it contains the entry.
    async fn entry_info_in(&self, index: u64, block: &Block) -> Result<EntryInfo, ReadError> {
        self.check_bounds(index)?;
        let number = self.segment_of(index);
        self.prepare(number).await?;
        let entry = self.view(number).entry_in(index, block).await?;
        Ok(describe(index, &entry))
    }

    /// Returns the last matching record whose key is at most `key`. Afterwards `block` contains the entries
    /// around it.
    async fn last_matching(
        &self,
        key: u64,
        matches: impl Fn(&EntryInfo) -> bool,
        block: &mut Block,
    ) -> Result<Option<EntryInfo>, ReadError> {
        for number in (0..self.count()).rev() {
            let view = self.view(number);
            if view.bounds.count == 0 || view.bounds.summary.first_key > key {
                continue;
            }
            self.prepare(number).await?;
            let wanted = Wanted {
                field: |entry| entry.key,
                most: key,
                between: (view.bounds.summary.first_key, view.bounds.summary.last_key),
            };
            let all = view.base..view.end();
            let behind = view.first_above(all, wanted, block).await?;
            let mut index = behind;
            while index > self.start() {
                index -= 1;
                let entry = self.entry_info_in(index, block).await?;
                if entry.key > key {
                    // Keys never decrease along a log, so the index that led here belongs to another store.
                    return Err(view.not_written(behind));
                }
                if matches(&entry) {
                    return Ok(Some(entry));
                }
            }
            return Ok(None);
        }
        Ok(None)
    }

    async fn read_one(&self, index: u64) -> Result<Record, ReadError> {
        self.check_bounds(index)?;
        let number = self.segment_of(index);
        self.prepare(number).await?;
        let view = self.view(number);
        let entry = view.entry(index).await?;
        // Fast path: nearly every record is one valid chunk.
        let end = one_chunk_end(&entry);
        let length = self.check_span(&view, index, &entry, end)?;
        let piece = Piece::one(&view, index, entry.position, length);
        let read = view.store.read_bytes(entry.position, piece.byte_count());
        let bytes = read.await.map_err(|error| piece.error(error))?;
        match parse_chunk(&bytes, 0, index, true, None, view.framing) {
            Ok((head, _, value)) if head.is_last() => Ok(record_of(&head, index, bytes, value)),
            Ok(_) | Err(_) => Box::pin(self.read_chunks(&view, index, entry, bytes)).await,
        }
    }

    /// Reads a record that has several chunks or is corrupt. `bytes` are its first bytes, as many as a single
    /// chunk would have.
    async fn read_chunks(
        &self,
        view: &View<'_, Self::File>,
        index: u64,
        entry: IndexEntry,
        mut bytes: Bytes,
    ) -> Result<Record, ReadError> {
        let damaged = |at: u64, what| {
            let piece = Piece::one(view, index, entry.position, 0);
            piece.damaged(index, entry.position + at, what)
        };
        if is_part(&bytes, view.framing.seed) {
            let end = view.end_position(index).await?;
            let length = self.check_span(view, index, &entry, end)?;
            if end <= one_chunk_end(&entry) {
                return Err(damaged(0, "the last chunk of the record is missing"));
            }
            let piece = Piece::one(view, index, entry.position, length);
            let read = view.store.read_bytes(entry.position, piece.byte_count());
            bytes = read.await.map_err(|error| piece.error(error))?;
        }
        match parse_record(&bytes, 0, index, None, view.framing) {
            Ok(parsed) => Ok(parsed.into_record(&bytes, index)),
            Err((at, what)) => Err(damaged(at as u64, what)),
        }
    }

    /// Length of a record in the store in bytes, according to its index entry.
    fn check_span(
        &self,
        view: &View<'_, Self::File>,
        index: u64,
        entry: &IndexEntry,
        end: u64,
    ) -> Result<u64, ReadError> {
        self.check_length(index, entry.length)?;
        check_place(view, index, entry.position, end)
    }

    /// Checks that the value is short enough to be read as a whole.
    fn check_length(&self, index: u64, bytes: u64) -> Result<(), ReadError> {
        let max = self.value_bytes_max();
        if bytes > max {
            return Err(ReadError::TooLarge { index, bytes, max });
        }
        Ok(())
    }

    async fn read_many(&self, range: Range<u64>, max_bytes: u64) -> Result<Vec<Record>, ReadError> {
        let pieces = self.pieces(range, max_bytes, &mut Block::default()).await?;
        let count: u64 = pieces.iter().map(|(_, piece)| piece.results_max()).sum();
        let mut records = Vec::with_capacity(usize::try_from(count).unwrap_or_default());
        for (number, piece) in &pieces {
            let view = self.view(*number);
            let read = view.store.read_bytes(piece.position, piece.byte_count());
            let bytes = read.await.map_err(|error| piece.error(error))?;
            parse_records(piece, &bytes, &mut records)?;
        }
        Ok(records)
    }

    /// Locates the bytes of a range: segment numbers and the byte ranges in them. Entries in `block` are not
    /// read again.
    async fn pieces(
        &self,
        range: Range<u64>,
        max_bytes: u64,
        block: &mut Block,
    ) -> Result<Vec<(usize, Piece)>, ReadError> {
        let start = self.start();
        let log_end = self.end();
        if !(start..=log_end).contains(&range.start) {
            return Err(OutOfBounds {
                index: range.start,
                start,
                end: log_end,
            }
            .into());
        }
        let mut next = range.start;
        let end = range.end.min(log_end);
        let mut left = max_bytes;
        let mut pieces = Vec::new();
        while next < end {
            let number = self.segment_of(next);
            self.prepare(number).await?;
            let view = self.view(number);
            let (first_length, piece) = locate(&view, next, end, left, block).await?;
            if pieces.is_empty() {
                // This record is returned whatever `max_bytes` is.
                self.check_length(next, first_length)?;
            } else if piece.length > left {
                break;
            }
            left = left.saturating_sub(piece.length);
            next += piece.count;
            pieces.push((number, piece));
            // A byte range that ends before the end of its segment was limited by `max_bytes`.
            if next < view.end() {
                break;
            }
        }
        Ok(pieces)
    }
}

/// End position of a record in the store, if it has a single chunk.
fn one_chunk_end(entry: &IndexEntry) -> u64 {
    // A forged entry may contain any number; `check_place` rejects positions outside the store.
    let value = entry.position.saturating_add(CHUNK_HEADER_LENGTH as u64);
    value.saturating_add(entry.length)
}

/// Whether a record with more than one chunk starts there.
fn is_part(bytes: &[u8], seed: u32) -> bool {
    ChunkHeader::decode(bytes, seed).is_some_and(|(header, _)| !header.is_last())
}

/// Checks that the bytes from `position` to `end` are in the store. Only a corrupt index can point outside it;
/// without this check it could cause an allocation of any size.
fn check_place<R>(
    view: &View<'_, R>,
    index: u64,
    position: u64,
    end: u64,
) -> Result<u64, ReadError> {
    if end < position || end > view.bounds.store_length {
        let what = "the index points outside the store; \
                    close the log and delete the index file, opening rebuilds it";
        let piece = Piece::one(view, index, position, 0);
        return Err(piece.damaged(index, position, what));
    }
    Ok(end - position)
}

/// Locates records of one segment, starting with `first`: at least one, none at or after `end`, within
/// `max_bytes`. Also returns the length of the first value. Entries in `block` are not read again.
pub(crate) async fn locate<R: ReadFile>(
    view: &View<'_, R>,
    first: u64,
    end: u64,
    max_bytes: u64,
    block: &mut Block,
) -> Result<(u64, Piece), ReadError> {
    let end = end.min(view.end());
    let IndexEntry {
        position, length, ..
    } = view.entry_and_next(first, end, block).await?;
    let limit = position.saturating_add(max_bytes);
    // Record `i` fits if the next one starts within the limit, so the search is over the next ones.
    let left = u128::from(view.bounds.store_length.saturating_sub(position));
    let part = left * u128::from(end - first) / u128::from(view.end() - first);
    let wanted = Wanted {
        field: |entry| entry.position,
        most: limit,
        between: (
            position,
            position.saturating_add(u64::try_from(part).unwrap_or(u64::MAX)),
        ),
    };
    let mut stop = view.first_above(first + 1..end, wanted, block).await?;
    let mut stop_position = view.end_position_in(stop - 1, block).await?;
    if stop_position > limit && stop > first + 1 {
        stop -= 1;
        stop_position = view.end_position_in(stop - 1, block).await?;
    }
    let bytes = check_place(view, first, position, stop_position)?;
    Ok((length, Piece::of(view, first..stop, position, bytes)))
}
