//! A reader with a durable position.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use super::committer::Committer;
use super::error::Error;
use super::owner::Owner;
use super::pending::Pending;
use super::reader::{Batches, Reader, Records};
use super::round::Work;
use crate::record::Record;

/// A [`Reader`] that continues after a restart where it last [committed](Consumer::commit). A program that commits after it has
/// handled a record gets each record at least once.
///
/// ```
/// # let dir = tempfile::tempdir()?;
/// let log = laminarmq::Stream::open(&dir)?;
/// log.append("invoice 1")?.wait()?;
/// let billing = log.consumer("billing")?;
/// drop(log); // otherwise the loop waits for more records
/// for batch in billing.batches(1000, 1 << 20, std::time::Duration::from_millis(10)) {
///     for record in batch? {
///         println!("{:?}", record.value);
///     }
///     billing.commit().wait()?;
/// }
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// A consumer keeps the directory locked, unless the stream is [closed](crate::Stream::close). Dropping it does not commit.
pub struct Consumer {
    reader: Reader,
    committer: Committer,
}

impl Consumer {
    pub(super) fn open(owner: &Arc<Owner>, name: &str) -> Result<Self, Error> {
        let (committer, position) = Committer::open(owner, name)?;
        Ok(Self {
            reader: Reader::new(&owner.reads, &(position..), Some(committer.acks())),
            committer,
        })
    }

    /// Returns the next record, as [`Reader::next`] does. Dropping the future loses no record.
    pub async fn next(&mut self) -> Option<Result<Record, Error>> {
        self.reader.next().await
    }

    /// Returns the same records as [`Consumer::next`], and blocks the thread while it waits.
    pub fn iter(&self) -> Records<'_> {
        self.reader.iter()
    }

    /// Returns the next records, as [`Reader::next_batch`] does.
    pub async fn next_batch(
        &mut self,
        max_records: usize,
        max_bytes: u64,
        max_wait: Duration,
    ) -> Option<Result<Vec<Record>, Error>> {
        (self.reader.next_batch(max_records, max_bytes, max_wait)).await
    }

    /// Returns the same batches as [`Consumer::next_batch`], and blocks the thread while it waits.
    pub fn batches(&self, max_records: usize, max_bytes: u64, max_wait: Duration) -> Batches<'_> {
        self.reader.batches(max_records, max_bytes, max_wait)
    }

    /// Stores the current position durably: all records that were returned count as handled. A new position takes a sync, so a fast
    /// consumer commits once for each batch. Await the appends of your results first: a commit succeeds even if they have failed.
    pub fn commit(&self) -> Pending<()> {
        self.commit_at(self.position())
    }

    /// Stores that the records below `index` are handled, for a program that reads ahead. It fails with [`Error::PastEnd`] if some of
    /// them do not exist yet.
    pub fn commit_at(&self, index: u64) -> Pending<()> {
        self.committer.commit_at(index)
    }

    /// Returns a handle through which other threads and tasks acknowledge single records, in any order.
    #[must_use]
    pub fn committer(&self) -> Committer {
        self.committer.clone()
    }

    /// The index of the next record.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.reader.position()
    }

    /// The number of durable records from the position on. Unless it is 0, the next read does not wait for an append.
    #[must_use]
    pub fn lag(&self) -> u64 {
        let end = self.committer.owner().reads.bounds().end;
        end.saturating_sub(self.position())
    }

    /// The size of the records from the position on, as [`Stream::size_bytes`](crate::Stream::size_bytes) counts it. It waits for earlier
    /// appends, and includes them.
    pub fn lag_bytes(&self) -> Pending<u64> {
        let queue = &self.committer.owner().queue;
        let receipt = queue.submit(0, Work::Measure(self.position()));
        Pending::of_writer(&queue.writer, async move { receipt?.result().await })
    }

    /// Continues at this index, as [`Reader::seek`] does. The stored position changes with the next commit.
    pub fn seek(&self, index: u64) {
        self.reader.seek(index);
    }
}

impl futures_core::Stream for Consumer {
    type Item = Result<Record, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        Pin::new(&mut self.reader).poll_next(context)
    }
}

impl<'a> IntoIterator for &'a Consumer {
    type Item = Result<Record, Error>;
    type IntoIter = Records<'a>;

    fn into_iter(self) -> Records<'a> {
        self.iter()
    }
}

impl fmt::Debug for Consumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consumer")
            .field("name", &self.committer.name())
            .field("position", &self.position())
            .finish_non_exhaustive()
    }
}
