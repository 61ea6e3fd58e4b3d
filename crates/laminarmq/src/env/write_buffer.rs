//! The end of a store that waits in memory, so that many appends take one write.
//!
//! Each handle of the file passes its reads, syncs and changes through here: a read gets the buffered bytes, and everything else
//! writes them first.
//!
//! ```text
//! file | the piece that is being written | the open piece, which takes appends
//!      ^ start
//! ```

use std::fmt;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;

use crate::error::is_out_of_room;
use crate::limits::{
    BUFFER_BLOCK_BYTES_MAX, BUFFER_BLOCK_BYTES_MIN, BUFFER_BLOCK_PART, BUFFER_PIECE_BYTES_MAX,
};

/// The memory and the disk space that [`Log::append_behind`](crate::Log::append_behind) may use. Clones share the same limits.
#[derive(Clone)]
pub struct WriteBehind(Arc<Limits>);

struct Limits {
    bytes_max: usize,
    bytes: AtomicUsize,
    has_room: Box<dyn Fn(u64) -> bool + Send + Sync>,
    make_room: Box<dyn Fn() -> bool + Send + Sync>,
}

impl WriteBehind {
    /// All buffers together take at most `bytes_max` of memory. Before a store allocates blocks for its next appends, it asks
    /// `has_room` whether it may take that many bytes of the disk.
    pub fn new(bytes_max: usize, has_room: impl Fn(u64) -> bool + Send + Sync + 'static) -> Self {
        Self::with_reserve(bytes_max, has_room, || false)
    }

    /// As [`Self::new`]. A buffer can find the disk full although its store has the blocks, if a copy of the file shares them (a
    /// reflink). Its write is then repeated each time that `make_room` has freed some space and returned true.
    pub fn with_reserve(
        bytes_max: usize,
        has_room: impl Fn(u64) -> bool + Send + Sync + 'static,
        make_room: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        Self(Arc::new(Limits {
            bytes_max,
            bytes: AtomicUsize::new(0),
            has_room: Box::new(has_room),
            make_room: Box::new(make_room),
        }))
    }

    /// The memory that the buffers take now, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.bytes.load(Ordering::Relaxed)
    }

    pub(super) fn has_room(&self, bytes: u64) -> bool {
        (self.0.has_room)(bytes)
    }

    fn take_memory(&self, bytes: usize) -> bool {
        let within = |used: usize| Some(used + bytes).filter(|sum| *sum <= self.0.bytes_max);
        let used = &self.0.bytes;
        used.fetch_update(Ordering::Relaxed, Ordering::Relaxed, within)
            .is_ok()
    }
}

impl fmt::Debug for WriteBehind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WriteBehind")
            .field("bytes", &self.bytes())
            .field("bytes_max", &self.0.bytes_max)
            .finish_non_exhaustive()
    }
}

/// Writes the buffer of one store, on any thread and any number of times.
#[derive(Clone, Debug)]
pub struct BufferWriter(pub(super) Arc<dyn BufferedFile>);

/// A file with a [`WriteBuffer`].
pub(super) trait BufferedFile: fmt::Debug + Send + Sync {
    fn write_whole_buffer(self: Arc<Self>) -> io::Result<()>;

    fn start_write_back(&self) {}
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

    /// Starts to move the written bytes to the disk, so that the next sync has less to wait for.
    pub fn start_write_back(&self) {
        self.0.start_write_back();
    }
}

/// Consecutive bytes that are written with one call.
struct Piece {
    position: u64,
    length: usize,
    /// All but the last one are full.
    blocks: Vec<Vec<u8>>,
    block_bytes: usize,
    limits: WriteBehind,
}

impl Piece {
    fn end(&self) -> u64 {
        self.position + self.length as u64
    }

    /// Returns false, without a change, if the piece would be too long or there is no memory for it.
    fn extend(&mut self, slices: &[IoSlice<'_>]) -> bool {
        let length = self.length + slices.iter().map(|slice| slice.len()).sum::<usize>();
        let missing = length.div_ceil(self.block_bytes) - self.blocks.len();
        if length > BUFFER_PIECE_BYTES_MAX
            || missing > 0 && !self.limits.take_memory(missing * self.block_bytes)
        {
            return false;
        }
        slices.iter().for_each(|slice| self.copy(slice));
        true
    }

    fn copy(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let number = self.length / self.block_bytes;
            let filled = self.length % self.block_bytes;
            if filled == 0 {
                self.blocks.push(Vec::with_capacity(self.block_bytes));
            }
            let (fitting, rest) = bytes.split_at(bytes.len().min(self.block_bytes - filled));
            self.blocks[number].extend_from_slice(fitting);
            self.length += fitting.len();
            bytes = rest;
        }
    }

