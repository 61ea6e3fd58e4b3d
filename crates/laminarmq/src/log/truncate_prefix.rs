//! Truncates the start of a log, and resets a log to a new start index.
//!
//! Segments are files and are removed as a whole. If the new start is the base of a segment, the earlier segments
//! are removed, oldest first, and each removal is synced, so that the remaining segments are a valid log at any
//! time. This needs no new file, so it works on a full disk.
//!
//! If the new start is inside a segment, it is stored in the start file, in this order:
//!
//! 1. All records below the new start are made durable if necessary, because the start file counts as proof that
//!    they were.
//! 2. The start file is replaced and synced. From here on the records are deleted.
//! 3. Segments that are completely below the start are removed. After a crash, the next open removes the remaining
//!    ones without reading them.
//!
//! A reset first replaces the start file with one that declares all segments void; this is the point of no return.
//! Then the segments are replaced with an empty one, and finally the start file is replaced again, which ends the
//! reset. If it is interrupted, the next open completes it. If there was no space for the new segment, another
//! reset completes it too.

use std::io;
use std::sync::atomic::Ordering;

use super::Log;
use super::open::{io, io_in};
use super::removal::{PrefixRemoval, Removals};
use super::roll::{Failed, create, write_headers};
use crate::env::{LogEnv, Part, SegmentEnv};
use crate::error::{
    OpenError, OutOfBounds, Poisoned, SyncError, TruncateError, is_out_of_room, sync_failed,
};
use crate::format::{FileHeader, StartFile};
use crate::limits::RECLAIMED_BYTES_MIN;
use crate::segment::Fence;

impl<E: SegmentEnv> Log<E> {
    /// Deletes all records before `index`, durably: no crash can restore them after this returns. Does nothing
    /// if the log already starts at or after `index`. The disk space of a segment is released once all of its
    /// records are deleted and another segment follows it, or by [`Log::reclaim`]. With `auto_roll`, deleting all records
    /// also works on a full disk, and releases a write segment of at least 1 MiB.
    ///
    /// Records below `index` that are not durable yet are synced first. After a crash during the call, the log
    /// starts at its old start, at `index`, or at the base of a segment in between.
    ///
    /// # Errors
    ///
    /// [`TruncateError::OutOfBounds`] past the end. After [`TruncateError::StartFile`] the log is unchanged,
    /// unless all records were to be deleted: that can also fail like [`Log::reset`], after the sealed segments are gone.
    /// After [`TruncateError::Io`] the log is poisoned.
    pub async fn truncate_prefix(&mut self, index: u64) -> Result<(), TruncateError> {
        let deletes_all = index == self.end_index() && self.options.auto_roll;
        if deletes_all && self.write_segment_bytes() >= RECLAIMED_BYTES_MIN {
            return Box::pin(self.clear()).await;
        }
        match self.move_start(index).await {
            Err(error) if deletes_all && error.is_out_of_room() => Box::pin(self.clear()).await,
            moved => moved,
        }
    }

    pub(super) async fn move_start(&mut self, index: u64) -> Result<(), TruncateError> {
        self.begin_change().await?;
        self.finish_removals()?;
        let (start, end) = (self.start_index(), self.end_index());
        if index > end {
            return Err(OutOfBounds { index, start, end }.into());
        }
        if index > self.durable || self.starts_in_unsynced_segment(index) {
            self.sync().await.map_err(|error| match error {
                SyncError::Io { segment, source } => TruncateError::Io { segment, source },
                SyncError::Poisoned(poisoned) => poisoned.into(),
            })?;
            assert!(index <= self.durable, "a sync makes everything durable");
        }
        let inside = self.segments.iter().all(|segment| segment.base() != index);
        if inside && index > start {
            self.write_start(index, false).await?;
            self.set_start(index);
        }
        if let Err((segment, source)) = self.drop_front(index, !inside).await {
            self.poison("truncating the start", source.kind());
            return Err(TruncateError::Io { segment, source });
        }
        Ok(())
    }

    /// Deletes all records, and continues with an empty log at `index`, which can be before, inside or after the
    /// current log. Durable when it returns; after a crash during the call, the log is unchanged or empty at
    /// `index`. Earlier tickets and plans no longer have an effect.
    ///
    /// # Errors
    ///
    /// After [`TruncateError::StartFile`] the log is unchanged. After [`TruncateError::NoRoom`] it accepts only
    /// another reset; after [`TruncateError::Io`] it is poisoned.
    pub async fn reset(&mut self, index: u64) -> Result<(), TruncateError> {
        let before = self.poisoned.take_if(|_| self.is_reset_due);
        if let Err(error) = self.begin_reset(index).await {
            self.poisoned = self.poisoned.or(before);
            return Err(error);
        }
        if !std::mem::replace(&mut self.is_reset_due, false) {
            self.begin_cut(0);
        }
        self.complete_reset(index).await
    }

