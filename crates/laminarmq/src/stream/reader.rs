//! Reads records in order, and waits for new ones.

use std::fmt;
use std::future::poll_fn;
use std::ops::{Bound, RangeBounds};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use super::error::Error;
use super::pending::{Receiver, block_on, lock};
use super::reads::{Reads, View};
use crate::record::Record;
use crate::stored::Cursor;

/// Reads the durable records of a range in order, and waits for those that are not there yet. Its position is not stored; that of a
/// [`Consumer`](crate::Consumer) is.
///
/// Async code calls [`Reader::next`], or uses it as a [`futures_core::Stream`]. Blocking code iterates over `&reader`.
///
/// ```
/// # let dir = tempfile::tempdir()?;
/// let log = laminarmq::Stream::open(&dir)?;
/// log.append_batch(["a", "b"])?.wait()?;
/// for record in &log.reader(..log.end_index()) {
///     println!("{:?}", record?.value);
/// }
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// A reader skips no record silently. After [`Error::Deleted`] it continues with the first record that remains. After any other error, it
/// tries the same record again, unless [`Reader::seek`] moves it. It keeps two reads of 256 KiB in memory, or two records if those are
/// longer. The values of one read share their memory, so copy a value that you keep for long.
pub struct Reader {
    /// The lock is for blocking iteration, which must leave a consumer free to commit.
    fetcher: Mutex<Fetcher>,
    position: AtomicU64,
}

impl Reader {
    pub(super) fn new(reads: &Arc<Reads>, range: &impl RangeBounds<u64>) -> Self {
        let start = match range.start_bound() {
            Bound::Included(start) => Some(*start),
            Bound::Excluded(before) => Some(before.saturating_add(1)),
            Bound::Unbounded => None,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        let position = start.unwrap_or_else(|| reads.bounds().start);
        let fetcher = Fetcher {
            reads: Arc::clone(reads),
            cursor: Cursor::at(position),
            end,
            has_ended: false,
            records: Vec::new().into_iter(),
            // The start that a follower knows can be old.
            fetch: (start.is_none() && reads.is_follower()).then(|| {
                reads.submit(None, |view| {
                    Ok(Fetched::Records(Vec::new(), Cursor::at(view.bounds.start)))
                })
            }),
        };
        Self {
            fetcher: Mutex::new(fetcher),
            position: position.into(),
        }
    }

    /// Returns the next record. `None` means the end of the range, or that all records are read and the stream is closed or dropped.
    /// Dropping the future loses no record, so it can be used in `select!` and with a timeout.
    pub async fn next(&mut self) -> Option<Result<Record, Error>> {
        poll_fn(|context| self.poll_record(context)).await
    }

    /// Returns the same records as [`Reader::next`], and blocks the thread while it waits.
    pub fn iter(&self) -> Records<'_> {
        Records(self)
    }

    /// The index of the next record.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.position.load(Ordering::Relaxed)
    }

    /// Continues at this index, which can be before or after the current position. It waits for an iteration in another thread.
    pub fn seek(&self, index: u64) {
        let mut fetcher = lock(&self.fetcher);
        (fetcher.cursor, fetcher.has_ended) = (Cursor::at(index), false);
        (fetcher.records, fetcher.fetch) = (Vec::new().into_iter(), None);
        self.position.store(index, Ordering::Relaxed);
    }

    #[inline]
    fn poll_record(&mut self, context: &Context<'_>) -> Poll<Option<Result<Record, Error>>> {
        let fetcher = self
            .fetcher
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner);
        fetcher.poll_record(context, &self.position)
    }
}

impl futures_core::Stream for Reader {
    type Item = Result<Record, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_record(context)
    }
}

impl fmt::Debug for Reader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader")
            .field("position", &self.position())
            .finish_non_exhaustive()
    }
}

