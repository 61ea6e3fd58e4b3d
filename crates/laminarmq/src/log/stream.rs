//! Streams many records in order, with one read per window.

use std::fmt;
use std::ops::Range;

use bytes::Bytes;

use super::Log;
use super::lookup::Segments;
use crate::env::SegmentEnv;
use crate::error::{OutOfBounds, ReadError};
use crate::format::ChunkHeader;
use crate::limits::STREAM_WINDOW_BYTES;
use crate::segment::{Framing, Parsed, Piece, ReadFile, parse_chunk, parse_record};

/// A record of a stream, with verified checksums. Valid until the stream returns the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordRef<'a> {
    /// Index of the record in the log.
    pub index: u64,
    /// As appended.
    pub term: u32,
    /// As appended.
    pub kind: u8,
    /// As appended.
    pub flags: u8,
    /// As appended.
    pub key: u64,
    /// As appended, in milliseconds.
    pub timestamp: i64,
    /// The value.
    pub value: &'a [u8],
}

/// Streams the records of a range in order and verifies each. It never skips a record: if one cannot be read it
/// returns an error, and the same error from then on. Keeps one window of 256 KiB in memory, or one record if
/// that is longer. Of consecutive [removed](crate::Rewrite::Remove) records, it returns the last one.
///
/// ```
/// use laminarmq::{Append, Log, LogOptions, MemEnv, poll_ready};
///
/// let mut log = poll_ready(Log::open_with(MemEnv::new(), LogOptions::default()))?;
/// for value in ["a", "b", "c"] {
///     poll_ready(log.append(Append { value: &[value.as_bytes()], ..Append::default() }))?;
/// }
/// let mut values = Vec::new();
/// let mut records = log.stream(1..)?;
/// while let Some(record) = poll_ready(records.next())? {
///     values.extend_from_slice(record.value);
/// }
/// assert_eq!(values, b"bc");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct RecordStream<'a, E: SegmentEnv> {
    log: &'a Log<E>,
    cursor: Cursor,
}

impl<E: SegmentEnv> fmt::Debug for RecordStream<'_, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordStream")
            .field("next", &self.cursor.next)
            .field("end", &self.cursor.end)
            .finish_non_exhaustive()
    }
}

impl<E: SegmentEnv> Log<E> {
    /// Streams the records of a range. The range is shortened to the current end of the log; without a start it
    /// begins at the start of the log.
    ///
    /// # Errors
    ///
    /// If the range begins outside `[start_index, end_index]`.
    pub fn stream(
        &self,
        range: impl std::ops::RangeBounds<u64>,
    ) -> Result<RecordStream<'_, E>, OutOfBounds> {
        let cursor = Cursor::new(self, range)?;
        Ok(RecordStream { log: self, cursor })
    }
}

impl<E: SegmentEnv> RecordStream<'_, E> {
    /// Returns the next record, or `None` after the last one.
    ///
    /// # Errors
    ///
    /// As [`Log::read`].
    pub async fn next(&mut self) -> Result<Option<RecordRef<'_>>, ReadError> {
        self.cursor.next(self.log).await
    }
}

/// A record that a stream has moved to. Its value is in the window or, if it has several chunks, in `joined`.
pub(super) struct Found {
    index: u64,
    head: ChunkHeader,
    value: Option<Range<usize>>,
}

/// Position of a stream. Between two calls it keeps only positions, no references to the log.
pub(super) struct Cursor {
    next: u64,
    end: u64,
    /// Bytes of a store, and their position in it.
    window: Bytes,
    position: u64,
    segment: u64,
    framing: Framing,
    /// Records below this index are in the same segment.
    segment_end: u64,
    /// Position of the next record in the window.
    at: usize,
    link: Option<u32>,
    /// Value of a record that has several chunks.
    joined: Vec<u8>,
}

impl Cursor {
    pub(super) fn new(
        log: &impl Segments,
        range: impl std::ops::RangeBounds<u64>,
    ) -> Result<Self, OutOfBounds> {
        let (start, end) = (log.start(), log.end());
        let Range { start: next, end } = cut(range, start, end);
        if !(start..=log.end()).contains(&next) {
            let index = next;
            let end = log.end();
            return Err(OutOfBounds { index, start, end });
        }
        Ok(Self {
            next,
            end,
            window: Bytes::new(),
            position: 0,
            segment: 0,
            framing: log.view(0).framing,
            segment_end: 0,
            at: 0,
            link: None,
            joined: Vec::new(),
        })
    }

