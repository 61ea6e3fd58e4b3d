//! The handle through which a program uses a stream.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Range, RangeBounds};
use std::path::Path;
use std::sync::Arc;

use super::builder::StreamBuilder;
use super::consumer::Consumer;
use super::error::Error;
use super::failures::Witness;
use super::group::Group;
use super::limits::GROUP_BYTES_MAX;
use super::long_values::{ValueReader, ValueWriter};
use super::owner::{Owner, Producer};
use super::pending::{Pending, Receiver};
use super::queue::{Append, Receipt};
use super::reader::Reader;
use super::round::{Phase, Work};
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
/// Readers see a record once it is durable. Threads that all streams share use the disk, so no future blocks its runtime.
///
/// Dropping the last handle and the last consumer completes all appends and closes the files. That blocks; async code can await
/// [`Stream::close`] first.
///
/// # Failed appends
///
/// If an append fails, so do all that are queued behind it. If the future of one of them does not return the error, because it was dropped
/// or is not awaited yet, other calls return it:
///
/// - the next `append` or `ready` of any handle, and that of each handle whose own append has failed;
/// - the next `flush` or `close` of each handle that has not returned it yet.
///
/// So no record is stored after a lost one until its producer knows. These calls return a failure once for each handle: give each producer a clone.
pub struct Stream {
    producer: Arc<Producer>,
    witness: Arc<Witness>,
}

impl Clone for Stream {
    fn clone(&self) -> Self {
        let witness = (self.owner().queue).with_failures(|failures| failures.new_witness());
        Self {
            producer: Arc::clone(&self.producer),
            witness: witness.unwrap_or_default(),
        }
    }
}

impl Stream {
    pub(super) fn new(owner: Arc<Owner>) -> Self {
        Self {
            producer: Arc::new(Producer { owner }),
            witness: Arc::default(),
        }
    }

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
    /// The call fails with [`Error::AppendTooLarge`], [`Error::Full`], [`Error::BufferFull`], [`Error::Closed`], [`Error::Stopped`], or the
    /// error of an [earlier append](Stream#failed-appends). The future fails if the disk does. On a full disk, the record is not appended,
    /// and later appends succeed once they fit.
    pub fn append(&self, value: impl AsRef<[u8]>) -> Result<Pending<u64>, Error> {
        let value = value.as_ref();
        if value.len() > GROUP_BYTES_MAX {
            // A batch is copied before the queue is locked.
            let first = self.submit_batch(None, [value])?.0.result();
            return Ok(self.pending(first));
        }
        self.check_length(value.len())?;
        let append = Append::of_value(&self.witness, value.len());
        let receipt = (self.owner().queue).append(&append, |group| group.push(value))?;
        Ok(self.pending(receipt.result()))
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
        Ok(self.indexes_of(self.submit_batch(None, values)?))
    }

    /// Appends a batch only if its first record gets this index, so if nothing else was appended since the caller has read up to there.
    ///
    /// ```
    /// # let dir = tempfile::tempdir()?;
    /// let account = laminarmq::Stream::open(&dir)?;
    /// account.append_at(0, ["opened"])?.wait()?;
    /// assert!(matches!(account.append_at(0, ["opened"]), Err(laminarmq::Error::Conflict { next: 1, .. })));
    /// # Ok::<(), std::io::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// The call fails with [`Error::Conflict`], and otherwise as [`Stream::append`]. The other records may not be durable yet: await
    /// [`Stream::flush`] before you read them.
    pub fn append_at(
        &self,
        index: u64,
        values: impl IntoIterator<Item: AsRef<[u8]>>,
    ) -> Result<Pending<Range<u64>>, Error> {
        Ok(self.indexes_of(self.submit_batch(Some(index), values)?))
    }

    /// Also returns the number of records.
    fn submit_batch(
        &self,
        expected_index: Option<u64>,
        values: impl IntoIterator<Item: AsRef<[u8]>>,
    ) -> Result<(Receipt, u64), Error> {
        let mut batch = Group::default();
        for value in values {
            let value = value.as_ref();
            self.check_length(batch.bytes() + value.len())?;
            batch.continue_batch(value);
        }
        let append = Append {
            witness: &self.witness,
            records: batch.len(),
            value_bytes: batch.value_bytes(),
            buffer_bytes: batch.bytes(),
            expected_index,
        };
        let receipt = (self.owner().queue).append(&append, |group| group.extend(batch))?;
        Ok((receipt, append.records))
    }

