//! The end of a store that waits in memory, so that many appends take one write.
//!
//! Each handle of the file passes its reads, syncs and changes through here: a read gets the buffered bytes, and everything else
//! writes them first.
//!
//! ```text
//! file | the piece that is being written | the open piece, which takes appends
//!      ^ start
//! ```
//!
//! While [direct writes](WriteBehind::set_direct) are on, a store whose pieces are long gets *aligned* ones. Each repeats the incomplete last
//! block of the one before it. They never extend the file: a concurrent read could otherwise cache its old end.

mod memory;
mod piece;
mod slab;

use std::fmt;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;

use super::{DirectFile, disk_ban};
use crate::error::is_out_of_room;
use crate::limits::{
    BUFFER_ALIGNED_PIECE_BYTES_MIN, BUFFER_BLOCK_BYTES_MAX, BUFFER_BLOCK_BYTES_MIN,
    BUFFER_BLOCK_PART, BUFFER_PIECE_BYTES_MAX,
};
pub use memory::WriteBehind;
pub(super) use piece::Piece;

/// Writes the buffer of one store, on any thread and any number of times.
#[derive(Clone, Debug)]
pub struct BufferWriter(pub(super) Arc<dyn BufferedFile>);

/// A file with a [`WriteBuffer`].
pub(super) trait BufferedFile: fmt::Debug + Send + Sync {
    fn write_whole_buffer(self: Arc<Self>) -> io::Result<()>;

    fn start_write_back(&self) {}

    fn is_direct(&self) -> bool {
        false
    }
}

impl BufferWriter {
    /// Writes all buffered bytes to the file, without a sync.
    ///
    /// # Errors
    ///
    /// If this write fails, or an earlier one has. All later changes and syncs of the store fail too.
    pub fn write(&self) -> io::Result<()> {
        Arc::clone(&self.0).write_whole_buffer()
    }

    /// Whether the next write bypasses the page cache, and so waits for the disk.
    #[must_use]
    pub fn is_direct(&self) -> bool {
        self.0.is_direct()
    }

    /// Starts to move the written bytes to the disk, so that the next sync has less to wait for.
    pub fn start_write_back(&self) {
        self.0.start_write_back();
    }
}

/// The result of [`WriteBuffer::push`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Pushed {
    Taken,
    /// The owner must write the append.
    Rejected,
    /// It would be written directly, and the file is too short for that.
    NeedsLength,
}

#[derive(Default)]
struct Pieces {
    /// Readers use it until its write has succeeded.
    in_writing: Option<Arc<Piece>>,
    open: Option<Piece>,
    /// The length of the piece that was written last.
    previous_length: usize,
    /// The same, but a long piece counts with half of its length for the next one, and so on: checkpoints cut pieces short.
    peak_length: usize,
    /// The end of that piece, and the head for an aligned one that continues there.
    next_head: Option<(u64, Vec<u8>)>,
    /// Why the write of `in_writing` has failed. It is not repeated, because its records have been acknowledged.
    failure: Option<(io::ErrorKind, Box<str>)>,
}

impl Pieces {
    fn iter(&self) -> impl Iterator<Item = &Piece> {
        self.in_writing.as_deref().into_iter().chain(&self.open)
    }

    fn new_piece(&self, position: u64, limits: &WriteBehind) -> Piece {
        let head = self.next_head.as_ref();
        let head = head.filter(|(end, _)| *end == position && limits.is_direct());
        let aligned = head.and_then(|(_, head)| Piece::aligned(position, head, limits));
        aligned.unwrap_or_else(|| {
            let block_bytes = (self.previous_length / BUFFER_BLOCK_PART)
                .next_power_of_two()
                .clamp(BUFFER_BLOCK_BYTES_MIN, BUFFER_BLOCK_BYTES_MAX);
            Piece::plain(position, block_bytes, limits)
        })
    }

    /// Takes note of a piece that is about to be written.
    fn follow(&mut self, piece: &Piece) {
        self.previous_length = piece.length();
        self.peak_length = piece.length().max(self.peak_length / 2);
        let is_busy =
            self.peak_length >= BUFFER_ALIGNED_PIECE_BYTES_MIN && piece.limits.is_direct();
        let head = is_busy.then(|| piece.next_head()).flatten();
        self.next_head = head.map(|head| (piece.range().end, head));
    }
}

/// See the module documentation.
pub(super) struct WriteBuffer {
    /// Position of the first byte that is not written; [`Self::ALL`] if there is none. It changes under the lock of `pieces`.
    start: AtomicU64,
    pieces: Mutex<Pieces>,
    /// Locked during a write. Appends and reads continue meanwhile.
    writing: Mutex<()>,
}

impl Default for WriteBuffer {
    fn default() -> Self {
        Self {
            start: AtomicU64::new(Self::ALL),
            pieces: Mutex::default(),
            writing: Mutex::default(),
        }
    }
}

impl fmt::Debug for WriteBuffer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WriteBuffer")
            .field("start", &self.start)
            .finish_non_exhaustive()
    }
}

impl WriteBuffer {
    /// A position after all bytes of any file.
    pub(super) const ALL: u64 = u64::MAX;

    /// Whether the file lacks bytes before this position.
    #[inline]
    pub(super) fn starts_before(&self, end: u64) -> bool {
        self.start.load(Ordering::Acquire) < end
    }