    #[inline]
    pub(super) async fn next<S: Segments>(
        &mut self,
        log: &S,
    ) -> Result<Option<RecordRef<'_>>, ReadError> {
        let found = self.advance(log).await?;
        Ok(found.map(|found| self.record(found)))
    }

    /// Moves to the next record, and returns where it is.
    #[inline]
    pub(super) async fn advance<S: Segments>(
        &mut self,
        log: &S,
    ) -> Result<Option<Found>, ReadError> {
        if self.next >= self.end {
            return Ok(None);
        }
        let (head, value) = match self.single() {
            Some((head, crc, value)) => {
                self.pass(value.end, crc);
                (head, Some(value))
            }
            // Boxed, so that the future of all other calls stays small: every call moves it.
            None => Box::pin(self.any(log)).await?,
        };
        if head.is_gap() {
            self.next = head.end().min(self.end);
        }
        let index = self.next - 1;
        Ok(Some(Found { index, head, value }))
    }

    /// The record that [`Self::advance`] found last.
    #[inline]
    pub(super) fn record(&self, found: Found) -> RecordRef<'_> {
        let Found { index, head, value } = found;
        let value = match value {
            Some(value) => &self.window[value],
            None => &self.joined,
        };
        RecordRef {
            index,
            term: head.term,
            kind: head.kind,
            flags: head.entry_flags,
            key: head.key,
            timestamp: head.timestamp,
            value,
        }
    }

    /// Forgets the window: the next record is looked up again, perhaps in other files.
    pub(super) fn restart(&mut self) {
        (self.window, self.at, self.segment_end, self.link) = (Bytes::new(), 0, 0, None);
    }

    /// Fast path for nearly all records: returns the next record if it is a single valid chunk that is complete
    /// in the window.
    #[inline]
    fn single(&self) -> Option<(ChunkHeader, u32, Range<usize>)> {
        let rest = self.window.get(self.at..)?;
        if self.next >= self.segment_end || !ChunkHeader::is_whole_in(rest) {
            return None;
        }
        parse_chunk(
            &self.window,
            self.at,
            self.next,
            true,
            self.link,
            self.framing,
        )
        .ok()
        .filter(|(head, ..)| head.is_last())
    }

    /// Reads the next record again from the store. Returns the position of its value in the window, or `None` if
    /// the value is in `joined`.
    async fn any<S: Segments>(
        &mut self,
        log: &S,
    ) -> Result<(ChunkHeader, Option<Range<usize>>), ReadError> {
        self.refill(log).await?;
        let Parsed {
            head,
            value,
            joined,
            end,
            last_crc,
        } = parse_record(&self.window, self.at, self.next, self.link, self.framing).map_err(
            |(at, what)| {
                let piece = self.piece();
                piece.damaged(self.next, piece.position + at as u64, what)
            },
        )?;
        self.pass(end, last_crc);
        let Some(joined) = joined else {
            return Ok((head, Some(value)));
        };
        self.joined = joined;
        Ok((head, None))
    }

    /// Advances to the record after the one that ends at `end` of the window.
    fn pass(&mut self, end: usize, last_crc: u32) {
        self.next += 1;
        (self.at, self.link) = (end, Some(last_crc));
    }

    fn piece(&self) -> Piece {
        Piece {
            segment: self.segment,
            framing: self.framing,
            first_index: self.next,
            count: 1,
            position: self.position,
            length: self.window.len() as u64,
        }
    }

    /// Refills the window, starting with the next record, and with at least that one.
    async fn refill<S: Segments>(&mut self, log: &S) -> Result<(), ReadError> {
        log.check_bounds(self.next)?;
        let number = log.segment_of(self.next);
        log.prepare(number).await?;
        let view = log.view(number);
        let (entry, end) = view.span(self.next).await?;
        let record = log.check_span(&view, self.next, &entry, end)?;
        if self.segment != view.base {
            self.link = None;
        }
        let left = view.bounds.store_length - entry.position;
        let length = record.max(left.min(STREAM_WINDOW_BYTES as u64));
        (self.segment, self.framing) = (view.base, view.framing);
        (self.position, self.at) = (entry.position, 0);
        self.segment_end = view.end();
        self.window = Bytes::new();
        let mut piece = self.piece();
        piece.length = length;
        let read = view.store.read_bytes(piece.position, piece.byte_count());
        self.window = read.await.map_err(|error| piece.error(error))?;
        Ok(())
    }
}

/// Converts range bounds to indices: the end is at most `end`, and the default start is `start`.
fn cut(range: impl std::ops::RangeBounds<u64>, start: u64, end: u64) -> Range<u64> {
    use std::ops::Bound::{Excluded, Included, Unbounded};
    let from = match range.start_bound() {
        Included(from) => *from,
        Excluded(from) => from.saturating_add(1),
        Unbounded => start,
    };
    let to = match range.end_bound() {
        Included(to) => to.saturating_add(1),
        Excluded(to) => *to,
        Unbounded => end,
    };
    from..to.min(end)
}
