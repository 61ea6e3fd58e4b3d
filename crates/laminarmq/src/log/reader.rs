//! Readers that run concurrently with the writer.
//!
//! Invariants:
//!
//! ```text
//! no lock is held while a file is read: one is taken to copy the list of segments, and one per index entry
//! the truncation count is odd while bytes or entries that a reader may have looked up are being changed
//! the count of installs is odd while the files of a segment are replaced with rewritten ones
//! ```
//!
//! So a reader needs no coordination with the writer. If it found a single record, that record was in the log at
//! some time during the lookup, because its checksums match. Several records, and errors, are valid only if the
//! count was even before and is the same afterwards; otherwise the reader retries. Rewritten segments have the same
//! records: a reader continues with the old files as long as they are open, and retries if they are not.

use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use super::Log;
use super::lookup::Segments;
use super::stream::{Cursor, RecordRef};
use super::times;
use crate::env::{LogEnv, LogFile, ReadAt, ReaderOf, poll_ready};
use crate::error::{OutOfBounds, ReadError};
use crate::limits::READ_RETRIES_MAX;
use crate::record::{EntryInfo, Record};
use crate::segment::{Block, Entries, Framing, ReaderFile, Segment, View};

/// State that the writer publishes to its readers.
pub(super) struct Shared<R> {
    pub(super) truncations: Arc<AtomicU64>,
    installs: Arc<AtomicU64>,
    pub(super) start: AtomicU64,
    pub(super) durable: AtomicU64,
    /// Updated only while there are readers.
    segments: Mutex<Arc<[Handle<R>]>>,
    readers: AtomicUsize,
}

/// Read-only view of one segment.
struct Handle<R> {
    base: u64,
    framing: Framing,
    entries: Entries,
    store: ReaderFile<R>,
    index: ReaderFile<R>,
}

impl<R> Handle<R> {
    fn of<F: LogFile<Reader = R>>(segment: &Segment<F>) -> Self {
        Self {
            base: segment.base(),
            framing: segment.framing,
            entries: segment.entries.share(),
            store: ReaderFile(segment.files.store.reader()),
            index: ReaderFile(segment.files.index.reader()),
        }
    }
}

impl<R: Clone> Handle<R> {
    fn share(&self) -> Self {
        Self {
            base: self.base,
            framing: self.framing,
            entries: self.entries.share(),
            store: ReaderFile(self.store.0.clone()),
            index: ReaderFile(self.index.0.clone()),
        }
    }
}

impl<R: Clone> Shared<R> {
    pub(super) fn new(
        truncations: &Arc<AtomicU64>,
        installs: &Arc<AtomicU64>,
        start: u64,
        durable: u64,
    ) -> Self {
        Self {
            truncations: Arc::clone(truncations),
            installs: Arc::clone(installs),
            start: AtomicU64::new(start),
            durable: AtomicU64::new(durable),
            segments: Mutex::new(Arc::new([])),
            readers: AtomicUsize::new(0),
        }
    }

    /// The counts of changes to existing files.
    pub(super) fn counts(&self) -> [u64; 2] {
        [&self.truncations, &self.installs].map(|count| count.load(Ordering::SeqCst))
    }

    pub(super) fn has_readers(&self) -> bool {
        self.readers.load(Ordering::Acquire) > 0
    }

    pub(super) fn set<F: LogFile<Reader = R>>(&self, segments: &VecDeque<Segment<F>>) {
        let handles = segments.iter().map(Handle::of).collect();
        *self.lock() = handles;
    }

    /// The last one frees the list, which would keep deleted segments open and in memory.
    fn remove_reader(&self) {
        // Locked first, so that the list of a new reader is set afterwards.
        let mut segments = self.lock();
        if self.readers.fetch_sub(1, Ordering::AcqRel) == 1 {
            *segments = Arc::new([]);
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Arc<[Handle<R>]>> {
        self.segments
            .lock()
            .expect("no code panics while it holds this lock")
    }
}

/// Reads a log from any thread while its owner appends. Clones do not block each other or the writer.
///
/// A reader sees all appended records, durable or not; [`LogReader::durable_index`] tells them apart. Like the log,
/// it keeps files open or reopens them. After the log is dropped, the remaining records can still be read.
///
/// ```
/// use laminarmq::{Append, Log, LogOptions, MemEnv, poll_ready};
///
/// let mut log = poll_ready(Log::open_with(MemEnv::new(), LogOptions::default()))?;
/// let reader = log.reader();
/// poll_ready(log.append(Append { value: &[b"hello"], ..Append::default() }))?;
/// let thread = std::thread::spawn(move || reader.read(0));
/// assert_eq!(thread.join().unwrap()?.value, "hello");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct LogReader<E: LogEnv> {
    shared: Arc<Shared<ReaderOf<E>>>,
    value_bytes_max: u64,
}

impl<E: LogEnv> fmt::Debug for LogReader<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogReader")
            .field("start_index", &self.start_index())
            .field("durable_index", &self.durable_index())
            .field("end_index", &self.end_index())
            .finish_non_exhaustive()
    }
}

