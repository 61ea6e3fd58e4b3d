//! Appends records. All records are validated first, then written with one write per segment.
//!
//! Rare work is awaited in a box. A future is moved before it is polled, and moving one with space for all rare
//! cases takes longer than appending a short record.

use std::io;
use std::ops::Range;

use super::{FlushPolicy, Log};
use crate::env::{LogFile, SegmentEnv, WriteBehind};
use crate::error::AppendError;
use crate::format::CHUNK_HEADER_LENGTH;
use crate::limits::{BUFFERED_APPEND_BYTES_MAX, COPY_BYTES_MAX};
use crate::record::{Append, Appendable};
use crate::segment::{Run, Segment};

impl<E: SegmentEnv> Log<E> {
    /// Appends one record and returns its index. When it returns, the bytes are in the operating system's page
    /// cache, not yet on disk.
    ///
    /// # Errors
    ///
    /// The log is unchanged, unless the error is [`AppendError::Poisoned`].
    pub async fn append(&mut self, record: Append<'_>) -> Result<u64, AppendError> {
        // Fast path for nearly all appends of single records. They are short enough that the other checks would be
        // a considerable part of their time. Not a function of its own, because its result would be copied once
        // more.
        if let Some(length) = self.plain_length(&record) {
            let durable = self.durable;
            let segment = self
                .segments
                .back_mut()
                .expect("a log has at least one segment");
            let index = segment.end();
            let appended = segment
                .append_short(&record, length, durable, &mut self.short_record)
                .await;
            if let Err(error) = appended {
                return Err(self.append_failed(error));
            }
            self.flush_scheduler
                .appended(1, CHUNK_HEADER_LENGTH as u64 + length);
            self.changes += 1;
            segment.changed_at = self.changes;
            if segment.is_index_block_due() {
                Box::pin(self.flush_index_block()).await;
            }
            return Ok(index);
        }
        let one = std::slice::from_ref(&record);
        let range = Box::pin(self.append_many(one)).await?;
        Ok(range.start)
    }

    /// Appends a record with the next key, if the storage can do so without a system call and no other work is due
    /// before or after it. Returns whether the record was appended.
    // Not `async`: nothing is awaited, so a future would only cost time to build and to move.
    #[inline(always)]
    pub(crate) fn append_now(&mut self, record: &Append<'_>) -> bool {
        let length = record.value_len();
        if !self.is_quiet(self.write_segment(), length) {
            return false;
        }
        let durable = self.durable;
        let segment = self
            .segments
            .back_mut()
            .expect("a log has at least one segment");
        if segment.is_index_block_due_after(1)
            || !segment.append_now(record, length, durable, &mut self.short_record)
        {
            return false;
        }
        self.flush_scheduler
            .appended(1, CHUNK_HEADER_LENGTH as u64 + length);
        self.changes += 1;
        segment.changed_at = self.changes;
        true
    }

    /// Whether an append of a value with this length needs no other work before or after it (flush, roll,
    /// preallocation), and is not the first of the write segment.
    #[inline]
    pub(super) fn is_quiet(&self, segment: &Segment<E::File>, length: u64) -> bool {
        let goes_on = segment.count > 0 && segment.end() < u64::MAX - 1;
        let is_room = !self.options.auto_roll || segment.store_length < self.options.segment_bytes;
        let is_quiet = self.poisoned.is_none()
            && !self.unfinished
            && !self.may_seal()
            && matches!(self.options.flush, FlushPolicy::OnRequest)
            && length <= self.options.record_bytes_max;
        let aim = segment.store_length + CHUNK_HEADER_LENGTH as u64 + length;
        goes_on && is_room && is_quiet && !self.is_write_ahead_due(segment, aim)
    }

    /// Length of the value in bytes, if the fast path can append the record: it is short (or a single buffer, if
    /// the file is in memory), it is valid, and no other work is due before or after it.
    #[inline]
    fn plain_length(&self, record: &Append<'_>) -> Option<u64> {
        let segment = self.write_segment();
        let length = record.value_len();
        let is_one_piece = E::File::IN_MEMORY && record.value.len() == 1;
        let is_short = is_one_piece || length <= COPY_BYTES_MAX as u64;
        let is_sorted = record.key >= segment.summary.last_key;
        (is_short && is_sorted && self.is_quiet(segment, length)).then_some(length)
    }

    #[cold]
    fn append_failed(&mut self, error: Run) -> AppendError {
        match error {
            Run::Undone(source) => AppendError::Io {
                segment: self.write_segment().base(),
                source,
            },
            Run::Stuck(error) => self.poison("undoing a failed append", error.kind()).into(),
        }
    }

