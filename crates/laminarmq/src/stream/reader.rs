//! Reads records in order, and waits for new ones.

use std::fmt;
use std::future::poll_fn;
use std::ops::{Bound, RangeBounds};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use super::acks::Acks;
use super::error::Error;
use super::fetcher::{BatchLimits, Fetcher};
use super::pending::block_on;
use super::process::{Process, lock};
use super::reads::Reads;
use crate::record::Record;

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
/// A reader skips no record silently. After [`Error::Deleted`] it continues with the first record that remains. It ends after
/// [`Error::Stopped`], [`Error::Replaced`] and [`Error::Forked`]. After any other error, it tries the same record again 100 ms later, unless
/// [`Reader::seek`] moves it.
///
/// It keeps a batch and two reads of 256 KiB in memory, or two records if those are longer. The values of one read share their memory, so
/// copy a value that you keep for long.
pub struct Reader {
    /// The lock is for blocking iteration, which must leave a consumer free to commit.
    fetcher: Mutex<Fetcher>,
    position: Arc<AtomicU64>,
    process: Process,
}

impl Reader {
    pub(super) fn new(
        reads: &Arc<Reads>,
        range: &impl RangeBounds<u64>,
        acks: Option<Arc<Acks>>,
    ) -> Self {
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
        let fetcher = Fetcher::new(reads, start, end, acks);
        Self {
            position: fetcher.position(),
            fetcher: Mutex::new(fetcher),
            process: Process::current(),
        }
    }

    /// Returns the next record. `None` means the end of the range, or that all records are read and the stream is closed or dropped.
    /// Dropping the future loses no record, so it can be used in `select!` and with a timeout.
    pub async fn next(&mut self) -> Option<Result<Record, Error>> {
        poll_fn(|context| self.fetcher().poll_record(context)).await
    }

    /// Returns the same records as [`Reader::next`], and blocks the thread while it waits.
    pub fn iter(&self) -> Records<'_> {
        Records(self)
    }

    /// Returns the next records: as soon as there are `max_records`, or values of `max_bytes`, or `max_wait` has passed.
    /// Records that are durable already need no wait, once a follower has noticed them. `None` is the end, as for [`Reader::next`].
    ///
    /// A batch is empty if no record has arrived in time. Its first record can exceed the limits. An error comes after the batch of the
    /// records before it. Dropping the future loses no record, and the next call continues its wait.
    pub async fn next_batch(
        &mut self,
        max_records: usize,
        max_bytes: u64,
        max_wait: Duration,
    ) -> Option<Result<Vec<Record>, Error>> {
        let limits = BatchLimits {
            records: max_records,
            bytes: max_bytes,
            wait: max_wait,
        };
        poll_fn(|context| self.fetcher().poll_batch(context, limits)).await
    }

    /// Returns the same batches as [`Reader::next_batch`], and blocks the thread while it waits.
    pub fn batches(&self, max_records: usize, max_bytes: u64, max_wait: Duration) -> Batches<'_> {
        let limits = BatchLimits {
            records: max_records,
            bytes: max_bytes,
            wait: max_wait,
        };
        Batches(self, limits)
    }

    /// The index of the next record.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.position.load(Ordering::Relaxed)
    }

    /// Continues at this index, which can be before or after the current position. It waits for an iteration in another thread.
    pub fn seek(&self, index: u64) {
        if let Ok(mut fetcher) = self.lock() {
            fetcher.seek(index);
        }
    }

    /// A forked child must not wait for an iteration in a thread of its parent.
    #[inline]
    fn lock(&self) -> Result<MutexGuard<'_, Fetcher>, Error> {
        match self.process.check() {
            Ok(()) => Ok(lock(&self.fetcher)),
            Err(forked) => self.fetcher.try_lock().map_err(|_| forked),
        }
    }

    #[inline]
    fn fetcher(&mut self) -> &mut Fetcher {
        (self.fetcher.get_mut()).unwrap_or_else(PoisonError::into_inner)
    }
}

impl futures_core::Stream for Reader {
    type Item = Result<Record, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.fetcher().poll_record(context)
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
        let mut fetcher = match self.0.lock() {
            Ok(fetcher) => fetcher,
            Err(error) => return Some(Err(error)),
        };
        fetcher
            .take_record()
            .map(Ok)
            .or_else(|| block_on(poll_fn(|context| fetcher.poll_record(context))))
    }
}

impl<'a> IntoIterator for &'a Reader {
    type Item = Result<Record, Error>;
    type IntoIter = Records<'a>;

    fn into_iter(self) -> Records<'a> {
        self.iter()
    }
}

/// The blocking iterator of [`Reader::batches`].
#[derive(Debug)]
#[must_use = "an iterator reads nothing unless it is used"]
pub struct Batches<'a>(&'a Reader, BatchLimits);

impl Iterator for Batches<'_> {
    type Item = Result<Vec<Record>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut fetcher = match self.0.lock() {
            Ok(fetcher) => fetcher,
            Err(error) => return Some(Err(error)),
        };
        block_on(poll_fn(|context| fetcher.poll_batch(context, self.1)))
    }
}
