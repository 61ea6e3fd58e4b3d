//! Reads that are planned by the log's owner and run concurrently with it.

use std::fmt;
use std::io::ErrorKind;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::Log;
use super::lookup::Segments;
use crate::env::{LogEnv, LogFile, ReadAt, ReaderOf};
use crate::error::ReadError;
use crate::limits::{READ_AHEAD_BYTES_MAX, READ_AHEAD_FROM_BYTES, READ_AHEAD_READS};
use crate::record::{EntryInfo, Record};
use crate::segment::{Block, Piece, parse_records};

/// A read planned by the log's owner that can run on any thread: file handles, byte ranges, and the
/// expected records.
///
/// The planned records stay readable while the log grows, rolls, or is dropped. After a truncation the
/// plan returns the records that were there when it was created, or [`ReadError::Truncated`].
pub struct ReadPlan<E: LogEnv> {
    parts: Vec<(ReaderOf<E>, Piece)>,
    truncations: Arc<AtomicU64>,
    planned_at: u64,
}

impl<E: LogEnv> fmt::Debug for ReadPlan<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pieces = self.parts.iter().map(|(_, piece)| piece);
        f.debug_list().entries(pieces).finish()
    }
}

impl<E: LogEnv> Log<E> {
    /// Plans a [`Log::read_range`] without reading data.
    ///
    /// # Errors
    ///
    /// As [`Log::read_range`], as far as the index is concerned.
    pub async fn plan(&self, range: Range<u64>, max_bytes: u64) -> Result<ReadPlan<E>, ReadError> {
        self.plan_in(range, max_bytes, &mut Block::default()).await
    }

    /// Plans a read from the last record whose key is at most `key` up to the record `end`, and returns the index
    /// entry of the first one. Returns `None` if there is no such record. Usually needs a single read of the index.
    ///
    /// # Errors
    ///
    /// As [`Log::plan`].
    pub async fn plan_from_key(
        &self,
        key: u64,
        end: u64,
        max_bytes: u64,
    ) -> Result<Option<(EntryInfo, ReadPlan<E>)>, ReadError> {
        let mut block = Block::default();
        let Some(first) = self.last_matching(key, |_| true, &mut block).await? else {
            return Ok(None);
        };
        let range = first.index..end;
        let plan = self.plan_in(range, max_bytes, &mut block).await?;
        Ok(Some((first, plan)))
    }

    async fn plan_in(
        &self,
        range: Range<u64>,
        max_bytes: u64,
        block: &mut Block,
    ) -> Result<ReadPlan<E>, ReadError> {
        let pieces = self.pieces(range, max_bytes, block).await?;
        let mut parts = Vec::with_capacity(pieces.len());
        for (number, piece) in pieces {
            let mut reader = self.segments[number].files.store.reader();
            reader.hold().map_err(|error| piece.error(error))?;
            parts.push((reader, piece));
        }
        Ok(ReadPlan {
            parts,
            truncations: Arc::clone(&self.truncations),
            planned_at: self.truncations.load(Ordering::SeqCst),
        })
    }
}

impl<E: LogEnv> ReadPlan<E> {
    /// Indices of the planned records.
    #[must_use]
    pub fn range(&self) -> Range<u64> {
        let first = self.parts.first().map_or(0, |(_, piece)| piece.first_index);
        let end = self
            .parts
            .last()
            .map_or(0, |(_, piece)| piece.first_index + piece.count);
        first..end
    }

    /// Number of bytes to read, chunk headers included.
    #[must_use]
    pub fn byte_len(&self) -> u64 {
        self.parts.iter().map(|(_, piece)| piece.length).sum()
    }

    /// Asks the disk for the planned bytes, and does not wait for them. Call it for all of several plans before the first one is read.
    pub fn prefetch(&self) {
        for (reader, piece) in &self.parts {
            reader.read_ahead(piece.position..piece.position + piece.length);
        }
    }

    /// Returns a job that loads the following records from the disk, unless the read is short. Run it after the read; it blocks.
    #[must_use]
    pub fn read_ahead(&self) -> Option<impl FnOnce() + Send + use<E>> {
        let is_long = self.byte_len() >= READ_AHEAD_FROM_BYTES;
        let (reader, last) = self.parts.last().filter(|_| is_long)?.clone();
        let start = last.position + last.length;
        let length = (self.byte_len() * READ_AHEAD_READS).min(READ_AHEAD_BYTES_MAX);
        Some(move || reader.read_ahead(start..start + length))
    }

    /// Whether such a job has loaded the last record, so that the next one should run even if this read needs no disk.
    #[must_use]
    pub fn was_read_ahead(&self) -> bool {
        let last = self.parts.last();
        last.is_some_and(|(reader, it)| reader.was_read_ahead(it.position + it.length))
    }

    /// Runs the read, with one blocking call per segment.
    ///
    /// # Errors
    ///
    /// As [`Log::read_range`], and [`ReadError::Truncated`].
    pub fn read(self) -> Result<Vec<Record>, ReadError> {
        self.unless_truncated(self.read_parts())
    }

    /// As [`Self::read`], for threads that must not block. Returns `None` if that would wait for the disk, or fail.
    #[must_use]
    pub fn read_cached(&self) -> Option<Vec<Record>> {
        let mut records = Vec::with_capacity(self.count());
        for (reader, piece) in &self.parts {
            let bytes = reader.read_cached(piece.position, piece.byte_count())?;
            parse_records(piece, &bytes, &mut records).ok()?;
        }
        self.unless_truncated(Ok(records)).ok()
    }

    /// If the read saw bytes that replaced the planned ones, the count had been incremented before.
    fn unless_truncated<T>(&self, read: Result<T, ReadError>) -> Result<T, ReadError> {
        if self.truncations.load(Ordering::SeqCst) != self.planned_at {
            return Err(ReadError::Truncated);
        }
        read
    }

    fn count(&self) -> usize {
        let count: u64 = self
            .parts
            .iter()
            .map(|(_, piece)| piece.results_max())
            .sum();
        usize::try_from(count).unwrap_or_default()
    }

    fn read_parts(&self) -> Result<Vec<Record>, ReadError> {
        let mut records = Vec::with_capacity(self.count());
        for (reader, piece) in &self.parts {
            let read = reader.read_at(piece.position, piece.byte_count());
            let bytes = read.map_err(|error| deleted(piece.error(error)))?;
            parse_records(piece, &bytes, &mut records)?;
        }
        Ok(records)
    }
}

/// Converts the error for a segment that was deleted, and whose file was not held.
fn deleted(error: ReadError) -> ReadError {
    match error {
        ReadError::Io { source, .. } if source.kind() == ErrorKind::NotFound => {
            ReadError::Truncated
        }
        error => error,
    }
}