impl<E: LogEnv> Clone for LogReader<E> {
    fn clone(&self) -> Self {
        self.shared.readers.fetch_add(1, Ordering::AcqRel);
        Self {
            shared: Arc::clone(&self.shared),
            value_bytes_max: self.value_bytes_max,
        }
    }
}

impl<E: LogEnv> Drop for LogReader<E> {
    fn drop(&mut self) {
        self.shared.remove_reader();
    }
}

impl<E: LogEnv> Log<E> {
    /// Returns a reader that runs concurrently with this log.
    #[must_use]
    pub fn reader(&self) -> LogReader<E> {
        self.shared.readers.fetch_add(1, Ordering::AcqRel);
        self.shared.set(&self.segments);
        LogReader {
            shared: Arc::clone(&self.shared),
            value_bytes_max: self.options.record_bytes_max,
        }
    }
}

/// Number of records that a lookup returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum What {
    One,
    Several,
}

/// State of the log at the start of a lookup.
pub(super) struct Snapshot<R> {
    segments: Arc<[Handle<R>]>,
    start: u64,
    value_bytes_max: u64,
}

impl<R: ReadAt> Snapshot<R> {
    /// A single segment with all of its records, including those below the start of the log.
    pub(super) fn of_segment<F: LogFile<Reader = R>>(
        segment: &Segment<F>,
        value_bytes_max: u64,
    ) -> Self {
        Self {
            segments: Arc::new([Handle::of(segment)]),
            start: segment.base(),
            value_bytes_max,
        }
    }

    /// Adds the segments that follow.
    pub(super) fn extend(&mut self, later: impl Iterator<Item = Self>)
    where
        R: Clone,
    {
        let mut segments: Vec<_> = self.segments.iter().map(Handle::share).collect();
        for next in later {
            segments.extend(next.segments.iter().map(Handle::share));
        }
        self.segments = segments.into();
    }
}

impl<R: ReadAt> Segments for Snapshot<R> {
    type File = ReaderFile<R>;

    fn start(&self) -> u64 {
        self.start.max(self.segments[0].base)
    }

    fn count(&self) -> usize {
        self.segments.len()
    }

    fn view(&self, number: usize) -> View<'_, ReaderFile<R>> {
        let handle = &self.segments[number];
        View {
            base: handle.base,
            framing: handle.framing,
            bounds: handle.entries.bounds(),
            entries: &handle.entries,
            store: &handle.store,
            index: &handle.index,
        }
    }

    fn value_bytes_max(&self) -> u64 {
        self.value_bytes_max
    }
}

impl<E: LogEnv> LogReader<E> {
    /// Index of the first record.
    #[must_use]
    pub fn start_index(&self) -> u64 {
        self.shared.start.load(Ordering::Acquire)
    }

    /// Records below this index are durable: they survive a power loss.
    #[must_use]
    pub fn durable_index(&self) -> u64 {
        self.shared.durable.load(Ordering::Acquire)
    }

    /// One past the last record.
    #[must_use]
    pub fn end_index(&self) -> u64 {
        self.snapshot().end()
    }

    fn snapshot(&self) -> Snapshot<ReaderOf<E>> {
        Snapshot {
            segments: Arc::clone(&self.shared.lock()),
            start: self.start_index(),
            value_bytes_max: self.value_bytes_max,
        }
    }

    /// Result of a lookup during which the log was not truncated.
    fn look<T>(
        &self,
        what: What,
        mut look: impl FnMut(&Snapshot<ReaderOf<E>>) -> Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        for _ in 0..READ_RETRIES_MAX {
            let before = self.shared.counts();
            let log = self.snapshot();
            let found = look(&log);
            if found.is_ok() && what == What::One {
                return found;
            }
            let is_steady = before.iter().all(|count| count.is_multiple_of(2))
                && self.shared.counts() == before;
            // The segment may have been removed by a truncation of the log's start while it was read.
            let may_be_gone = matches!(found, Err(ReadError::Io { .. }))
                && !Arc::ptr_eq(&log.segments, &self.shared.lock());
            if is_steady && !may_be_gone {
                return found;
            }
            std::thread::yield_now();
        }
        Err(ReadError::Truncated)
    }

    /// See [`Log::entry`].
    ///
    /// # Errors
    ///
    /// As [`Log::entry`]; [`ReadError::Truncated`] if truncations kept changing the log during the lookup: try
    /// again.
    pub fn entry(&self, index: u64) -> Result<EntryInfo, ReadError> {
        self.look(What::One, |log| poll_ready(log.entry_info(index)))
    }

    /// The base index of the segment that has a record, and the position of the record in its store.
    pub(crate) fn locate(&self, index: u64) -> Result<(u64, u64), ReadError> {
        self.look(What::One, |log| {
            let position = poll_ready(log.entry_info(index))?.position;
            Ok((log.view(log.segment_of(index)).base, position))
        })
    }

