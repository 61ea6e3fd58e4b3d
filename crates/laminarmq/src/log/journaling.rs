//! Lets a caller make appends durable in a journal that many logs share, instead of syncing the files of each.
//!
//! ```text
//! SyncTicket::read_tail        the bytes that were appended since the log was last durable; sync them elsewhere
//! SyncTicket::journaled        the result for Log::complete, and the sync that makes the copy unnecessary
//! Log::append_behind           from then on, appends can wait in memory until that sync, or a write in between
//! Log::take_revocation         the copies must not be restored any more
//! TailPosition::restorable     after a crash: what to write back, before the log is opened
//! ```
//!
//! A tail is in the write segment and follows a durable record of it. Everything else about the files is on disk.

use std::fmt;
use std::io;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use super::{Log, SyncDone, SyncTicket};
use crate::env::{BufferWriter, LogEnv, LogFile, ReadAt, ReaderOf, SegmentEnv, SyncNow};
use crate::format::{CHUNK_HEADER_LENGTH, ChunkHeader, chunk};

/// Where a copy of the end of a store belongs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TailPosition {
    /// Base index of the segment.
    pub segment: u64,
    /// Position of the first byte in its store.
    pub position: u64,
    /// Position of the header of the chunk before it.
    pub previous_at: u64,
    /// Checksum of that header, which depends on all earlier ones.
    pub previous_crc: u32,
}

impl TailPosition {
    /// Returns how many bytes of `copy` may be written to this position: all, or those before a record that has been replaced
    /// since. `None`: the store, which has `length` bytes, lacks the record that the copy followed.
    ///
    /// # Errors
    ///
    /// If the store cannot be read.
    pub fn restorable(
        &self,
        copy: &[u8],
        store: &impl ReadAt,
        length: u64,
    ) -> io::Result<Option<usize>> {
        let previous_end = self.previous_at.saturating_add(CHUNK_HEADER_LENGTH as u64);
        if previous_end > self.position
            || self.position > length
            || *store.read_at(self.previous_at, 4)? != self.previous_crc.to_le_bytes()
        {
            return Ok(None);
        }
        let present = usize::try_from(length - self.position).unwrap_or(usize::MAX);
        let stored = store.read_at(self.position, present.min(copy.len()))?;
        let seed = chunk::seed(self.segment);
        let header_at = |bytes: &[u8], at: usize| ChunkHeader::decode(bytes.get(at..)?, seed);
        let mut at = 0;
        while let Some((copied, _)) = header_at(copy, at) {
            if header_at(&stored, at)
                .is_some_and(|(found, _)| found.link == copied.link && found != copied)
            {
                return Ok(Some(at));
            }
            at = at.saturating_add(CHUNK_HEADER_LENGTH + copied.length as usize);
        }
        Ok(Some(copy.len()))
    }
}

/// The end of the write segment when a ticket was taken.
#[derive(Debug, Clone, Copy)]
pub(super) struct StoreEnd {
    at: TailPosition,
    changes: u64,
    undone_writes: u64,
}

/// What a log knows about its completed tickets.
#[derive(Debug, Default)]
pub(super) struct Journaling {
    /// Of the latest one.
    durable: Option<StoreEnd>,
    /// Of the first one whose copy is in a journal and has not been revoked.
    first_copy: Option<StoreEnd>,
    /// Whether the latest one went to a journal.
    pub(super) is_in_use: bool,
}

/// The bytes whose copy can replace the syncs of a ticket.
pub(super) struct Tail<E: LogEnv> {
    store: ReaderOf<E>,
    at: TailPosition,
    length: usize,
    truncations: u64,
}

/// The sync of a store whose end is in a journal. It covers all earlier copies of that store, too.
#[must_use = "the journal must keep the copy until this has run"]
pub struct DeferredSync<E: LogEnv>(E::Sync);

impl<E: LogEnv> fmt::Debug for DeferredSync<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeferredSync").finish_non_exhaustive()
    }
}

impl<E: LogEnv> SyncNow for DeferredSync<E> {
    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }

    fn start_write_back(&self) {
        self.0.start_write_back();
    }

    fn buffer_writer(&self) -> Option<BufferWriter> {
        self.0.buffer_writer()
    }
}

impl<E: LogEnv> SyncTicket<E> {
    /// The length of the bytes that [`Self::read_tail`] returns. `None` if the log has changed in other ways than by appends to its
    /// write segment, so that the ticket must run.
    #[must_use]
    pub fn tail_bytes(&self) -> Option<usize> {
        self.tail.as_ref().map(|tail| tail.length)
    }