    fn write(
        &self,
        mut write_at: impl FnMut(u64, &mut [IoSlice<'_>]) -> io::Result<()>,
    ) -> io::Result<()> {
        loop {
            let mut slices = Vec::from_iter(self.blocks.iter().map(|block| IoSlice::new(block)));
            match write_at(self.position, &mut slices) {
                Err(error) if is_out_of_room(&error) && (self.limits.0.make_room)() => {}
                written => return written,
            }
        }
    }

    /// Appends those bytes of the range that the piece has.
    fn read(&self, range: &Range<u64>, out: &mut Vec<u8>) {
        let offset_of = |position: u64| {
            let offset = position.clamp(self.position, self.end()) - self.position;
            usize::try_from(offset).expect("it is at most the length")
        };
        let mut offset = offset_of(range.start);
        let end = offset_of(range.end);
        while offset < end {
            let rest = &self.blocks[offset / self.block_bytes][offset % self.block_bytes..];
            let wanted = &rest[..rest.len().min(end - offset)];
            out.extend_from_slice(wanted);
            offset += wanted.len();
        }
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        let bytes = self.blocks.len() * self.block_bytes;
        self.limits.0.bytes.fetch_sub(bytes, Ordering::Relaxed);
    }
}

#[derive(Default)]
struct Pieces {
    /// Readers use it until its write has succeeded.
    in_writing: Option<Arc<Piece>>,
    open: Option<Piece>,
    /// The length of the piece that was written last.
    previous_length: usize,
    /// Why the write of `in_writing` has failed. It is not repeated, because its records have been acknowledged.
    failure: Option<(io::ErrorKind, Box<str>)>,
}

impl Pieces {
    fn iter(&self) -> impl Iterator<Item = &Piece> {
        self.in_writing.as_deref().into_iter().chain(&self.open)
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

    /// Takes an append of the file's owner. Returns false if the owner must write it.
    pub(super) fn push(&self, position: u64, slices: &[IoSlice<'_>], limits: &WriteBehind) -> bool {
        let mut pieces = self.lock();
        if pieces.failure.is_some() {
            return false;
        }
        if let Some(open) = &mut pieces.open {
            assert_eq!(open.end(), position, "an append continues the buffer");
            return open.extend(slices);
        }
        let mut open = Piece {
            position,
            length: 0,
            blocks: Vec::new(),
            block_bytes: (pieces.previous_length / BUFFER_BLOCK_PART)
                .next_power_of_two()
                .clamp(BUFFER_BLOCK_BYTES_MIN, BUFFER_BLOCK_BYTES_MAX),
            limits: limits.clone(),
        };
        let is_taken = open.extend(slices);
        if is_taken {
            pieces.open = Some(open);
            self.start.fetch_min(position, Ordering::Release);
        }
        is_taken
    }

    /// Ensures that the file has all bytes before `end`. `write_at` writes all slices at a position.
    ///
    /// The error is never one of a full disk, after which a caller would retry.
    pub(super) fn write(
        &self,
        end: u64,
        write_at: impl FnMut(u64, &mut [IoSlice<'_>]) -> io::Result<()>,
    ) -> io::Result<()> {
        if !self.starts_before(end) {
            return Ok(());
        }
        let _alone = self.writing.lock().expect("no holder panics");
        let Some(piece) = self.begin_write(end)? else {
            return Ok(());
        };
        let written = piece.write(write_at);
        let mut pieces = self.lock();
        if let Err(error) = written {
            let message = format!("cannot write buffered records: {error}");
            pieces.failure = Some((error.kind(), message.as_str().into()));
            // The outer kind says that more space does not help.
            return Err(io::Error::other(io::Error::new(error.kind(), message)));
        }
        pieces.in_writing = None;
        let start = pieces.open.as_ref().map_or(Self::ALL, |open| open.position);
        self.start.store(start, Ordering::Release);
        Ok(())
    }

    fn begin_write(&self, end: u64) -> io::Result<Option<Arc<Piece>>> {
        let mut pieces = self.lock();
        if let Some((kind, message)) = &pieces.failure {
            return Err(io::Error::other(io::Error::new(*kind, &**message)));
        }
        let piece = pieces.open.take_if(|it| it.position < end).map(Arc::new);
        if let Some(piece) = &piece {
            pieces.previous_length = piece.length;
        }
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
        if (pieces.iter().last()).is_some_and(|last| last.end() < range.end) {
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
