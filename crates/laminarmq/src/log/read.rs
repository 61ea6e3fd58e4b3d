//! Reads and lookups by the log's owner.

use std::ops::Range;
use std::sync::atomic::Ordering;

use super::lookup::Segments;
use super::times;
use super::{IndexCache, Log};
use crate::env::SegmentEnv;
use crate::error::ReadError;
use crate::record::{EntryInfo, Record};
use crate::segment::{Block, View};

impl<E: SegmentEnv> Segments for Log<E> {
    type File = E::File;

    fn start(&self) -> u64 {
        self.start
    }

    fn count(&self) -> usize {
        self.segments.len()
    }

    fn view(&self, number: usize) -> View<'_, E::File> {
        self.segments[number].view()
    }

    fn value_bytes_max(&self) -> u64 {
        self.options.record_bytes_max
    }

    /// Loads a segment's entries into memory if [`IndexCache`] requires it.
    async fn prepare(&self, number: usize) -> Result<(), ReadError> {
        let most = match self.options.index_cache {
            IndexCache::Recent => return Ok(()),
            IndexCache::Segments(most) => most,
            IndexCache::All => usize::MAX,
        };
        let segment = &self.segments[number];
        let is_write = number + 1 == self.segments.len();
        if most == 0 && !is_write {
            return Ok(());
        }
        let now = self.lookups.fetch_add(1, Ordering::Relaxed);
        segment.used_at.store(now, Ordering::Relaxed);
        if segment.entries.range().start == 0 {
            return Ok(());
        }
        segment.load_entries().await?;
        self.forget_unused_indexes(most);
        Ok(())
    }
}

impl<E: SegmentEnv> Log<E> {
    /// Keeps the entries of at most `most` sealed segments in memory, the most recently used ones.
    fn forget_unused_indexes(&self, most: usize) {
        let sealed = self.segments.iter().take(self.segments.len() - 1);
        // Entries that are not in the index file yet must stay in memory.
        let may_go = sealed.filter(|segment| segment.entries_written == segment.count);
        let mut held: Vec<_> = may_go
            .filter(|segment| !segment.entries.range().is_empty())
            .collect();
        held.sort_by_key(|segment| std::cmp::Reverse(segment.used_at.load(Ordering::Relaxed)));
        for segment in held.iter().skip(most) {
            segment.entries.forget_all();
        }
    }

    /// Returns the index entry of a record without reading the store. The newest entries, and those selected by
    /// [`IndexCache`], are in memory; others need one small read.
    ///
    /// # Errors
    ///
    /// [`ReadError::OutOfBounds`] outside `[start_index, end_index)`.
    pub async fn entry(&self, index: u64) -> Result<EntryInfo, ReadError> {
        self.entry_info(index).await
    }

    /// Returns the last record whose key is at most `key`. If keys are the first offset of each record, this is
    /// the record that contains the offset `key`.
    ///
    /// # Errors
    ///
    /// As [`Log::entry`].
    pub async fn last_with_key_at_most(&self, key: u64) -> Result<Option<EntryInfo>, ReadError> {
        let mut block = Block::default();
        self.last_matching(key, |_| true, &mut block).await
    }

    /// As [`Log::last_with_key_at_most`], but only for records of one kind. Records of other kinds between the
    /// result and the position of the key are skipped one by one.
    ///
    /// # Errors
    ///
    /// As [`Log::entry`].
    pub async fn last_of_kind_with_key_at_most(
        &self,
        kind: u8,
        key: u64,
    ) -> Result<Option<EntryInfo>, ReadError> {
        let of_kind = |entry: &EntryInfo| entry.kind == kind;
        let mut block = Block::default();
        self.last_matching(key, of_kind, &mut block).await
    }

    /// Returns the first record whose timestamp is at or after `timestamp`. Uses a binary search, except if the
    /// log starts inside a segment: then the headers of records may have to be read one by one.
    ///
    /// # Errors
    ///
    /// As [`Log::entry`].
    pub async fn first_at_or_after_time(
        &self,
        timestamp: i64,
    ) -> Result<Option<EntryInfo>, ReadError> {
        times::first_at_or_after(self, 0..u64::MAX, timestamp).await
    }

    /// Returns one record.
    ///
    /// # Errors
    ///
    /// [`ReadError::OutOfBounds`] outside `[start_index, end_index)`; [`ReadError::Damaged`] if the stored bytes
    /// are corrupt; [`ReadError::TooLarge`] if the value is longer than `record_bytes_max`, which is possible
    /// for a streamed record: see [`Log::record_reader`].
    pub async fn read(&self, index: u64) -> Result<Record, ReadError> {
        self.read_one(index).await
    }

    /// Returns the records of `range` in order, with one read per segment; their values share the buffer of that
    /// read. A range that ends after the log is shortened to its end. Returns at least one record, then as many
    /// as fit into `max_bytes`. The stored size counts: the value and 56 bytes per chunk; a record that was
    /// appended as a whole has one chunk. Of consecutive [removed](crate::Rewrite::Remove) records, it returns the last one.
    ///
    /// # Errors
    ///
    /// [`ReadError::OutOfBounds`] if `range.start` is outside `[start_index, end_index]`; [`ReadError::Damaged`]
    /// if the stored bytes are corrupt; [`ReadError::TooLarge`] if the first record is longer than
    /// `record_bytes_max`.
    pub async fn read_range(
        &self,
        range: Range<u64>,
        max_bytes: u64,
    ) -> Result<Vec<Record>, ReadError> {
        self.read_many(range, max_bytes).await
    }
}
