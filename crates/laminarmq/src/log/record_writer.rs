//! Streams a record of unknown length into the log, in chunks.
//!
//! Each chunk is written after its own header, so nothing is rewritten when the length is known. Until
//! [`RecordWriter::finish`] the chunks are a partial write that readers ignore and that recovery truncates.
//! Dropping the writer leaves the log unchanged.

use super::Log;
use crate::env::SegmentEnv;
use crate::error::AppendError;
use crate::limits::{STREAM_BUFFER_KEEP_BYTES, STREAM_CHUNK_BYTES};
use crate::record::Append;
use crate::segment::{Extent, Run};
use std::fmt;

/// A record that is being streamed into the log.
///
/// ```
/// use laminarmq::{Append, Log, LogOptions, MemEnv, poll_ready};
///
/// let mut log = poll_ready(Log::open_with(MemEnv::new(), LogOptions::default()))?;
/// let mut record = poll_ready(log.record_writer(Append::default()))?;
/// for chunk in ["written ", "in ", "chunks"] {
///     poll_ready(record.write(chunk.as_bytes()))?;
/// }
/// let index = poll_ready(record.finish())?;
/// assert_eq!(poll_ready(log.read(index))?.value, "written in chunks");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[must_use = "without `finish`, nothing is appended"]
pub struct RecordWriter<'a, E: SegmentEnv> {
    log: &'a mut Log<E>,
    head: Append<'a>,
    /// Bytes that were passed to the writer and are not in the store yet.
    buffer: Vec<u8>,
    written: Option<Extent>,
    /// A write failed, and the bytes of the record were removed from the store.
    is_given_up: bool,
}

impl<E: SegmentEnv> fmt::Debug for RecordWriter<'_, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecordWriter")
            .field("index", &self.log.end_index())
            .field("bytes", &self.value_len())
            .finish_non_exhaustive()
    }
}

impl<E: SegmentEnv> Log<E> {
    /// Starts a record whose value is streamed and may have any length, even more than fits into memory: at
    /// most [`STREAM_CHUNK_BYTES`](crate::limits::STREAM_CHUNK_BYTES) are buffered. `head` has the other
    /// fields of the record; its value becomes the start of the streamed value.
    ///
    /// # Errors
    ///
    /// As [`Log::append`], but there is no maximum length.
    pub async fn record_writer<'a>(
        &'a mut self,
        head: Append<'a>,
    ) -> Result<RecordWriter<'a, E>, AppendError> {
        self.begin_change().await?;
        self.check_records(&[Append { value: &[], ..head }])?;
        if self.may_seal() {
            Box::pin(self.seal_durable()).await;
        }
        if self.options.auto_roll && self.write_segment_bytes() >= self.options.segment_bytes {
            Box::pin(self.roll()).await?;
        }
        let buffer = self.take_buffer();
        let mut writer = RecordWriter {
            log: self,
            head: Append { value: &[], ..head },
            buffer,
            written: None,
            is_given_up: false,
        };
        for piece in head.value {
            writer.write(piece).await?;
        }
        Ok(writer)
    }
}

impl<E: SegmentEnv> Log<E> {
    /// An empty buffer for a streamed record.
    pub(crate) fn take_buffer(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.buffer)
    }

    /// Keeps the buffer for the next streamed record, unless it is large.
    pub(crate) fn give_back_buffer(&mut self, mut buffer: Vec<u8>) {
        if buffer.capacity() <= STREAM_BUFFER_KEEP_BYTES {
            buffer.clear();
            self.buffer = buffer;
        }
    }
}

impl<E: SegmentEnv> RecordWriter<'_, E> {
    /// Length of the value so far, in bytes.
    #[must_use]
    pub fn value_len(&self) -> u64 {
        self.written.map_or(0, |extent| extent.value) + self.buffer.len() as u64
    }

    /// Appends bytes to the value.
    ///
    /// # Errors
    ///
    /// If the storage fails. The record is then aborted. The log is unchanged, unless the error is
    /// [`AppendError::Poisoned`].
    pub async fn write(&mut self, mut bytes: &[u8]) -> Result<(), AppendError> {
        self.check()?;
        loop {
            let room = STREAM_CHUNK_BYTES - self.buffer.len();
            // A full chunk is written only when more bytes follow, so that the last chunk is never empty.
            if bytes.len() <= room {
                self.buffer.extend_from_slice(bytes);
                return Ok(());
            }
            let (fits, rest) = bytes.split_at(room);
            if self.buffer.is_empty() {
                self.write_chunk(fits, false).await?;
            } else {
                self.buffer.extend_from_slice(fits);
                let full = std::mem::take(&mut self.buffer);
                let written = self.write_chunk(&full, false).await;
                self.buffer = full;
                self.buffer.clear();
                written?;
            }
            bytes = rest;
        }
    }

    /// Completes the record and returns its index. The bytes are then in the page cache, not yet on disk.
    ///
    /// # Errors
    ///
    /// As [`RecordWriter::write`].
    pub async fn finish(mut self) -> Result<u64, AppendError> {
        self.check()?;
        let last = std::mem::take(&mut self.buffer);
        let extent = self.write_chunk(&last, true).await?;
        let log = &mut *self.log;
        let segment = log.write_segment_mut();
        let index = segment.finish_chunked_append(&self.head, &extent);
        if segment.is_index_block_due() {
            Box::pin(log.flush_index_block()).await;
        }
        log.unfinished = false;
        log.flush_scheduler.appended(1, extent.stored);
        log.changed();
        log.give_back_buffer(last);
        if log.is_flush_due() {
            log.flush().await?;
        }
        Ok(index)
    }

    /// Aborts the record and leaves the log unchanged. Dropping the writer does the same, but defers the work
    /// to the next change of the log.
    ///
    /// # Errors
    ///
    /// If the written bytes cannot be truncated; the log is then poisoned.
    pub async fn abort(self) -> Result<(), AppendError> {
        Ok(self.log.begin_change().await?)
    }

    fn check(&self) -> Result<(), AppendError> {
        self.log.check_poisoned()?;
        if self.is_given_up {
            return Err(AppendError::GivenUp);
        }
        Ok(())
    }

    async fn write_chunk(&mut self, payload: &[u8], is_last: bool) -> Result<Extent, AppendError> {
        let log = &mut *self.log;
        let durable = log.durable;
        log.unfinished = true;
        let segment = log.write_segment_mut();
        let base = segment.base();
        let written = segment
            .append_chunk(&self.head, durable, self.written, payload, is_last)
            .await;
        let extent = written.map_err(|error| match error {
            Run::Undone(source) => {
                log.unfinished = false;
                self.is_given_up = true;
                AppendError::Io {
                    segment: base,
                    source,
                }
            }
            Run::Stuck(error) => log.poison("undoing a failed append", error.kind()).into(),
        })?;
        self.written = Some(extent);
        Ok(extent)
    }
}