    /// Continues a reset whose start file is durable. The count of truncations is odd.
    pub(super) async fn complete_reset(&mut self, index: u64) -> Result<(), TruncateError> {
        if let Err((segment, source)) = self.exchange_segments(index).await {
            let during = "resetting";
            let kind = source.kind();
            if is_out_of_room(&source) {
                self.is_reset_due = true;
                self.poisoned = Some(Poisoned { during, kind });
                return Err(TruncateError::NoRoom { segment, source });
            }
            self.poison(during, kind);
            return Err(TruncateError::Io { segment, source });
        }
        self.truncations.fetch_add(1, Ordering::SeqCst);
        self.changes += 1;
        (self.synced, self.truncated_at) = (self.changes, self.changes);
        self.set_start(index);
        self.set_durable(index);
        (self.unsealed, self.sealed_for) = (false, index);
        Ok(())
    }

    /// Deletes the log with all its files, durably; the next open creates an empty log. After a crash during
    /// the call, the newest segments are missing.
    ///
    /// # Errors
    ///
    /// If the storage fails. The remaining part is then the same as after a crash.
    pub async fn remove(mut self) -> Result<(), TruncateError> {
        self.finish_removals()?;
        while let Some(segment) = self.segments.pop_back() {
            let base = segment.base();
            let at = |source| TruncateError::Io {
                segment: base,
                source,
            };
            let removed = self.env.remove(base, segment.into_files()).await;
            removed.map_err(at)?;
            self.env.sync_names().await.map_err(at)?;
        }
        let removed = self.env.remove_start().await;
        removed.map_err(|source| TruncateError::StartFile { source })?;
        let synced = self.env.sync_names().await;
        synced.map_err(|source| TruncateError::StartFile { source })
    }

    /// Whether a crash could empty the segment that would become the first. Once no other follows it, it would then look like one that
    /// has lost its records.
    fn starts_in_unsynced_segment(&self, start: u64) -> bool {
        let mut later = self.segments.iter().skip(1);
        let first = later.rfind(|segment| segment.base() <= start);
        first.is_some_and(|first| self.durable <= first.base() && first.changed_at > self.synced)
    }

    /// Completes the work of [`Log::detach_prefix`] on this thread.
    pub(super) fn finish_removals(&mut self) -> Result<(), Poisoned> {
        if self.removals.take().is_none_or(Removals::finish) {
            return Ok(());
        }
        Err(self.poison("removing segments", io::ErrorKind::Other))
    }

    async fn begin_reset(&mut self, index: u64) -> Result<(), TruncateError> {
        self.begin_change().await?;
        self.finish_removals()?;
        self.write_start(index, true).await
    }

    /// Writes and syncs a new start file.
    pub(super) async fn write_start(
        &mut self,
        start: u64,
        resetting: bool,
    ) -> Result<(), TruncateError> {
        let bytes = StartFile { start, resetting }.encode();
        let written = self.env.write_start(&bytes).await;
        written.map_err(|source| TruncateError::StartFile { source })?;
        if let Err(source) = self.env.sync_names().await {
            self.poison("syncing the directory", source.kind());
            let segment = self.segments[0].base();
            return Err(TruncateError::Io { segment, source });
        }
        self.names_changed_at = 0;
        Ok(())
    }

    /// Removes the segments that are completely below `index`. With `each`, every removal is synced, so that a
    /// crash leaves no gap.
    async fn drop_front(&mut self, index: u64, each: bool) -> Result<(), (u64, io::Error)> {
        let dead = self.segments.iter().skip(1);
        let mut left = dead.take_while(|next| next.base() <= index).count();
        while left > 0 {
            left -= 1;
            let segment = self.segments.pop_front().expect("more than one segment");
            let base = segment.base();
            self.set_start(self.start.max(self.segments[0].base()));
            self.segments_changed();
            let at = |error| (base, error);
            let removed = self.env.remove(base, segment.into_files()).await;
            removed.map_err(at)?;
            if each || left == 0 {
                self.env.sync_names().await.map_err(at)?;
                self.names_changed_at = 0;
            }
        }
        Ok(())
    }