    /// Reads what was appended since the log was last durable, on any thread. `None`: the ticket must run.
    #[must_use]
    pub fn read_tail(&self) -> Option<(TailPosition, Bytes)> {
        let mut bytes = Vec::with_capacity(self.tail_bytes()?);
        let at = self.tail_position()?;
        self.read_tail_into(&mut bytes).then(|| (at, bytes.into()))
    }

    /// Where the bytes of [`Self::read_tail`] belong.
    #[must_use]
    pub fn tail_position(&self) -> Option<TailPosition> {
        self.tail.as_ref().map(|tail| tail.at)
    }

    /// Appends the bytes of [`Self::read_tail`] to `out`. If it returns `false`, the caller must discard the appended bytes.
    #[must_use]
    pub fn read_tail_into(&self, out: &mut Vec<u8>) -> bool {
        self.tail.as_ref().is_some_and(|tail| {
            let read = tail.store.read_into(tail.at.position, tail.length, out);
            let is_unchanged = self.done.log.load(Ordering::SeqCst) == tail.truncations;
            is_unchanged && read.is_ok()
        })
    }

    /// Replaces [`Self::run`]. Pass the result to [`Log::complete`] once the bytes of [`Self::read_tail`] are durable elsewhere. Until the
    /// deferred sync has run, they must be [restored](TailPosition::restorable) after a crash, or the log is corrupt.
    ///
    /// # Panics
    ///
    /// If the ticket has no tail.
    #[inline]
    pub fn journaled(mut self) -> (SyncDone, DeferredSync<E>) {
        let store = self
            .tail
            .and(self.jobs.first)
            .expect("the ticket has a tail");
        self.done.is_journaled = true;
        (self.done, DeferredSync(store))
    }
}

impl<E: LogEnv> Log<E> {
    /// The tail of a ticket that has only one sync.
    pub(super) fn tail(&self) -> Option<Tail<E>> {
        let durable = self.journaling.durable?;
        let segment = self.write_segment();
        // The disk may still have the chunks of a failed write, which would look like replacements.
        let has_only_appends =
            self.continues(&durable) && durable.undone_writes == segment.undone_writes;
        if !has_only_appends || self.has_stale_copies() || segment.changed_at <= self.synced {
            return None;
        }
        Some(Tail {
            store: segment.files.store.reader(),
            at: durable.at,
            length: usize::try_from(segment.store_length - durable.at.position).ok()?,
            truncations: self.truncations.load(Ordering::SeqCst),
        })
    }
}

impl<E: SegmentEnv> Log<E> {
    /// Whether the log has been truncated, reset or rolled since a [journaled](SyncTicket::journaled) ticket was taken.
    #[must_use]
    pub fn has_stale_copies(&self) -> bool {
        self.journaling
            .first_copy
            .is_some_and(|end| !self.continues(&end))
    }

    /// Returns [`Self::has_stale_copies`], and forgets those copies. The caller must then run a ticket and revoke them in its journal, in
    /// this order. A truncation is durable only after that.
    pub fn take_revocation(&mut self) -> bool {
        let is_due = self.has_stale_copies();
        if is_due {
            self.journaling = Journaling::default();
        }
        is_due
    }

    /// Whether the write segment has everything that it had at `end`.
    fn continues(&self, end: &StoreEnd) -> bool {
        end.changes >= self.truncated_at && end.at.segment == self.write_segment().base()
    }

    /// `None` if the write segment is empty: a file header does not identify a store.
    pub(super) fn store_end(&self) -> Option<StoreEnd> {
        let segment = self.write_segment();
        (segment.count > 0).then_some(StoreEnd {
            at: TailPosition {
                segment: segment.base(),
                position: segment.store_length,
                previous_at: segment.summary.last_chunk_at,
                previous_crc: segment.summary.last_chunk_crc,
            },
            changes: self.changes,
            undone_writes: segment.undone_writes,
        })
    }
}

impl Journaling {
    pub(super) fn completed(&mut self, done: &SyncDone) {
        self.is_in_use = done.is_journaled;
        let Some(end) = done.end else { return };
        if self.durable.is_none_or(|known| known.changes < end.changes) {
            self.durable = Some(end);
        }
        if done.is_journaled {
            self.first_copy.get_or_insert(end);
        }
    }
}
