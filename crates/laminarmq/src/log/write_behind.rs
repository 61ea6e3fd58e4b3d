//! Appends that wait in memory while a [journal](super::journaling) makes them durable, so that many of them take one write.

use std::io;
use std::ops::Range;

use super::Log;
use crate::env::{LogFile, SegmentEnv, WriteBehind};
use crate::error::{AppendError, Poisoned, is_out_of_room};
use crate::format::CHUNK_HEADER_LENGTH;
use crate::limits::BUFFERED_APPEND_BYTES_MAX;
use crate::record::Append;

impl<E: SegmentEnv> Log<E> {
    /// As [`Log::append_many`], but the records may wait in memory if the last ticket was [journaled](crate::SyncTicket::journaled),
    /// or for a [direct write](WriteBehind::set_direct).
    /// They survive the end of the process only once a journal has them, or once they are written.
    ///
    /// All reads return them, and the disk has space for them. They are written by [`Log::write_buffer`], by a
    /// [`BufferWriter`](crate::BufferWriter) of the deferred sync, before any sync or other change, and when the log is dropped.
    ///
    /// # Errors
    ///
    /// As [`Log::append_many`].
    pub async fn append_behind(
        &mut self,
        records: &[Append<'_>],
        limits: &WriteBehind,
    ) -> Result<Range<u64>, AppendError> {
        self.append_from(records, Some(limits)).await
    }

    /// Whether [`Log::append_behind`] uses no file for this many records, whose values have `value_bytes` in all.
    #[must_use]
    pub fn can_append_behind(&self, records: u64, value_bytes: u64, limits: &WriteBehind) -> bool {
        let segment = self.write_segment();
        let bytes = value_bytes + records * CHUNK_HEADER_LENGTH as u64;
        let may_roll = segment.store_length + bytes >= self.options.segment_bytes;
        (self.journaling.is_in_use || limits.is_direct())
            && bytes <= BUFFERED_APPEND_BYTES_MAX
            && !(self.options.auto_roll && may_roll)
            && self.is_quiet(segment, bytes)
            && !segment.is_index_block_due_after(records)
            && segment.files.store.can_append_behind(bytes, limits)
    }

    /// Writes the records that [`Log::append_behind`] has kept in memory to the file.
    ///
    /// # Errors
    ///
    /// If the write fails, or an earlier one has. The log is then poisoned permanently.
    pub fn write_buffer(&mut self) -> Result<(), Poisoned> {
        let written = self.write_segment().files.store.write_buffer();
        written.map_err(|error| self.failed_to("writing buffered records", &error))
    }

    /// Whether [`Log::release_spare_blocks`] may free disk space.
    #[must_use]
    pub fn has_spare_blocks(&self) -> bool {
        let segment = self.write_segment();
        segment.has_spare_blocks() && segment.damage.is_none() && self.poisoned.is_none()
    }

    /// Frees the blocks that are allocated or preallocated for later records: about 4 MiB, and twice the last append.
    ///
    /// # Errors
    ///
    /// If the storage fails. The log is then poisoned permanently.
    pub async fn release_spare_blocks(&mut self) -> Result<(), Poisoned> {
        if !self.has_spare_blocks() {
            return Ok(());
        }
        self.begin_change().await?;
        match self.write_segment_mut().give_back().await {
            // Some file systems need space for a truncation. The blocks stay then.
            Err(error) if !is_out_of_room(&error) => {
                return Err(self.failed_to("releasing blocks", &error));
            }
            Ok(_) | Err(_) => {}
        }
        self.changed();
        Ok(())
    }

    fn failed_to(&mut self, during: &'static str, error: &io::Error) -> Poisoned {
        tracing::error!(%error, "a segment has failed while {during}");
        self.poison(during, error.kind())
    }
}
