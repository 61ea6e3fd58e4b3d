//! Scrubbing: verifies the checksums of a whole segment and of its index on another thread, while the log is in use.
//!
//! - A segment counts as verified only after all of its records were read.
//! - After an error, none of its bytes count as verified, even if this process has written them.
//! - A scrub reports no error that a concurrent truncation, removal or rewrite may have caused.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use super::Log;
use super::lookup::Segments;
use super::reader::{Shared, Snapshot};
use super::stream::Cursor;
use crate::env::{LogEnv, ReaderOf, poll_ready};
use crate::error::ReadError;
use crate::format::file_header::FoundHeader;
use crate::format::{CHUNK_HEADER_LENGTH, FILE_HEADER_LENGTH, FileHeader};
use crate::record::SegmentInfo;
use crate::segment::{Piece, ReadFile};

const INDEX_ENTRIES_PER_READ: u16 = 4096;

/// Verifies one segment in steps, on any thread.
///
/// ```
/// use laminarmq::{Append, Log, LogOptions, MemEnv, ScrubStep, poll_ready};
///
/// let mut log = poll_ready(Log::open_with(MemEnv::new(), LogOptions::default()))?;
/// poll_ready(log.append(Append { value: &[b"hello"], ..Append::default() }))?;
///
/// let mut next = 0;
/// while let Some(mut scrub) = log.scrub(next) {
///     while scrub.step(1 << 20)? == ScrubStep::InProgress {}
///     next = scrub.info().end_index;
/// }
/// assert_eq!(next, log.end_index());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct SegmentScrub<E: LogEnv> {
    info: SegmentInfo,
    segment: Snapshot<ReaderOf<E>>,
    cursor: Cursor,
    bytes: u64,
    /// Number of entries in the index file.
    indexed: u64,
    /// Dropped with the segment.
    verified_from: Weak<AtomicU64>,
    log: Arc<Shared<ReaderOf<E>>>,
    /// The numbers of truncations and rewrites of the log when the scrub was created.
    counts: [u64; 2],
}

/// Result of [`SegmentScrub::step`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScrubStep {
    /// More records are left.
    InProgress,
    /// All records of the segment are valid.
    Verified,
    /// The log was truncated or rewritten meanwhile. The scrub has no result.
    Outdated,
}

impl<E: LogEnv> fmt::Debug for SegmentScrub<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SegmentScrub").field(&self.info).finish()
    }
}

impl<E: LogEnv> Log<E> {
    /// Prepares to verify the first segment that has records at or after `index`. Returns `None` if there is none. Does not
    /// read from the disk.
    #[must_use]
    pub fn scrub(&self, index: u64) -> Option<SegmentScrub<E>> {
        let number = self.segments.partition_point(|it| it.end() <= index);
        let found = self.segments.get(number).filter(|it| it.count > 0)?;
        let segment = Snapshot::of_segment(found, self.options.record_bytes_max);
        Some(SegmentScrub {
            info: found.info(number + 1 == self.segments.len()),
            cursor: Cursor::new(&segment, ..).expect("a segment contains its own start"),
            segment,
            bytes: 0,
            indexed: found.entries_written,
            verified_from: Arc::downgrade(&found.verified_from),
            log: Arc::clone(&self.shared),
            counts: self.shared.counts(),
        })
    }
}

impl<E: LogEnv> SegmentScrub<E> {
    /// The segment as it was when this was created. Later records are not read.
    #[must_use]
    pub fn info(&self) -> &SegmentInfo {
        &self.info
    }

    /// Whether this process has already written or verified the whole segment.
    #[must_use]
    pub fn is_verified(&self) -> bool {
        let from = self.verified_from.upgrade();
        from.is_some_and(|from| from.load(Ordering::Relaxed) == 0)
    }

    /// Number of bytes that this scrub has verified, with one header per record.
    #[must_use]
    pub fn bytes_verified(&self) -> u64 {
        self.bytes
    }

    /// Verifies the next records, until they have at least `bytes`. Blocks. Keeps one window of 256 KiB in memory, or one
    /// record if that is longer.
    ///
    /// # Errors
    ///
    /// As [`Log::read`].
    pub fn step(&mut self, bytes: u64) -> Result<ScrubStep, ReadError> {
        let result = self.read(bytes);
        let Some(verified_from) = self.verified_from.upgrade() else {
            return Ok(ScrubStep::Outdated);
        };
        match result {
            // Records that have replaced verified ones meanwhile were written by this process.
            Ok(ScrubStep::Verified) => verified_from.store(0, Ordering::Relaxed),
            Ok(_) => {}
            Err(_) if self.log.counts() != self.counts => return Ok(ScrubStep::Outdated),
            Err(_) => verified_from.store(u64::MAX, Ordering::Relaxed),
        }
        result
    }

    fn read(&mut self, bytes: u64) -> Result<ScrubStep, ReadError> {
        let goal = self.bytes.saturating_add(bytes);
        while let Some(record) = poll_ready(self.cursor.next(&self.segment))? {
            self.bytes += (CHUNK_HEADER_LENGTH + record.value.len()) as u64;
            if self.bytes >= goal {
                return Ok(ScrubStep::InProgress);
            }
        }
        self.verify_header()?;
        self.verify_index()?;
        Ok(ScrubStep::Verified)
    }

    fn verify_header(&self) -> Result<(), ReadError> {
        let view = self.segment.view(0);
        let piece = Piece::one(&view, view.base, 0, FILE_HEADER_LENGTH as u64);
        let read = poll_ready(view.store.read_bytes(0, FILE_HEADER_LENGTH));
        let bytes = read.map_err(|error| piece.error(error))?;
        match FileHeader::decode(&bytes, view.framing.values.kind()) {
            Ok(FoundHeader::Whole(..)) => Ok(()),
            _ => Err(piece.damaged(view.base, 0, "the file header is corrupt")),
        }
    }

    /// Reads the entries of the index file, also those that are still in memory.
    fn verify_index(&self) -> Result<(), ReadError> {
        let view = self.segment.view(0);
        let in_file = self.indexed;
        for number in (0..in_file).step_by(INDEX_ENTRIES_PER_READ.into()) {
            let count = (in_file - number).min(INDEX_ENTRIES_PER_READ.into());
            poll_ready(view.read_entries(number, count))?;
        }
        Ok(())
    }
}
