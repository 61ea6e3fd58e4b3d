//! Frees the space of the deleted records in the first segment, by copying the others to a sparse segment of the same name.

use super::copy::Gap;
use super::{Installed, Rewrite, RewriteError, RewrittenSegment, SegmentRewrite};
use crate::env::{LogEnv, poll_ready};
use crate::error::{AppendError, ReadError, SyncError, TruncateError};
use crate::log::Log;
use crate::log::lookup::Segments;
use crate::record::{Append, EntryInfo};
use crate::segment::describe;

/// The reason why [`Log::reclaim`] has freed nothing.
#[derive(Debug, thiserror::Error)]
pub enum ReclaimError {
    /// No new segment can be created.
    #[error(transparent)]
    Roll(#[from] AppendError),
    /// The log cannot be synced, and is poisoned.
    #[error(transparent)]
    Sync(#[from] SyncError),
    /// A segment without remaining records cannot be removed.
    #[error(transparent)]
    Remove(#[from] TruncateError),
    /// The remaining records cannot be copied.
    #[error(transparent)]
    Rewrite(#[from] RewriteError),
}

impl<E: LogEnv> SegmentRewrite<E> {
    /// The size of the part of the store before the record `index`, in bytes. [`Self::run_from`] frees about as much. Blocks.
    ///
    /// # Errors
    ///
    /// As [`Log::entry`].
    pub fn bytes_before(&self, index: u64) -> Result<u64, ReadError> {
        let info = self.info();
        Ok(match index {
            _ if index <= info.base_index => 0,
            _ if index >= info.end_index => info.store_bytes,
            _ => self.entry(index)?.position,
        })
    }

    /// The highest timestamp of the records before `index`. `None` unless `index` is inside the segment, and after its first record.
    ///
    /// # Errors
    ///
    /// As [`Log::entry`].
    pub fn max_timestamp_before(&self, index: u64) -> Result<Option<i64>, ReadError> {
        let info = self.info();
        let is_inside = info.base_index < index && index < info.end_index;
        let last = is_inside.then(|| self.entry(index - 1)).transpose()?;
        Ok(last.map(|entry| entry.max_timestamp))
    }

    fn entry(&self, index: u64) -> Result<EntryInfo, ReadError> {
        let entry = poll_ready(self.old.segment.view(0).entry(index))?;
        Ok(describe(index, &entry))
    }

    /// As [`Self::run`], to a [sparse](Self::sparse) segment without the records before `start`, which must be deleted. They are not read,
    /// and become placeholders of this kind, with the term of the last one. `goes_on` gets the length of each record that is
    /// copied, and can pause or stop the work.
    ///
    /// # Errors
    ///
    /// See [`RewriteError`]. It is `Outdated` unless `start` is inside the segment, and after its first record.
    pub fn run_from(
        self,
        start: u64,
        kind: u8,
        mut goes_on: impl FnMut(usize) -> bool,
    ) -> Result<RewrittenSegment, RewriteError> {
        let info = *self.info();
        let sparse = self.sparse();
        let is_inside = info.base_index < start && start < info.end_index;
        if !is_inside || sparse.old.header.sparse == 0 {
            let segment = info.base_index;
            return Err(RewriteError::Outdated { segment });
        }
        let last = sparse.entry(start - 1)?;
        let placeholder = Append {
            term: last.term,
            kind,
            key: last.key,
            timestamp: i64::MIN,
            ..Append::default()
        };
        let end = start;
        sparse.run_after(
            Some(Gap { placeholder, end }),
            info.is_compacted,
            |record| {
                if goes_on(record.value.len()) {
                    Rewrite::Keep
                } else {
                    Rewrite::Stop
                }
            },
        )
    }
}

impl<E: LogEnv> Log<E> {
    /// Frees the space of the records that [`Log::truncate_prefix`] has deleted inside the first segment, and returns the number of
    /// bytes. Blocks while it copies the other records of that segment, which needs free space for them. If it is the write segment, it is
    /// rolled first. The old file stays on the disk while a reader or a hard link refers to it.
    ///
    /// The segment becomes [sparse](SegmentRewrite::sparse), so [`Log::truncate_suffix`] rejects its records from then on.
    ///
    /// ```
    /// use laminarmq::{Append, Log, LogOptions, MemEnv, poll_ready};
    ///
    /// let mut log = poll_ready(Log::open_with(MemEnv::new(), LogOptions::default()))?;
    /// for _ in 0..10 {
    ///     poll_ready(log.append(Append { value: &[&[7; 1000]], ..Append::default() }))?;
    /// }
    /// poll_ready(log.truncate_prefix(9))?;
    /// assert!(log.reclaim()? > 9000);
    /// assert_eq!(poll_ready(log.read(9))?.value.len(), 1000);
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// See [`ReclaimError`]. All records stay as they are.
    pub fn reclaim(&mut self) -> Result<u64, ReclaimError> {
        let start = self.start_index();
        let first = self.segments().next().expect("a log has a segment");
        if start == first.base_index {
            return Ok(0);
        }
        if first.is_write {
            poll_ready(self.roll())?;
        }
        poll_ready(self.sync())?;
        if start == first.end_index {
            poll_ready(self.truncate_prefix(start))?;
            return Ok(first.store_bytes);
        }
        let Some(rewrite) = self.rewrite(first.base_index) else {
            return Ok(0);
        };
        let rewritten = rewrite.run_from(start, 0, |_| true)?;
        let freed = first.store_bytes.saturating_sub(rewritten.store_bytes());
        let installed = self.install(rewritten)?;
        poll_ready(self.sync())?;
        Ok(if installed == Installed::Yes {
            freed
        } else {
            0
        })
    }
}
