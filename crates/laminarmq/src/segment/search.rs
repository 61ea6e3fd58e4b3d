//! Interpolation search in a segment's index, with few reads.
//!
//! Keys and positions grow evenly along most segments. So a search reads a block of entries around the estimated
//! position of the value, and usually finds it there. Later lookups of the same operation use the entries in that
//! block.

use std::ops::Range;

use bytes::Bytes;

use super::view::{ReadFile, View};
use crate::error::ReadError;
use crate::format::{INDEX_ENTRY_LENGTH, IndexEntry};
use crate::limits::SEARCH_BLOCK_ENTRIES;

/// Consecutive index entries that an operation has read from the file. They are verified when they are used.
#[derive(Debug, Default)]
pub(crate) struct Block {
    /// Slot of the first entry.
    first: u64,
    bytes: Bytes,
}

impl Block {
    fn range(&self) -> Range<u64> {
        self.first..self.first + (self.bytes.len() / INDEX_ENTRY_LENGTH) as u64
    }

    /// Returns the bytes of the entry of record `index`, if the block contains it.
    fn get(&self, index: u64) -> Option<&[u8]> {
        let number = usize::try_from(index.checked_sub(self.first)?).ok()?;
        let (entries, _) = self.bytes.as_chunks::<INDEX_ENTRY_LENGTH>();
        Some(entries.get(number)?)
    }
}

/// A field of index entries that never decreases along a segment, and the value to search for.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Wanted {
    pub(crate) field: fn(&IndexEntry) -> u64,
    pub(crate) most: u64,
    /// Approximate values of the field at both ends of the searched range.
    pub(crate) between: (u64, u64),
}

impl Wanted {
    fn is_at_most(&self, entry: &IndexEntry) -> bool {
        (self.field)(entry) <= self.most
    }

    /// Estimated position of the value in `range`, if the field grows evenly.
    fn estimate(&self, range: &Range<u64>) -> u64 {
        let (low, high) = self.between;
        let count = range.end - range.start;
        let part = u128::from(self.most.saturating_sub(low)) * u128::from(count);
        let part = part / (u128::from(high.saturating_sub(low)) + 1);
        let steps = u64::try_from(part).unwrap_or(u64::MAX);
        range.start + steps.min(count - 1)
    }
}

