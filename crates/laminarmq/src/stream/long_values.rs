//! Writes and reads values that need not fit into memory.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::{fmt, io};

use bytes::{Buf, Bytes};

use super::error::Error;
use super::failures::Witness;
use super::group::Group;
use super::owner::Producer;
use super::pending::{Pending, Receiver, block_on};
use super::queue::{Append, Receipt};
use super::reads::Reads;
use super::round::Work;
use super::spool::Spool;
use crate::limits::STREAM_CHUNK_BYTES;
use crate::stored::{Chunks, Cursor};

/// Appends one record whose value arrives in parts, and can have any length. Blocking code can use it as an [`io::Write`].
///
/// ```
/// # let dir = tempfile::tempdir()?;
/// # let mut video = &[7; 1 << 20][..];
/// let log = laminarmq::Stream::open(&dir)?;
/// let mut value = log.value_writer();
/// std::io::copy(&mut video, &mut value)?;
/// let index = value.finish()?.wait()?;
/// assert_eq!(std::io::copy(&mut log.value_reader(index), &mut std::io::sink())?, 1 << 20);
/// # Ok::<(), std::io::Error>(())
/// ```
///
/// A long value is collected in a temporary file in the directory of the stream, so it needs its space twice. Other appends wait only
/// while it is copied from there.
#[must_use = "without `finish`, nothing is appended"]
pub struct ValueWriter {
    producer: Arc<Producer>,
    witness: Arc<Witness>,
    /// The length of the value so far.
    length: u64,
    /// The bytes after those in the spool.
    buffer: Vec<u8>,
    spool: Option<Arc<Mutex<Spool>>>,
    /// A part that the queue has rejected makes the value incomplete.
    rejection: Option<Error>,
}

impl ValueWriter {
    pub(super) fn new(producer: &Arc<Producer>, witness: &Arc<Witness>) -> Self {
        Self {
            witness: Arc::clone(witness),
            length: 0,
            producer: Arc::clone(producer),
            buffer: Vec::new(),
            spool: None,
            rejection: None,
        }
    }

    /// Adds bytes to the value. Await the result before the next call, to limit the memory. After an error, `finish` fails too.
    pub fn write_chunk(&mut self, bytes: impl AsRef<[u8]>) -> Pending<()> {
        let receipt = self
            .add(bytes.as_ref())
            .inspect_err(|error| self.rejection = Some(error.clone()));
        Pending::new(async move {
            match receipt? {
                Some(receipt) => receipt.result().await.map(drop),
                None => Ok(()),
            }
        })
    }

    fn add(&mut self, bytes: &[u8]) -> Result<Option<Receipt>, Error> {
        self.rejection.clone().map_or(Ok(()), Err)?;
        self.buffer.extend_from_slice(bytes);
        self.length += bytes.len() as u64;
        let owner = &self.producer.owner;
        if self.buffer.len() as u64 <= owner.queue.limits.record.min(STREAM_CHUNK_BYTES as u64) {
            return Ok(None);
        }
        let spool = Arc::clone(self.spool.get_or_insert_default());
        let part = std::mem::take(&mut self.buffer);
        owner
            .queue
            .submit(part.len(), Work::Spool(spool, part))
            .map(Some)
    }

    /// Appends the record. The future returns its index once it is durable.
    ///
    /// # Errors
    ///
    /// As [`Stream::append`](crate::Stream::append), without a limit of the length. A rejected value is lost, so await
    /// [`Stream::ready`](crate::Stream::ready) first if the stream is bounded.
    pub fn finish(self) -> Result<Pending<u64>, Error> {
        self.rejection.map_or(Ok(()), Err)?;
        let queue = &self.producer.owner.queue;
        let append = Append {
            value_bytes: self.length,
            ..Append::of_value(&self.witness, self.buffer.len())
        };
        let receipt = if let Some(spool) = self.spool {
            queue.append_alone(&append, Work::AppendSpool(spool, self.buffer))?
        } else {
            let mut record = Group::default();
            record.push(&self.buffer);
            queue.append(&append, |group| group.extend(record))?
        };
        Ok(Pending::of_writer(&queue.writer, receipt.result()))
    }
}

impl io::Write for ValueWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let length = bytes.len().min(STREAM_CHUNK_BYTES);
        self.write_chunk(&bytes[..length]).wait()?;
        Ok(length)
    }

    /// Does nothing: only [`ValueWriter::finish`] stores the value.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl fmt::Debug for ValueWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ValueWriter").finish_non_exhaustive()
    }
}

/// Reads the value of one record in verified chunks: of 256 KiB if a [`ValueWriter`] has written it, and otherwise as a whole. It is also a
/// [`futures_core::Stream`], and an [`io::Read`] for blocking code. After an error, each call returns that error.
pub struct ValueReader {
    reads: Arc<Reads>,
    progress: Progress,
    /// The part of the last chunk that [`io::Read`] has not returned yet.
    rest: Bytes,
}

enum Progress {
    Fetching(Receiver<Option<(Bytes, Chunks)>>),
    Ended(Option<Error>),
}

impl ValueReader {
    pub(super) fn new(reads: &Arc<Reads>, index: u64) -> Self {
        let first = reads.submit(None, move |view| {
            next_of(view.place(Cursor::at(index))?.chunks(&view.log)?)
        });
        Self {
            reads: Arc::clone(reads),
            progress: Progress::Fetching(first),
            rest: Bytes::new(),
        }
    }

    /// Returns the next bytes, or `None` at the end of the value. Dropping the future loses none.
    ///
    /// # Errors
    ///
    /// As [`Stream::read`](crate::Stream::read), without a limit of the length.
    pub async fn next_chunk(&mut self) -> Result<Option<Bytes>, Error> {
        poll_fn(|context| self.poll_chunk(context)).await
    }

    fn poll_chunk(&mut self, context: &Context<'_>) -> Poll<Result<Option<Bytes>, Error>> {
        while self.rest.is_empty() {
            self.progress = match &mut self.progress {
                Progress::Ended(error) => return Poll::Ready(error.clone().map_or(Ok(None), Err)),
                Progress::Fetching(fetch) => match ready!(fetch.poll_take(context)) {
                    Ok(Some((bytes, chunks))) => {
                        self.rest = bytes;
                        Progress::Fetching(self.reads.submit(None, |_| next_of(chunks)))
                    }
                    ended => Progress::Ended(ended.err()),
                },
            };
        }
        Poll::Ready(Ok(Some(std::mem::take(&mut self.rest))))
    }
}

fn next_of(mut chunks: Chunks) -> Result<Option<(Bytes, Chunks)>, Error> {
    Ok(chunks.next_chunk()?.map(|bytes| (bytes, chunks)))
}

impl futures_core::Stream for ValueReader {
    type Item = Result<Bytes, Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll_chunk(context).map(Result::transpose)
    }
}

impl io::Read for ValueReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.rest.is_empty() {
            self.rest = block_on(self.next_chunk())?.unwrap_or_default();
        }
        let length = buffer.len().min(self.rest.len());
        self.rest.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

impl fmt::Debug for ValueReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ValueReader").finish_non_exhaustive()
    }
}