/// The blocking iterator of a [`Reader`] or a [`Consumer`](crate::Consumer).
#[derive(Debug)]
#[must_use = "an iterator reads nothing unless it is used"]
pub struct Records<'a>(&'a Reader);

impl Iterator for Records<'_> {
    type Item = Result<Record, Error>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let mut fetcher = lock(&self.0.fetcher);
        let position = &self.0.position;
        fetcher
            .take_record(position)
            .map(Ok)
            .or_else(|| block_on(poll_fn(|context| fetcher.poll_record(context, position))))
    }
}

impl<'a> IntoIterator for &'a Reader {
    type Item = Result<Record, Error>;
    type IntoIter = Records<'a>;

    fn into_iter(self) -> Records<'a> {
        self.iter()
    }
}

enum Fetched {
    Records(Vec<Record>, Cursor),
    End(Result<(), Error>),
}

/// Fetches the next records while the caller handles the current ones.
struct Fetcher {
    reads: Arc<Reads>,
    /// The place after `records`.
    cursor: Cursor,
    end: u64,
    has_ended: bool,
    records: std::vec::IntoIter<Record>,
    fetch: Option<Receiver<Fetched>>,
}

impl Fetcher {
    #[inline]
    fn take_record(&mut self, position: &AtomicU64) -> Option<Record> {
        let record = self.records.next()?;
        position.store(record.index + 1, Ordering::Relaxed);
        Some(record)
    }

    #[inline]
    fn poll_record(
        &mut self,
        context: &Context<'_>,
        position: &AtomicU64,
    ) -> Poll<Option<Result<Record, Error>>> {
        match self.take_record(position) {
            Some(record) => Poll::Ready(Some(Ok(record))),
            None => self
                .poll_fetch(context, position)
                .map(|error| error.map(Err)),
        }
    }

    /// Is ready only at the end or with an error. With new records it yields, so that a long backlog does not starve other tasks.
    fn poll_fetch(&mut self, context: &Context<'_>, position: &AtomicU64) -> Poll<Option<Error>> {
        position.store(self.cursor.next, Ordering::Relaxed);
        self.start_fetch();
        let Some(fetch) = &mut self.fetch else {
            return Poll::Ready(None);
        };
        let fetched = ready!(fetch.poll_take(context));
        self.fetch = None;
        match fetched {
            Ok(Fetched::Records(records, cursor)) => {
                (self.records, self.cursor) = (records.into_iter(), cursor);
                self.start_fetch();
            }
            Ok(Fetched::End(ending)) => {
                self.has_ended = true;
                return Poll::Ready(ending.err());
            }
            Err(error @ Error::Deleted { start, .. }) => {
                self.cursor = Cursor::at(start);
                position.store(start, Ordering::Relaxed);
                return Poll::Ready(Some(error));
            }
            Err(error) => return Poll::Ready(Some(error)),
        }
        context.waker().wake_by_ref();
        Poll::Pending
    }

    fn start_fetch(&mut self) {
        let cursor = self.cursor;
        let end = self.end;
        if self.fetch.is_none() && !self.has_ended && cursor.next < end {
            self.fetch = Some(
                self.reads
                    .submit(Some(cursor.next), move |view| fetch(view, cursor, end)),
            );
        }
    }
}

fn fetch(view: &View, cursor: Cursor, end: u64) -> Result<Fetched, Error> {
    if let Some(ending) = view
        .ending
        .clone()
        .filter(|_| cursor.next >= view.bounds.end)
    {
        return Ok(Fetched::End(ending));
    }
    let mut cursor = view.place(cursor)?;
    let records = match cursor
        .read(&view.log, end.min(view.bounds.end), view.value_bytes_max)
        .map_err(Error::from)
    {
        // The files can be ahead of the published end, beyond which a consumer cannot commit.
        Err(Error::Deleted { index, start }) => {
            return Err(Error::Deleted {
                index,
                start: start.min(view.bounds.end),
            });
        }
        read => read?,
    };
    Ok(Fetched::Records(records, cursor))
}
