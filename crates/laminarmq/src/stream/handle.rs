//! The handle through which a program uses a stream.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Range, RangeBounds};
use std::path::Path;
use std::sync::Arc;

use super::builder::StreamBuilder;
use super::consumer::Consumer;
use super::error::Error;
use super::group::Group;
use super::limits::{GROUP_BYTES_MAX, OVERHEAD_BYTES};
use super::long_values::{ValueReader, ValueWriter};
use super::owner::{Owner, Producer};
use super::pending::Pending;
use super::queue::{Phase, Work};
use super::reader::Reader;
use crate::record::Record;

/// A durable log in a directory, for any number of threads and tasks. Clones are handles of the same stream.
///
/// ```
/// # let dir = tempfile::tempdir()?;
/// let log = laminarmq::Stream::open(&dir)?;
/// let index = log.append("hello")?.wait()?; // or `.await?`
/// assert_eq!(log.read(index).wait()?.value, "hello");
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// Records get consecutive indexes in the order of the calls, and the time at which they are written. Concurrent appends share one sync.
/// Readers see a record once it is durable. Two threads of the stream use the disk, so no future blocks its runtime.
///
/// Dropping the last handle and the last consumer completes all appends and closes the files. That blocks; async code can await
/// [`Stream::close`] first.
#[derive(Clone)]
pub struct Stream {
    pub(super) producer: Arc<Producer>,
}

impl Stream {
    /// Opens or creates a stream that keeps all records.
    ///
    /// # Errors
    ///
    /// As [`StreamBuilder::open`].
    pub fn open(dir: impl AsRef<Path>) -> Result<Self, Error> {
        Self::builder(dir).open()
    }

    /// Begins to open a stream with retention or other settings.
    pub fn builder(dir: impl AsRef<Path>) -> StreamBuilder {
        StreamBuilder::new(dir.as_ref())
    }

    /// Appends a copy of the value. The future returns the index of the record once it survives a power loss.
    ///
    /// The record is appended even if the future is dropped. Each waiting append holds its value in memory. So a program that
    /// appends again before it awaits uses [`Stream::ready`] to keep pace with the disk, and [`Stream::flush`] to learn of failures.
    ///
    /// # Errors
    ///
    /// The call fails with [`Error::AppendTooLarge`], [`Error::BufferFull`], [`Error::Closed`] or [`Error::Stopped`]. The future fails if the
    /// disk does. On a full disk, the record is not appended, and later appends succeed once they fit.
    pub fn append(&self, value: impl AsRef<[u8]>) -> Result<Pending<u64>, Error> {
        let value = value.as_ref();
        if value.len() > GROUP_BYTES_MAX {
            // A batch is copied before the queue is locked.
            let batch = self.append_batch([value])?;
            return Ok(Pending::new(async move { Ok(batch.await?.start) }));
        }
        self.check_length(value.len())?;
        let receipt = self
            .owner()
            .queue
            .append(value.len() + OVERHEAD_BYTES, |group| group.push(value))?;
        Ok(Pending::new(receipt.result()))
    }

    /// Appends consecutive records: all of them or none, also across a crash. The future returns their indexes once they are durable.
    ///
    /// # Errors
    ///
    /// As [`Stream::append`].
    pub fn append_batch(
        &self,
        values: impl IntoIterator<Item: AsRef<[u8]>>,
    ) -> Result<Pending<Range<u64>>, Error> {
        let mut batch = Group::default();
        for value in values {
            let value = value.as_ref();
            self.check_length(batch.bytes() + value.len())?;
            batch.continue_batch(value);
        }
        let count = batch.len();
        let receipt = self
            .owner()
            .queue
            .append(batch.bytes(), |group| group.extend(batch))?;
        Ok(Pending::new(async move {
            receipt.result().await.map(|first| first..first + count)
        }))
    }

    /// Begins a record whose value can be larger than memory.
    pub fn value_writer(&self) -> ValueWriter {
        ValueWriter::new(&self.producer)
    }