    fn indexes_of(&self, (receipt, count): (Receipt, u64)) -> Pending<Range<u64>> {
        self.pending(async move { receipt.result().await.map(|first| first..first + count) })
    }

    /// Begins a record whose value can be larger than memory.
    pub fn value_writer(&self) -> ValueWriter {
        ValueWriter::new(&self.producer, &self.witness)
    }

    /// Waits while the [buffer](StreamBuilder::buffer_bytes) is full, or the stream has its
    /// [limit of unconsumed bytes](StreamBuilder::max_unconsumed_bytes). It fails if an [earlier append](Stream#failed-appends) has.
    ///
    /// Appends whose futures exist are not limited: those futures wait for their turn. Appends whose futures were dropped may take twice the
    /// buffer and `max_record_bytes`; beyond that, all calls fail with [`Error::BufferFull`] until the disk has caught up. This call reserves
    /// nothing, so that sum must fit one append of each concurrent producer. One that then gets [`Error::Full`] calls it again.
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
        let witness = Arc::clone(&self.witness);
        Pending::new(async move {
            while let Some(room) = queue.obstacle(&witness)? {
                room.await?;
            }
            Ok(())
        })
    }

    /// Waits for all earlier appends, of any handle. It reports a [failed append](Stream#failed-appends) that this handle has not reported yet.
    pub fn flush(&self) -> Pending<()> {
        self.report_after(self.owner().queue.flush())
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
        Reader::new(&self.owner().reads, &range, None)
    }

    /// Returns the index of the first record whose timestamp is at or after this one, or the end of the stream if there is none. The
    /// timestamp is in milliseconds since the Unix epoch. If the clock was set back, later records can have earlier timestamps.
    ///
    /// ```
    /// # let dir = tempfile::tempdir()?;
    /// # let log = laminarmq::Stream::open(&dir)?;
    /// let new_year = 1_767_225_600_000;
    /// let replay = log.reader(log.first_at_or_after_time(new_year).wait()?..);
    /// # Ok::<(), std::io::Error>(())
    /// ```
    pub fn first_at_or_after_time(&self, timestamp: i64) -> Pending<u64> {
        (self.owner().reads).query(move |view| view.first_at_or_after_time(timestamp))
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

    /// The size of the durable records. Each counts its value and 104 bytes, and a long value a little more.
    /// The files are larger until retention or a trim frees a segment.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.owner().queue.usage().size_bytes
    }

    /// The size that [`StreamBuilder::max_unconsumed_bytes`] limits. It includes the appends that are not durable yet.
    #[must_use]
    pub fn unconsumed_bytes(&self) -> u64 {
        self.owner().queue.usage().unconsumed_bytes
    }

    /// Deletes the records below `index`, even if consumers have not read them. It frees the space of the segments that have no other
    /// records. Two reserve files of up to 256 KiB let it work on a full disk.
    pub fn trim(&self, index: u64) -> Pending<()> {
        let receipt = self.owner().queue.submit(0, Work::Trim(index));
        self.pending(async move { receipt?.result().await.map(drop) })
    }

    /// Completes all appends and commits, closes the files, and unlocks the directory. It fails like [`Stream::flush`]. From this call on,
    /// changes through any handle fail with [`Error::Closed`]; readers end after the last record.
    pub fn close(&self) -> Pending<()> {
        let Owner { queue, closed, .. } = &**self.owner();
        self.report_after(queue.enter(Phase::Closing).map(|()| closed.clone()))
    }

    fn report_after(&self, done: Result<Receiver<()>, Error>) -> Pending<()> {
        let queue = Arc::clone(&self.owner().queue);
        let witness = Arc::clone(&self.witness);
        self.pending(async move {
            done?.await?;
            queue.with_failures(|failures| failures.report(&witness))?
        })
    }

    fn pending<T>(
        &self,
        future: impl Future<Output = Result<T, Error>> + Send + Sync + 'static,
    ) -> Pending<T> {
        Pending::of_writer(&self.owner().queue.writer, future)
    }

    fn owner(&self) -> &Arc<Owner> {
        &self.producer.owner
    }

    fn check_length(&self, bytes: usize) -> Result<(), Error> {
        let bytes = bytes as u64;
        let max = self.owner().queue.limits.record;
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
