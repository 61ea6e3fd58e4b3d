//! A reader with a durable position.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use super::error::Error;
use super::owner::Owner;
use super::pending::Pending;
use super::reader::{Reader, Records};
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
/// for record in &billing {
///     println!("{:?}", record?.value);
///     billing.commit().wait()?;
/// }
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// A consumer keeps the directory locked, unless the stream is [closed](crate::Stream::close). Dropping it does not commit.
pub struct Consumer {
    reader: Reader,
    name: String,
    owner: Arc<Owner>,
}

impl Consumer {
    pub(super) fn open(owner: &Arc<Owner>, name: &str) -> Result<Self, Error> {
        let position = owner.registry.open(name, owner.reads.bounds().start)?;
        Ok(Self {
            reader: Reader::new(&owner.reads, &(position..)),
            name: name.to_owned(),
            owner: Arc::clone(owner),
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

    /// Stores the current position durably: all records that were returned count as handled. This takes a sync, so a fast consumer
    /// commits after many records, or does not await each commit. Await the appends of your results first: a commit succeeds even
    /// if they have failed.
    pub fn commit(&self) -> Pending<()> {
        self.commit_at(self.position())
    }

    /// Stores that the records below `index` are handled, for a program that reads ahead. It fails with [`Error::PastEnd`] if some of
    /// them do not exist yet.
    pub fn commit_at(&self, index: u64) -> Pending<()> {
        let end = self.owner.reads.bounds().end;
        let committed = if index <= end {
            self.owner.registry.commit(&self.name, index)
        } else {
            Err(Error::PastEnd { index, end })
        };
        Pending::new(async move { committed?.await })
    }

    /// The index of the next record.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.reader.position()
    }

    /// The number of durable records from the position on. Unless it is 0, the next read does not wait for an append.
    #[must_use]
    pub fn lag(&self) -> u64 {
        self.owner
            .reads
            .bounds()
            .end
            .saturating_sub(self.position())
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

impl Drop for Consumer {
    fn drop(&mut self) {
        self.owner.registry.release(&self.name);
    }
}

impl fmt::Debug for Consumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consumer")
            .field("name", &self.name)
            .field("position", &self.position())
            .finish_non_exhaustive()
    }
}