    /// Waits while the [buffer](StreamBuilder::buffer_bytes) is full.
    ///
    /// Appends whose futures exist are not limited: those futures wait for their turn. Appends whose futures were dropped may take twice the
    /// buffer and `max_record_bytes`; beyond that, all calls fail with [`Error::BufferFull`] until the disk has caught up. This call reserves
    /// nothing, so that sum must fit one append of each concurrent producer.
    ///
    /// ```
    /// # let dir = tempfile::tempdir()?;
    /// let log = laminarmq::Stream::open(&dir)?;
    /// for number in 0..1000_u32 {
    ///     log.ready().wait()?;
    ///     drop(log.append(number.to_le_bytes())?);
    /// }
    /// log.flush().wait()?;
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn ready(&self) -> Pending<()> {
        let queue = Arc::clone(&self.owner().queue);
        Pending::new(async move {
            while queue.is_full()? {
                queue.flush()?.await?;
            }
            Ok(())
        })
    }

    /// Waits for all earlier appends. It fails if any append since the stream was opened has failed, unless the future of that append has
    /// returned the error.
    pub fn flush(&self) -> Pending<()> {
        let queue = Arc::clone(&self.owner().queue);
        let flushed = queue.flush();
        Pending::new(async move {
            flushed?.await?;
            queue.check_reported()
        })
    }

    /// Opens the consumer with this name at its last commit. A new consumer begins with the oldest record.
    ///
    /// # Errors
    ///
    /// [`Error::ConsumerInUse`]; [`Error::InvalidName`] unless the name has 1 to 255 bytes; [`Error::TooManyConsumers`] above 4096.
    pub fn consumer(&self, name: &str) -> Result<Consumer, Error> {
        Consumer::open(self.owner(), name)
    }

    /// The names of all consumers, each with the position of its latest commit.
    #[must_use]
    pub fn consumers(&self) -> BTreeMap<String, u64> {
        self.owner().registry.positions()
    }

    /// Forgets a consumer if it exists, so that retention does not wait for it. The consumer must not be open.
    pub fn remove_consumer(&self, name: &str) -> Pending<()> {
        let removed = self.owner().registry.remove(name);
        Pending::new(async move { removed?.await })
    }

    /// Reads a range of indexes. `..` begins with the oldest record and waits for new ones, `log.end_index()..` has only new ones, and
    /// `..log.end_index()` only those that exist now.
    #[must_use]
    pub fn reader(&self, range: impl RangeBounds<u64>) -> Reader {
        Reader::new(&self.owner().reads, &range)
    }

    /// Reads one record. It fails with [`Error::Deleted`], [`Error::PastEnd`], [`Error::RecordTooLarge`] or [`Error::Corrupt`].
    pub fn read(&self, index: u64) -> Pending<Record> {
        self.owner().reads.record(index)
    }

    /// Reads a value that can be larger than memory.
    #[must_use]
    pub fn value_reader(&self, index: u64) -> ValueReader {
        ValueReader::new(&self.owner().reads, index)
    }

    /// The index of the oldest record.
    #[must_use]
    pub fn start_index(&self) -> u64 {
        self.owner().reads.bounds().start
    }

    /// One past the last durable record.
    #[must_use]
    pub fn end_index(&self) -> u64 {
        self.owner().reads.bounds().end
    }

    /// Deletes the records below `index`, even if consumers have not read them. It frees the space of the segments that have no other
    /// records. Two reserve files of 256 KiB let it work on a full disk.
    pub fn trim(&self, index: u64) -> Pending<()> {
        let receipt = self.owner().queue.submit(0, Work::Trim(index));
        Pending::new(async move { receipt?.result().await.map(drop) })
    }

    /// Completes all appends and commits, closes the files, and unlocks the directory. It fails like [`Stream::flush`]. From this call on,
    /// changes through any handle fail with [`Error::Closed`]; readers end after the last record.
    pub fn close(&self) -> Pending<()> {
        let queue = Arc::clone(&self.owner().queue);
        let closed = self.owner().closed.clone();
        queue.enter(Phase::Closing);
        Pending::new(async move {
            closed.await?;
            queue.check_reported()
        })
    }

    fn owner(&self) -> &Arc<Owner> {
        &self.producer.owner
    }

    fn check_length(&self, bytes: usize) -> Result<(), Error> {
        let bytes = bytes as u64;
        let max = self.owner().record_bytes_max;
        if bytes > max {
            return Err(Error::AppendTooLarge { bytes, max });
        }
        Ok(())
    }
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Stream")
            .field("dir", &self.owner().dir)
            .field("start_index", &self.start_index())
            .field("end_index", &self.end_index())
            .finish_non_exhaustive()
    }
}