    /// Appends consecutive records and returns their indices. It takes one write, unless the batch fills a segment.
    ///
    /// An error leaves none of the records, but a crash before the next sync can leave the first ones.
    /// [`Stream::append_batch`](crate::Stream::append_batch) is atomic across a crash.
    ///
    /// # Errors
    ///
    /// The log is unchanged, unless the error is [`AppendError::Poisoned`].
    pub async fn append_many(&mut self, records: &[Append<'_>]) -> Result<Range<u64>, AppendError> {
        self.append_from(records, None).await
    }

    /// As [`Log::append_many`], or with limits as [`Log::append_behind`], for records of the caller's own type.
    ///
    /// # Errors
    ///
    /// As [`Log::append_many`].
    pub async fn append_from<R: Appendable>(
        &mut self,
        records: &[R],
        behind: Option<&WriteBehind>,
    ) -> Result<Range<u64>, AppendError> {
        let behind = behind.filter(|limits| self.journaling.is_in_use || limits.is_direct());
        self.check_poisoned()?;
        if self.unfinished {
            Box::pin(self.begin_change()).await?;
        }
        let start = self.end_index();
        self.check_records(records)?;
        if self.may_seal() {
            Box::pin(self.seal_durable()).await;
        }
        let first_segment = self.segments.len() - 1;
        let mut left = records;
        while !left.is_empty() {
            match self.append_some(left, behind).await {
                Ok(count) => left = &left[count..],
                Err(AppendError::Poisoned(poisoned)) => return Err(poisoned.into()),
                Err(error) => {
                    if self.segments.len() - 1 > first_segment || self.end_index() > start {
                        Box::pin(self.take_back(first_segment, start)).await?;
                    }
                    return Err(error);
                }
            }
        }
        if self.is_flush_due() {
            Box::pin(self.flush()).await?;
        }
        Ok(start..self.end_index())
    }

    /// Appends the first records, as many as fit into one segment, and returns their number.
    async fn append_some<R: Appendable>(
        &mut self,
        records: &[R],
        behind: Option<&WriteBehind>,
    ) -> Result<usize, AppendError> {
        let mut count = records.len();
        if self.options.auto_roll {
            let limit = self.options.segment_bytes;
            if self.write_segment_bytes() >= limit {
                Box::pin(self.roll()).await?;
            }
            let mut length = self.write_segment_bytes();
            // The first record is always appended, whatever its length: the segment was not full.
            let fits = records.iter().take_while(|record| {
                let fits = length < limit;
                length += CHUNK_HEADER_LENGTH as u64 + record.value_bytes();
                fits
            });
            count = fits.count().max(1);
        }
        let durable = self.durable;
        let stored = self.write_segment_bytes();
        let length = |record: &R| CHUNK_HEADER_LENGTH as u64 + record.value_bytes();
        let aim = stored + records[..count].iter().map(length).sum::<u64>();
        if self.is_write_ahead_due(self.write_segment(), aim) {
            Box::pin(self.write_ahead(aim)).await;
        }
        let segment = self
            .segments
            .back_mut()
            .expect("a log has at least one segment");
        let behind =
            behind.filter(|limits| aim - stored <= BUFFERED_APPEND_BYTES_MAX || limits.is_direct());
        match segment.append_run(&records[..count], durable, behind).await {
            Ok(()) => {
                if segment.is_index_block_due() {
                    Box::pin(self.flush_index_block()).await;
                }
                self.flush_scheduler.appended(count as u64, aim - stored);
                self.changed();
                Ok(count)
            }
            Err(error) => Err(self.append_failed(error)),
        }
    }

    /// Removes the records of a batch that were appended before the rest of it failed.
    async fn take_back(&mut self, segment: usize, start: u64) -> Result<(), AppendError> {
        if let Err(error) = self.cut(segment, start).await {
            tracing::error!(%error, "cannot undo a partly written batch; the log accepts no further writes");
            return Err(self
                .poison("undoing a partly written batch", io::ErrorKind::Other)
                .into());
        }
        Ok(())
    }

    /// Validates the records themselves, whatever the state of the log.
    pub(super) fn check_records(&self, records: &[impl Appendable]) -> Result<(), AppendError> {
        let end = self.end_index();
        if end.checked_add(records.len() as u64).is_none() {
            return Err(AppendError::Full { end });
        }
        let max = self.options.record_bytes_max;
        let mut last = self.last_key();
        for record in records {
            let (bytes, key) = (record.value_bytes(), record.fields().key);
            if bytes > max {
                return Err(AppendError::TooLarge { bytes, max });
            }
            if key < last {
                return Err(AppendError::KeyWentBack { last, given: key });
            }
            last = key;
        }
        Ok(())
    }

    /// Key of the last record; 0 without records.
    #[inline]
    pub(crate) fn last_key(&self) -> u64 {
        let last = self.write_segment();
        if last.count > 0 {
            return last.summary.last_key;
        }
        let with_records = self.segments.iter().rev().find(|segment| segment.count > 0);
        with_records.map_or(0, |segment| segment.summary.last_key)
    }
}