    /// Replaces all segments with one empty segment, durably, and ends the reset.
    async fn exchange_segments(&mut self, start: u64) -> Result<(), (u64, io::Error)> {
        let at = |error| (start, error);
        // As above, for errors after which another reset could not continue.
        let at_last = |error| (start, sync_failed(error));
        let header = FileHeader {
            base_index: start,
            created_ms: self.env.now_ms(),
            durable_index: start,
            previous_base: start,
            checksum: self.env.value_checksum().kind(),
            compacted: 0,
            sparse: 0,
        };
        // There is always at least one segment, so that a log that stops during the reset still has one.
        while self.segments.len() > 1 {
            let segment = self.segments.pop_back().expect("more than one segment");
            let base = segment.base();
            let removed = self.env.remove(base, segment.into_files()).await;
            removed.map_err(at_last)?;
        }
        if self.segments[0].base() == start {
            self.segments[0].fence = Fence::default();
            let files = &mut self.segments[0].files;
            self.env.replace(start, files, 0).await.map_err(at)?;
            self.segments[0].restart(header);
            write_headers(&mut self.segments[0]).await.map_err(at)?;
        } else {
            let created = create(&mut self.env, header).await;
            let segment =
                created.map_err(|(Failed::Undone(error) | Failed::Stuck(error))| at(error))?;
            self.segments.push_back(segment);
            let old = self.segments.pop_front().expect("two segments");
            let base = old.base();
            let removed = self.env.remove(base, old.into_files()).await;
            removed.map_err(at_last)?;
        }
        // Readers keep the old files open, whose space the start file may need.
        self.segments_changed();
        // The index too: the footer of an older segment with this base index may be on disk.
        let files = &mut self.segments[0].files;
        let synced = self.env.sync(start, files, Part::Index).await;
        synced.map_err(at_last)?;
        let synced = self.env.sync(start, files, Part::Store).await;
        synced.map_err(at_last)?;
        end_reset(&mut self.env, start).await.map_err(at)?;
        self.names_changed_at = 0;
        Ok(())
    }
}

impl<E: LogEnv> Log<E> {
    /// As [`Log::truncate_prefix`], without waiting for the disk: the log starts at `index` at once, and the result deletes the
    /// files on any thread. Until it has, a crash brings records back, so store `index` elsewhere first.
    ///
    /// Returns `None` and changes nothing if `index` is not after the start, if a record before it or the first remaining segment
    /// is not durable, or if the storage does not support it.
    pub fn detach_prefix(&mut self, index: u64) -> Option<PrefixRemoval> {
        let needs_sync = index > self.durable || self.starts_in_unsynced_segment(index);
        if index <= self.start || needs_sync || self.poisoned.is_some() {
            return None;
        }
        let removals = self
            .removals
            .take()
            .or_else(|| self.env.remover().map(Removals::new))?;
        let dead = self
            .segments
            .iter()
            .skip(1)
            .take_while(|next| next.base() <= index)
            .count();
        self.set_start(index);
        let bases = self.segments.drain(..dead).map(|it| it.base()).collect();
        self.segments_changed();
        let inside = (index > self.segments[0].base()).then_some(index);
        Some(self.removals.insert(removals).add(bases, inside))
    }
}

/// Syncs the name of the new segment, and then the start file that makes it valid.
async fn end_reset<E: SegmentEnv>(env: &mut E, start: u64) -> io::Result<()> {
    env.sync_names().await.map_err(sync_failed)?;
    let resetting = false;
    let bytes = StartFile { start, resetting }.encode();
    env.write_start(&bytes).await?;
    env.sync_names().await.map_err(sync_failed)
}

/// State of the start file, read by an open before it reads any segment.
pub(super) struct Begin {
    /// Start of the log; 0 without a start file. The records below it had been durable.
    pub(super) floor: u64,
    /// Base indices of the segments that may contain records of the log.
    pub(super) bases: Vec<u64>,
    /// Whether an interrupted reset has to be completed, after all segments were removed.
    pub(super) resetting: bool,
    /// The number of void segments, or segments below the start, that were removed just now.
    pub(super) removed: usize,
}

impl Begin {
    /// Reads the start file, and removes the segments that are void or below the start.
    pub(super) async fn find<E: SegmentEnv>(env: &mut E) -> Result<Self, OpenError> {
        let bytes = env.read_start().await.map_err(io("read the start file"))?;
        let mut bases = env.list().await.map_err(io("list the segments"))?;
        let Some(bytes) = bytes else {
            return Ok(Self {
                floor: 0,
                bases,
                resetting: false,
                removed: 0,
            });
        };
        let said = StartFile::decode(&bytes)
            .map_err(|source| OpenError::StartFormat { source })?
            .ok_or(OpenError::StartDamaged)?;
        let dead = if said.resetting {
            bases.len()
        } else {
            let below = bases.partition_point(|base| *base <= said.start);
            below.saturating_sub(1)
        };
        for base in bases.drain(..dead) {
            tracing::info!(
                segment = base,
                start_index = said.start,
                "removed a segment whose records had been deleted"
            );
            let files = env.open(base).await.map_err(io_in("open", base))?;
            env.remove(base, files)
                .await
                .map_err(io_in("remove", base))?;
        }
        Ok(Self {
            floor: said.start,
            bases,
            resetting: said.resetting,
            removed: dead,
        })
    }

    /// Base index of the first segment if there are none: the target of an interrupted reset, or
    /// `initial_index`.
    pub(super) fn first_base(&self, initial_index: u64) -> u64 {
        if self.resetting {
            self.floor
        } else {
            self.floor.max(initial_index)
        }
    }

    /// Completes an interrupted reset, after its new segment was made durable.
    pub(super) async fn end_reset<E: SegmentEnv>(&self, env: &mut E) -> Result<(), OpenError> {
        if self.resetting {
            end_reset(env, self.floor)
                .await
                .map_err(io("write the start file"))?;
        }
        Ok(())
    }
}