    /// Takes an append of the file's owner. The file is at least `file_length` bytes long.
    pub(super) fn push(
        &self,
        position: u64,
        slices: &[IoSlice<'_>],
        file_length: u64,
        limits: &WriteBehind,
    ) -> Pushed {
        let mut pieces = self.lock();
        if pieces.failure.is_some() {
            return Pushed::Rejected;
        }
        if pieces.open.is_none() {
            pieces.open = Some(pieces.new_piece(position, limits));
        }
        let open = pieces.open.as_mut().expect("it was just set");
        assert_eq!(open.range().end, position, "an append continues the buffer");
        let end = position + slices.iter().map(|slice| slice.len() as u64).sum::<u64>();
        let pushed = if open.is_aligned()
            && end.next_multiple_of(DirectFile::ALIGNMENT as u64) > file_length
        {
            Pushed::NeedsLength
        } else if open.extend(slices) {
            Pushed::Taken
        } else {
            Pushed::Rejected
        };
        if open.length() > 0 {
            self.start.fetch_min(open.range().start, Ordering::Release);
        } else {
            pieces.open = None;
        }
        if pushed != Pushed::Taken {
            // No fault of the caller: other stores can take more than the margin of `has_room` while it is preempted.
            disk_ban::lift();
        }
        pushed
    }

    /// Whether [`Self::push`] takes an append with these positions, also if another thread writes the open piece meanwhile.
    pub(super) fn has_room(
        &self,
        append: Range<u64>,
        file_length: u64,
        limits: &WriteBehind,
    ) -> bool {
        let bytes = usize::try_from(append.end - append.start).unwrap_or(usize::MAX);
        let pieces = self.lock();
        let open_length = pieces.open.as_ref().map_or(0, Piece::length);
        let is_long = open_length.max(pieces.peak_length) >= BUFFER_ALIGNED_PIECE_BYTES_MIN;
        let may_be_aligned =
            pieces.open.as_ref().is_some_and(Piece::is_aligned) || (is_long && limits.is_direct());
        let has_length = append.end.next_multiple_of(DirectFile::ALIGNMENT as u64) <= file_length;
        pieces.failure.is_none()
            && bytes <= BUFFER_PIECE_BYTES_MAX.saturating_sub(open_length)
            && limits.has_memory(bytes)
            && (!may_be_aligned || (has_length && limits.has_blocks(bytes)))
    }

    /// Whether the next write is that of an aligned piece, or waits for one.
    pub(super) fn is_aligned(&self) -> bool {
        self.lock().iter().any(Piece::is_aligned)
    }

    /// Call it when the file is truncated: other appends could then end at the same position.
    pub(super) fn forget_end(&self) {
        self.lock().next_head = None;
    }

    /// Ensures that the file has all bytes before `end`. `write_piece` writes all of a piece.
    ///
    /// The error is never one of a full disk, after which a caller would retry.
    pub(super) fn write(
        &self,
        end: u64,
        mut write_piece: impl FnMut(&Piece) -> io::Result<()>,
    ) -> io::Result<()> {
        if !self.starts_before(end) {
            return Ok(());
        }
        let _alone = self.writing.lock().expect("no holder panics");
        let Some(piece) = self.begin_write(end)? else {
            return Ok(());
        };
        let written = loop {
            match write_piece(&piece) {
                Err(error) if is_out_of_room(&error) && piece.limits.make_room() => {}
                written => break written,
            }
        };
        let mut pieces = self.lock();
        if let Err(error) = written {
            let message = format!("cannot write buffered records: {error}");
            pieces.failure = Some((error.kind(), message.as_str().into()));
            // The outer kind says that more space does not help.
            return Err(io::Error::other(io::Error::new(error.kind(), message)));
        }
        pieces.in_writing = None;
        let start = pieces
            .open
            .as_ref()
            .map_or(Self::ALL, |open| open.range().start);
        self.start.store(start, Ordering::Release);
        Ok(())
    }

    fn begin_write(&self, end: u64) -> io::Result<Option<Arc<Piece>>> {
        let mut pieces = self.lock();
        if let Some((kind, message)) = &pieces.failure {
            return Err(io::Error::other(io::Error::new(*kind, &**message)));
        }
        let mut piece = pieces.open.take_if(|open| open.range().start < end);
        if let Some(piece) = &mut piece {
            piece.pad();
            pieces.follow(piece);
        }
        let piece = piece.map(Arc::new);
        pieces.in_writing.clone_from(&piece);
        Ok(piece)
    }

    /// Returns exactly `length` bytes from `position`. `read_file` reads a number of bytes from there.
    #[inline(always)]
    pub(super) fn read(
        &self,
        position: u64,
        length: usize,
        read_file: impl FnOnce(usize) -> io::Result<Bytes>,
    ) -> io::Result<Bytes> {
        if !self.starts_before(position.saturating_add(length as u64)) {
            return read_file(length);
        }
        let mut bytes = Vec::with_capacity(length);
        self.read_into(position, length, &mut bytes, read_file)?;
        Ok(bytes.into())
    }

    /// As [`Self::read`], and appends the bytes to `out`.
    pub(super) fn read_into(
        &self,
        position: u64,
        length: usize,
        out: &mut Vec<u8>,
        read_file: impl FnOnce(usize) -> io::Result<Bytes>,
    ) -> io::Result<()> {
        // The buffer is read first: what it does not have by then is in the file.
        let before = out.len();
        self.read_buffered(&(position..position.saturating_add(length as u64)), out)?;
        let in_file = length - (out.len() - before);
        if in_file > 0 {
            let buffered = out.split_off(before);
            out.extend_from_slice(&read_file(in_file)?);
            out.extend_from_slice(&buffered);
        }
        Ok(())
    }

    fn read_buffered(&self, range: &Range<u64>, out: &mut Vec<u8>) -> io::Result<()> {
        let pieces = self.lock();
        if (pieces.iter().last()).is_some_and(|last| last.range().end < range.end) {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        pieces.iter().for_each(|piece| piece.read(range, out));
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, Pieces> {
        self.pieces.lock().expect("no holder panics")
    }
}

#[cfg(test)]
mod tests;