    /// See [`Log::last_with_key_at_most`].
    ///
    /// # Errors
    ///
    /// As [`LogReader::entry`].
    pub fn last_with_key_at_most(&self, key: u64) -> Result<Option<EntryInfo>, ReadError> {
        self.look(What::Several, |log| {
            poll_ready(log.last_matching(key, |_| true, &mut Block::default()))
        })
    }

    /// See [`Log::first_at_or_after_time`].
    ///
    /// # Errors
    ///
    /// As [`LogReader::entry`].
    pub fn first_at_or_after_time(&self, timestamp: i64) -> Result<Option<EntryInfo>, ReadError> {
        self.first_at_or_after_time_in(0..u64::MAX, timestamp)
    }

    /// Returns the first record in a range of indices whose timestamp is at or after `timestamp`. If a record
    /// before the range has such a timestamp too, the headers of records may have to be read one by one.
    ///
    /// # Errors
    ///
    /// As [`LogReader::entry`].
    pub fn first_at_or_after_time_in(
        &self,
        range: Range<u64>,
        timestamp: i64,
    ) -> Result<Option<EntryInfo>, ReadError> {
        self.look(What::Several, |log| {
            poll_ready(times::first_at_or_after(log, range.clone(), timestamp))
        })
    }

    /// Returns the first record in a range of indices that has the largest timestamp of the range, and that
    /// timestamp. Costs as much as [`LogReader::first_at_or_after_time_in`].
    ///
    /// # Errors
    ///
    /// As [`LogReader::entry`].
    pub fn newest_in(&self, range: Range<u64>) -> Result<Option<(EntryInfo, i64)>, ReadError> {
        self.look(What::Several, |log| {
            poll_ready(times::newest(log, range.clone()))
        })
    }

    /// See [`Log::read`].
    ///
    /// # Errors
    ///
    /// As [`Log::read`], and as [`LogReader::entry`].
    pub fn read(&self, index: u64) -> Result<Record, ReadError> {
        self.look(What::One, |log| poll_ready(log.read_one(index)))
    }

    /// See [`Log::read_range`].
    ///
    /// # Errors
    ///
    /// As [`Log::read_range`], and as [`LogReader::entry`].
    pub fn read_range(&self, range: Range<u64>, max_bytes: u64) -> Result<Vec<Record>, ReadError> {
        self.look(What::Several, |log| {
            poll_ready(log.read_many(range.clone(), max_bytes))
        })
    }

    /// See [`Log::stream`]. Ends at the current end of the log.
    ///
    /// # Errors
    ///
    /// As [`Log::stream`].
    pub fn stream(
        &self,
        range: impl std::ops::RangeBounds<u64>,
    ) -> Result<ReaderStream<E>, OutOfBounds> {
        let truncations = self.shared.truncations.load(Ordering::SeqCst) & !1;
        let installs = self.shared.installs.load(Ordering::SeqCst) & !1;
        let log = self.snapshot();
        let cursor = Cursor::new(&log, range)?;
        Ok(ReaderStream {
            reader: self.clone(),
            log,
            cursor,
            truncations,
            installs,
        })
    }
}

/// Streams the records of a range in order, concurrently with the writer. See
/// [`RecordStream`](super::RecordStream).
pub struct ReaderStream<E: LogEnv> {
    reader: LogReader<E>,
    log: Snapshot<ReaderOf<E>>,
    cursor: Cursor,
    truncations: u64,
    installs: u64,
}

impl<E: LogEnv> fmt::Debug for ReaderStream<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReaderStream")
            .field("reader", &self.reader)
            .finish_non_exhaustive()
    }
}

impl<E: LogEnv> ReaderStream<E> {
    /// Returns the next record, or `None` after the last one. Blocks.
    ///
    /// # Errors
    ///
    /// As [`Log::read`]; [`ReadError::Truncated`] if the end of the log was truncated since the stream was created,
    /// whether or not that affects its records.
    #[expect(
        clippy::should_implement_trait,
        reason = "a record is borrowed from the stream, which Iterator cannot express"
    )]
    pub fn next(&mut self) -> Result<Option<RecordRef<'_>>, ReadError> {
        loop {
            let found = poll_ready(self.cursor.advance(&self.log));
            let [truncations, installs] = self.reader.shared.counts();
            if truncations != self.truncations {
                return Err(ReadError::Truncated);
            }
            if found.is_ok() || installs == self.installs {
                return Ok(found?.map(|found| self.cursor.record(found)));
            }
            // The segment was rewritten, and its old files may be closed: continue with the new ones.
            if installs.is_multiple_of(2) {
                self.installs = installs;
                self.log = self.reader.snapshot();
                self.cursor.restart();
            } else {
                std::thread::yield_now();
            }
        }
    }
}