impl<R: ReadFile> View<'_, R> {
    /// As [`View::entry`], but uses the block if it contains the entry.
    pub(crate) async fn entry_in(
        &self,
        index: u64,
        block: &Block,
    ) -> Result<IndexEntry, ReadError> {
        if self.framing.is_sparse {
            return Ok(self.find_span(index).await?.entry);
        }
        self.slot_entry_in(index, block).await
    }

    /// As [`View::slot_entry`], but uses the block if it contains the entry.
    pub(super) async fn slot_entry_in(
        &self,
        slot: u64,
        block: &Block,
    ) -> Result<IndexEntry, ReadError> {
        match block.get(slot) {
            Some(bytes) if self.slots().contains(&slot) => {
                IndexEntry::decode(bytes, slot).ok_or_else(|| self.not_written(slot))
            }
            _ => self.slot_entry(slot).await,
        }
    }

    /// As [`View::end_position`], but uses the block if it contains the entry.
    pub(crate) async fn end_position_in(
        &self,
        index: u64,
        block: &Block,
    ) -> Result<u64, ReadError> {
        if self.framing.is_sparse {
            Ok(self.find_span(index).await?.end_position)
        } else if index + 1 < self.end() {
            Ok(self.entry_in(index + 1, block).await?.position)
        } else {
            Ok(self.bounds.store_length)
        }
    }

    /// Reads a block of entries of `range`, which must be in the index file, including the entry of record `index`.
    async fn read_block(
        &self,
        index: u64,
        range: &Range<u64>,
        block: &mut Block,
    ) -> Result<(), ReadError> {
        // The next lookups are mostly for later entries.
        let first = range
            .start
            .max(index.saturating_sub(SEARCH_BLOCK_ENTRIES / 4));
        let end = range.end.min(first + SEARCH_BLOCK_ENTRIES);
        let first = range.start.max(end.saturating_sub(SEARCH_BLOCK_ENTRIES));
        let bytes = self.read_entry_bytes(first - self.base, end - first).await;
        *block = match bytes {
            Ok(bytes) => Block { first, bytes },
            // The file may still have this single entry.
            Err(_) => Block {
                first: index,
                bytes: self.read_entry_bytes(index - self.base, 1).await?,
            },
        };
        Ok(())
    }

    /// Returns the entry of record `index`. The same read loads as many of the following entries up to `end` as fit
    /// into a block.
    pub(crate) async fn entry_and_next(
        &self,
        index: u64,
        end: u64,
        block: &mut Block,
    ) -> Result<IndexEntry, ReadError> {
        if !(self.base..self.end()).contains(&index) {
            return Err(ReadError::Truncated);
        }
        if self.framing.is_sparse {
            return Ok(Box::pin(self.sparse_span(index, block)).await?.entry);
        }
        if let Some(entry) = self.entries.get(index - self.base) {
            return Ok(entry);
        }
        if block.get(index).is_none() {
            let in_file = self.base + self.entries.range().start;
            // Including the entry after the last one, whose position is the end of the last record.
            let range = index..in_file.min(end + 1).max(index + 1);
            Box::pin(self.read_block(index, &range, block)).await?;
        }
        self.entry_in(index, block).await
    }

    /// Returns the first index in `range` whose field is larger than the wanted value, or the end of `range`.
    pub(crate) async fn first_above(
        &self,
        range: Range<u64>,
        wanted: Wanted,
        block: &mut Block,
    ) -> Result<u64, ReadError> {
        if !self.framing.is_sparse {
            return self.first_slot_above(range, wanted, block).await;
        }
        let slot = self.first_slot_above(self.slots(), wanted, block).await?;
        let (index, _) = self.slot_start(slot, block).await?;
        Ok(index.min(range.end).max(range.start))
    }

    /// As [`Self::first_above`], for a range of slots.
    pub(super) async fn first_slot_above(
        &self,
        mut range: Range<u64>,
        wanted: Wanted,
        block: &mut Block,
    ) -> Result<u64, ReadError> {
        let base = self.base;
        let in_memory = |range: Range<u64>| {
            let numbers = range.start - base..range.end - base;
            let found = self
                .entries
                .partition_point(numbers, |entry| wanted.is_at_most(entry));
            found.map(|number| base + number)
        };
        if let Some(found) = in_memory(range.clone()) {
            return Ok(found);
        }
        // Entries that are not in memory are in the file, but the reverse does not hold.
        let held = base + self.entries.range().start;
        if range.contains(&held) {
            match in_memory(held..range.end) {
                Some(found) if found > held => return Ok(found),
                Some(_) => range.end = held,
                // The entries were written and dropped from memory in the meantime.
                None => {}
            }
        }
        Box::pin(self.first_above_in_file(range, wanted, block)).await
    }

    async fn first_above_in_file(
        &self,
        mut range: Range<u64>,
        mut wanted: Wanted,
        block: &mut Block,
    ) -> Result<u64, ReadError> {
        let mut halve = false;
        while !range.is_empty() {
            let known = block.range();
            let known = known.start.max(range.start)..known.end.min(range.end);
            if known.is_empty() {
                // A binary search step every other time, so that a field that grows unevenly needs at most twice
                // the reads of a binary search.
                let index = if halve {
                    range.start + (range.end - range.start) / 2
                } else {
                    wanted.estimate(&range)
                };
                halve = !halve;
                self.read_block(index, &range, block).await?;
                continue;
            }
            let (mut low, mut high) = (known.start, known.end);
            while low < high {
                let middle = low + (high - low) / 2;
                if wanted.is_at_most(&self.slot_entry_in(middle, block).await?) {
                    low = middle + 1;
                } else {
                    high = middle;
                }
            }
            if low == known.start {
                wanted.between.1 = (wanted.field)(&self.slot_entry_in(low, block).await?);
                range.end = low;
            } else if low == known.end {
                wanted.between.0 = (wanted.field)(&self.slot_entry_in(low - 1, block).await?);
                range.start = low;
            } else {
                return Ok(low);
            }
        }
        Ok(range.start)
    }
}
