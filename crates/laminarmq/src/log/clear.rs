//! Deletes all records of a log and frees their space, also on a full disk.
//!
//! The end of the log must be stored before its last segment is deleted. Usually the name of a new segment does that. Without space
//! for one, the log is reset: the index file makes space for the start file, and then the void store makes space for the new segment.

use std::io;
use std::sync::atomic::Ordering;

use super::Log;
use crate::env::{LogFile, SegmentEnv};
use crate::error::{AppendError, TruncateError, is_out_of_room};

use crate::limits::RESET_BYTES_MIN;

impl<E: SegmentEnv> Log<E> {
    pub(crate) async fn clear(&mut self) -> Result<(), TruncateError> {
        let end = self.end_index();
        self.move_start(self.write_segment().base()).await?;
        match self.roll().await {
            Err(AppendError::Poisoned(poisoned)) => Err(poisoned.into()),
            Err(error) if error.is_out_of_room() => {
                // Commits fail after a reset, but here their records are deleted from the start of the log.
                let truncated_from = self.truncated_from;
                let reset = self.reset_on_full_disk(end).await;
                self.truncated_from = truncated_from;
                reset
            }
            Ok(()) | Err(_) => self.move_start(end).await,
        }
    }

    /// As [`Log::clear`], but keeps a write segment that would not free enough of a full disk for its own successor.
    /// `make_room` is called if there is no space for a new segment.
    pub(crate) async fn clear_safely(&mut self, make_room: &dyn Fn()) -> Result<(), TruncateError> {
        self.move_start(self.write_segment().base()).await?;
        if self.roll().await.is_err_and(|error| error.is_out_of_room()) {
            make_room();
        }
        match self.roll().await {
            Err(AppendError::Io { source, .. }) if self.write_segment_bytes() < RESET_BYTES_MIN => {
                Err(TruncateError::StartFile { source })
            }
            Ok(()) | Err(_) => self.clear().await,
        }
    }

    /// Whether a reset has run out of space. The log rejects changes and syncs until [`Log::finish_clear`] succeeds.
    pub(crate) fn is_reset_due(&self) -> bool {
        self.is_reset_due
    }

    pub(crate) async fn finish_clear(&mut self) -> Result<(), TruncateError> {
        if !self.is_reset_due {
            return Ok(());
        }
        self.reset(self.end_index()).await
    }

    async fn reset_on_full_disk(&mut self, end: u64) -> Result<(), TruncateError> {
        let mut reset = self.reset(end).await;
        if matches!(&reset, Err(TruncateError::StartFile { source }) if is_out_of_room(source)) {
            reset = self.reset_without_index(end).await;
        }
        if !matches!(reset, Err(TruncateError::NoRoom { .. })) || self.write_segment().base() == end
        {
            return reset;
        }
        let emptied = self.write_segment_mut().files.store.truncate(0).await;
        emptied.map_err(|error| self.clear_failed(error))?;
        self.reset(end).await
    }

    async fn reset_without_index(&mut self, end: u64) -> Result<(), TruncateError> {
        self.truncations.fetch_add(1, Ordering::SeqCst); // odd: readers must not trust the index
        let emptied = self.write_segment_mut().files.index.truncate(0).await;
        emptied.map_err(|error| self.clear_failed(error))?;
        match self.write_start(end, true).await {
            Ok(()) => self.complete_reset(end).await,
            Err(error @ TruncateError::StartFile { .. }) => {
                let rebuilt = self.write_segment_mut().reindex().await;
                rebuilt.map_err(|error| self.clear_failed(error))?;
                self.truncations.fetch_add(1, Ordering::SeqCst);
                Err(error)
            }
            Err(error) => Err(error),
        }
    }

    fn clear_failed(&mut self, source: io::Error) -> TruncateError {
        self.poison("deleting all records", source.kind());
        TruncateError::Io {
            segment: self.write_segment().base(),
            source,
        }
    }
}
