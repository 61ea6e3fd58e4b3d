//! A file of a segment.
//!
//! - Reads and writes have an explicit position. Writes are at the end of the file, which only the owner moves.
//! - `length <= reserved`; the file has preallocated zeros between the two.
//! - The length includes the bytes in the [write buffer](crate::env::write_buffer), for which the file has blocks.

use std::fs::File;
use std::future::{Future, ready};
use std::io::{self, IoSlice};
use std::marker::PhantomData;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use super::allocation::{self, Allocation};
use super::calls::{Calls, Direct};
use super::direct_file::DirectFile;
use super::names::remove_if_there;
use super::open_files::{Held, OpenFiles};
use super::page_cache;
use super::slot::{Kind, Pin, Slot, Writer};
use crate::env::write_buffer::{BufferedFile, Pushed, WriteBuffer};
use crate::env::{BufferWriter, LogFile, ReadAt, SyncNow, WriteBehind, disk_ban};
use crate::limits::{PIECES_MAX, WRITE_AHEAD_PIECE, WRITE_BYTES_MAX};

/// A store or an index on a file system.
#[derive(Debug)]
pub struct LocalFile<C = Direct> {
    slot: Arc<Slot>,
    /// The open file, while it is being written to.
    pinned: Option<Pin>,
    /// Whether the file may also be closed between two changes, to release its descriptor.
    lets_go: bool,
    length: u64,
    reserved: u64,
    /// The file was extended to this length for direct writes; at most `reserved`.
    extended: u64,
    allocation: Allocation,
    /// See [`allocation::copies_on_write`]. `None` until an append could wait in memory.
    copies_on_write: Option<bool>,
    calls: PhantomData<fn() -> C>,
}

impl<C: Calls> LocalFile<C> {
    pub(crate) fn open(files: &OpenFiles, path: PathBuf) -> io::Result<Self> {
        Self::of(files.open(path, Kind::File)?, files.counts_all())
    }

    /// Opens an existing file that is about to be renamed to `path`. It stays open until [`LogFile::rest`], because the
    /// path still refers to another file.
    pub(super) fn open_renamed(files: &OpenFiles, from: &Path, path: PathBuf) -> io::Result<Self> {
        let (slot, pin) = files.open_renamed(from, path)?;
        let mut file = Self::of(slot, files.counts_all())?;
        file.pinned = Some(pin);
        Ok(file)
    }

    /// Creates a file that stays open until it is dropped, because its path may refer to another file by then. Removes
    /// an earlier file with that path.
    pub(super) fn create(files: &OpenFiles, path: PathBuf) -> io::Result<Self> {
        remove_if_there(&path)?;
        let mut file = Self::of(files.open(path, Kind::File)?, false)?;
        file.pinned()?;
        Ok(file)
    }

    fn of(slot: Arc<Slot>, lets_go: bool) -> io::Result<Self> {
        let metadata = slot.get()?.metadata()?;
        slot.written.extend_to(metadata.len());
        slot.own();
        Ok(Self {
            slot,
            pinned: None,
            lets_go,
            length: metadata.len(),
            reserved: metadata.len(),
            extended: 0,
            allocation: Allocation::found(&metadata),
            copies_on_write: None,
            calls: PhantomData,
        })
    }

    /// Syncs all writes to disk.
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.write_buffer()?;
        self.slot.sync(C::sync_data)
    }

    #[inline(always)]
    fn append_now(&mut self, pieces: &mut [IoSlice<'_>]) -> io::Result<()> {
        self.write_buffer()?;
        let start = self.length;
        let file = self.pinned()?;
        // Fast path: nearly all appends have one buffer that a single call writes.
        let (position, result) = match &*pieces {
            [piece] if piece.len() <= room_at(start) => match C::write(file, piece, start) {
                Ok(written) if written == piece.len() => (start + written as u64, Ok(())),
                Ok(_) | Err(_) => write_all::<C>(file, start, pieces),
            },
            _ => write_all::<C>(file, start, pieces),
        };
        self.length = position;
        self.reserved = self.reserved.max(position);
        self.slot.written.extend_to(position);
        self.changed();
        result
    }

    /// Whether a write to the blocks of the file needs no free space.
    fn overwrites_in_place(&mut self) -> bool {
        if self.copies_on_write.is_none()
            && let Ok(file) = self.slot.get()
        {
            self.copies_on_write = Some(allocation::copies_on_write(&file));
        }
        self.copies_on_write == Some(false)
    }

    /// Returns whether the file has blocks for an append of this many bytes afterwards.
    #[inline(never)]
    fn allocate(&mut self, bytes: u64, limits: &WriteBehind) -> bool {
        let start = self.allocation.end().max(self.reserved);
        let end = allocation::end_for(self.length + bytes, bytes);
        if self.allocation != Allocation::Unsupported
            && limits.has_room(end - start)
            && let Ok(file) = self.slot.get()
        {
            self.allocation.extend(&file, start, end);
        }
        self.allocation.end() >= end
    }

    /// Passes an append for which the file has blocks to the buffer. Returns whether that has taken it.
    fn push(&mut self, pieces: &[IoSlice<'_>], limits: &WriteBehind) -> bool {
        let push = |file: &Self| {
            file.slot
                .buffer
                .push(file.length, pieces, file.extended, limits)
        };
        match push(self) {
            Pushed::NeedsLength => self.extend() && push(self) == Pushed::Taken,
            pushed => pushed == Pushed::Taken,
        }
    }

    /// Makes the allocated blocks a part of the file, where they read as zeros.
    #[inline(never)]
    fn extend(&mut self) -> bool {
        let end = self.allocation.end().max(self.reserved);
        let end = end.next_multiple_of(DirectFile::ALIGNMENT as u64);
        // Also after a failure, the file may be longer than before.
        self.reserved = end;
        let file = self.slot.get();
        let is_extended =
            file.is_ok_and(|file| allocation::lengthen(&file, self.length..end).is_ok());
        if is_extended {
            self.extended = end;
        }
        is_extended
    }

    /// Called after each change, successful or not.
    #[inline(always)]
    fn changed(&mut self) {
        self.slot.wrote();
        if self.lets_go {
            self.pinned = None;
        }
    }

    /// Returns the file for mapping, and the ends of its written and preallocated parts.
    #[cfg(target_os = "linux")]
    pub(super) fn reserved_stretch(&mut self) -> io::Result<(&File, u64, u64)> {
        let length = self.length;
        let reserved = self.reserved;
        Ok((self.pinned()?, length, reserved))
    }

    /// Adds the number of bytes that the owner wrote to the mapped, preallocated space.
    #[cfg(target_os = "linux")]
    #[inline]
    pub(super) fn was_put(&mut self, length: u64) {
        self.length += length;
        assert!(
            self.length <= self.reserved,
            "only preallocated space is mapped"
        );
        self.slot.written.extend_to(self.length);
        self.slot.wrote();
    }

    #[inline(never)]
    fn read_unpinned(&self, position: u64, length: usize) -> io::Result<Bytes> {
        read_exactly::<C>(&*self.slot.get()?, position, length)
    }

    /// Returns the file for a change, and keeps it open.
    fn pinned(&mut self) -> io::Result<&File> {
        disk_ban::assert_none();
        if self.pinned.is_none() {
            self.pinned = Some(self.slot.pin()?);
        }
        let pin = self.pinned.as_ref();
        Ok(pin.expect("the file was pinned above").file())
    }
}

impl<C> Drop for LocalFile<C> {
    /// The next owner must find all appends.
    fn drop(&mut self) {
        self.slot.write_last_buffer();
        self.slot.disown();
    }
}

/// Maximum length of a write at `position` in bytes, see [`WRITE_BYTES_MAX`].
fn room_at(position: u64) -> usize {
    let behind_boundary = position % WRITE_BYTES_MAX as u64;
    WRITE_BYTES_MAX - usize::try_from(behind_boundary).expect("less than WRITE_BYTES_MAX")
}

/// Writes all buffers at `position`; returns the end position and the result.
pub(super) fn write_all<C: Calls>(
    file: &File,
    mut position: u64,
    mut pieces: &mut [IoSlice<'_>],
) -> (u64, io::Result<()>) {
    IoSlice::advance_slices(&mut pieces, 0); // skips empty buffers, so that a result of 0 means a full disk
    while !pieces.is_empty() {
        match write_some::<C>(file, position, pieces) {
            Ok(0) => return (position, Err(io::ErrorKind::WriteZero.into())),
            Ok(written) => {
                position += written as u64;
                IoSlice::advance_slices(&mut pieces, written);
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return (position, Err(error)),
        }
    }
    (position, Ok(()))
}

/// Writes once at `position`: as many complete buffers as [`WRITE_BYTES_MAX`] allows, or a part of the first one.
fn write_some<C: Calls>(file: &File, position: u64, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
    let room = room_at(position);
    if let [piece] = pieces {
        return C::write(file, &piece[..piece.len().min(room)], position);
    }
    let mut bytes = 0;
    let fits = |piece: &&IoSlice<'_>| {
        bytes += piece.len();
        bytes <= room
    };
    match pieces.iter().take(PIECES_MAX).take_while(fits).count() {
        0 => C::write(file, &pieces[0][..room], position),
        whole => C::write_pieces(file, &pieces[..whole], position),
    }
}

impl<C: Calls> LogFile for LocalFile<C> {
    type Reader = LocalReader<C>;

    fn len(&self) -> u64 {
        self.length
    }

    // These two do their work before the future is created, and are inlined: awaiting them then costs nothing.

    #[inline(always)]
    fn append(&mut self, pieces: &mut [IoSlice<'_>]) -> impl Future<Output = io::Result<()>> {
        ready(self.append_now(pieces))
    }

    #[inline(always)]
    fn read_at(&self, position: u64, length: usize) -> impl Future<Output = io::Result<Bytes>> {
        disk_ban::assert_none();
        let read_file = |length| match &self.pinned {
            Some(pin) => read_exactly::<C>(pin.file(), position, length),
            None => self.read_unpinned(position, length),
        };
        ready(self.slot.buffer.read(position, length, read_file))
    }

    fn append_behind(&mut self, pieces: &[IoSlice<'_>], limits: &WriteBehind) -> bool {
        let bytes: u64 = pieces.iter().map(|piece| piece.len() as u64).sum();
        let end = self.length + bytes;
        let has_blocks = end <= self.allocation.end().max(self.reserved);
        let is_taken = self.overwrites_in_place()
            && (has_blocks || self.allocate(bytes, limits))
            && self.push(pieces, limits);
        if is_taken {
            (self.length, self.reserved) = (end, self.reserved.max(end));
        }
        is_taken
    }

    fn can_append_behind(&self, bytes: u64, limits: &WriteBehind) -> bool {
        let range = self.length..self.length + bytes;
        self.copies_on_write == Some(false)
            && range.end <= self.allocation.end().max(self.reserved)
            && self.slot.buffer.has_room(range, self.extended, limits)
    }

    #[inline]
    fn write_buffer(&self) -> io::Result<()> {
        self.slot.write_buffer(WriteBuffer::ALL, Writer::Owner)
    }

    fn has_spare_blocks(&self) -> bool {
        matches!(self.allocation, Allocation::UpTo(_))
    }

    async fn truncate(&mut self, length: u64) -> io::Result<()> {
        assert!(
            length <= self.length,
            "truncation never makes a file longer"
        );
        self.write_buffer()?;
        self.slot.buffer.forget_end();
        self.slot.written.truncate_to(length);
        let cut = self.pinned()?.set_len(length);
        if cut.is_ok() {
            self.allocation = Allocation::None;
            (self.length, self.reserved, self.extended) = (length, length, 0);
        }
        self.changed();
        cut
    }

    fn reader(&self) -> LocalReader<C> {
        LocalReader {
            slot: Arc::clone(&self.slot),
            held: None,
            calls: PhantomData,
        }
    }

    async fn reserve(&mut self, length: u64) -> io::Result<()> {
        let reserved = self.reserved;
        if length <= reserved {
            return Ok(());
        }
        self.write_buffer()?;
        let file = self.pinned()?;
        let written = write_zeros::<C>(file, reserved, length);
        let written = match written {
            Ok(()) => Ok(()),
            Err(error) => file.set_len(reserved).and(Err(error)),
        };
        match written {
            Ok(()) => self.reserved = length,
            Err(_) => self.allocation = Allocation::None,
        }
        self.changed();
        written
    }

    fn reserved(&self) -> u64 {
        self.reserved
    }

    fn rest(&mut self) {
        self.pinned = None;
        self.slot.rest();
    }

    fn set_replaced(&mut self, replaced: bool) {
        self.slot.set_replaced(replaced);
    }
}

/// Writes in units that begin and end at multiples of their length. The system can then allocate and map each unit
/// at once, at a fraction of the cost of single pages.
fn write_zeros<C: Calls>(file: &File, mut position: u64, end: u64) -> io::Result<()> {
    static ZEROS: [u8; WRITE_AHEAD_PIECE] = [0; WRITE_AHEAD_PIECE];
    while position < end {
        let piece_end = (position + 1).next_multiple_of(WRITE_AHEAD_PIECE as u64);
        let length = usize::try_from(end.min(piece_end) - position).expect("at most one unit");
        let zeros = IoSlice::new(&ZEROS[..length]);
        match write_some::<C>(file, position, &[zeros]) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => position += written as u64,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Reads exactly `length` bytes from `position`, into memory that is not zeroed first.
#[inline(always)]
fn read_exactly<C: Calls>(file: &File, position: u64, length: usize) -> io::Result<Bytes> {
    if length == 0 {
        return Ok(Bytes::new()); // a read into an empty buffer is an error
    }
    let mut buffer = Vec::with_capacity(length);
    match C::read(file, &mut buffer, position) {
        Ok(read) if read == length => {}
        read => read_rest::<C>(file, position, length, &mut buffer, read)?,
    }
    Ok(buffer.into())
}

/// Reads the remaining bytes after a first read, which may have failed.
#[cold]
fn read_rest<C: Calls>(
    file: &File,
    position: u64,
    length: usize,
    buffer: &mut Vec<u8>,
    mut read: io::Result<usize>,
) -> io::Result<()> {
    loop {
        match read {
            // The capacity may be larger than requested.
            _ if buffer.len() >= length => {
                buffer.truncate(length);
                return Ok(());
            }
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        read = C::read(file, buffer, position + buffer.len() as u64);
    }
}

/// Reads a file concurrently with its owner, and reopens it if it was closed.
#[derive(Debug)]
pub struct LocalReader<C = Direct> {
    slot: Arc<Slot>,
    held: Option<Arc<Held>>,
    calls: PhantomData<fn() -> C>,
}

impl<C> Clone for LocalReader<C> {
    fn clone(&self) -> Self {
        Self {
            slot: Arc::clone(&self.slot),
            held: self.held.clone(),
            calls: PhantomData,
        }
    }
}

impl<C: Calls> LocalReader<C> {
    #[inline]
    fn read_file(&self, position: u64, length: usize) -> io::Result<Bytes> {
        self.slot.files.count_read(length);
        match &self.held {
            Some(held) => read_exactly::<C>(held.file(), position, length),
            None => read_exactly::<C>(&*self.slot.get()?, position, length),
        }
    }
}

impl<C: Calls> ReadAt for LocalReader<C> {
    fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes> {
        let read_file = |length| self.read_file(position, length);
        self.slot.buffer.read(position, length, read_file)
    }

    fn read_into(&self, position: u64, length: usize, out: &mut Vec<u8>) -> io::Result<()> {
        let read_file = |length| self.read_file(position, length);
        self.slot.buffer.read_into(position, length, out, read_file)
    }

    /// With [`OpenFiles::within`] only while few files are held: a file that was removed is then not found.
    fn hold(&mut self) -> io::Result<()> {
        self.held = self.slot.hold()?.map(Arc::new);
        Ok(())
    }

    fn close_idle(&self) {
        self.slot.close();
    }

    fn read_ahead(&self, range: Range<u64>) {
        if let Ok(file) = self.slot.get() {
            self.slot.read_ahead.advance(&file, range);
        }
    }

    fn was_read_ahead(&self, position: u64) -> bool {
        self.slot.read_ahead.is_continued_at(position)
    }

    fn read_cached(&self, position: u64, length: usize) -> Option<Bytes> {
        let file = self.held.as_ref()?.file();
        let read_file = |length| {
            let bytes = page_cache::read_cached(file, position, length);
            let bytes = bytes.ok_or(io::ErrorKind::WouldBlock)?;
            self.slot.files.count_read(length);
            Ok(bytes.into())
        };
        self.slot.buffer.read(position, length, read_file).ok()
    }
}

impl ReadAt for Arc<File> {
    fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes> {
        read_exactly::<Direct>(self, position, length)
    }
}

/// Syncs a file's content and length, or a directory's names.
#[derive(Debug)]
pub struct LocalSync<C = Direct> {
    slot: Arc<Slot>,
    /// The length of the file when this was created. Later appends may stay in the buffer.
    end: u64,
    calls: PhantomData<fn() -> C>,
}

impl<C: Calls> LocalSync<C> {
    pub(super) fn content(file: &LocalFile<C>) -> Self {
        Self {
            end: file.length,
            ..Self::of(&file.slot)
        }
    }

    pub(super) fn of(slot: &Arc<Slot>) -> Self {
        Self {
            slot: Arc::clone(slot),
            end: 0,
            calls: PhantomData,
        }
    }
}

impl<C: Calls> SyncNow for LocalSync<C> {
    fn sync(&self) -> io::Result<()> {
        self.slot.write_buffer(self.end, Writer::Background)?;
        self.slot.sync(C::sync_data)
    }

    fn start_write_back(&self) {
        if self.slot.write_buffer(self.end, Writer::Background).is_ok() {
            self.slot.start_write_back();
        }
    }

    fn buffer_writer(&self) -> Option<BufferWriter> {
        Some(BufferWriter(self.slot.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::poll_ready;

    #[test]
    fn append_waits_in_memory_only_if_overwriting_zeros_needs_no_space() {
        for copies_on_write in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            let path = directory.path().join("store");
            let mut file = LocalFile::<Direct>::create(&OpenFiles::default(), path).unwrap();
            file.copies_on_write = Some(copies_on_write);
            poll_ready(file.reserve(4096)).unwrap();
            let limits = WriteBehind::new(1 << 20, |_| true);
            let is_taken = file.append_behind(&[IoSlice::new(b"record")], &limits);
            assert_eq!(is_taken, !copies_on_write);
        }
    }

    #[test]
    fn pieces_of_all_sizes_arrive_whole_wherever_the_file_ends() {
        let dir = tempfile::tempdir().unwrap();
        let files = OpenFiles::default();
        let mut file = LocalFile::<Direct>::open(&files, dir.path().join("file")).unwrap();
        let mut want = Vec::new();
        let max = WRITE_BYTES_MAX;
        let mut byte = 0u8;
        for lengths in [
            vec![1, 0, max - 2, 1, 1],
            vec![max],
            vec![3 * max + 17, 5, 0, max],
            vec![0, 7, max - 24, max + 1],
            vec![1; 3000],
        ] {
            let pieces: Vec<Vec<u8>> = lengths
                .iter()
                .map(|length| {
                    byte = byte.wrapping_add(1);
                    vec![byte; *length]
                })
                .collect();
            let mut slices: Vec<_> = pieces.iter().map(|piece| IoSlice::new(piece)).collect();
            poll_ready(file.append(&mut slices)).unwrap();
            want.extend(pieces.concat());
            assert_eq!(file.len(), want.len() as u64);
        }
        assert_eq!(poll_ready(file.read_at(3, 0)).unwrap(), "");
        let read = poll_ready(file.read_at(0, want.len())).unwrap();
        assert!(read == want);
    }

    #[test]
    fn reserved_zeros_are_overwritten_and_never_seen() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let files = OpenFiles::default();
        let mut file = LocalFile::<Direct>::open(&files, path.clone()).unwrap();
        let length = || std::fs::metadata(&path).unwrap().len();
        poll_ready(file.append(&mut [IoSlice::new(b"abc")])).unwrap();
        poll_ready(file.reserve(200_000)).unwrap();
        assert_eq!(
            (file.len(), file.reserved(), length()),
            (3, 200_000, 200_000)
        );
        poll_ready(file.append(&mut [IoSlice::new(b"def")])).unwrap();
        assert_eq!((file.len(), length()), (6, 200_000));
        assert_eq!(poll_ready(file.read_at(0, 6)).unwrap(), "abcdef");
        poll_ready(file.append(&mut [IoSlice::new(&vec![1; 300_000])])).unwrap();
        assert_eq!((file.len(), file.reserved()), (300_006, 300_006));
        poll_ready(file.reserve(400_000)).unwrap();
        poll_ready(file.truncate(5)).unwrap();
        assert_eq!((file.len(), file.reserved(), length()), (5, 5, 5));
    }

    #[test]
    fn a_file_without_writes_that_is_gone_has_nothing_to_sync() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let files = OpenFiles::at_most(0);
        let file = LocalFile::<Direct>::open(&files, path.clone()).unwrap();
        // Another file is opened, for which this one is closed.
        let _other = LocalFile::<Direct>::open(&files, dir.path().join("other")).unwrap();
        let sync = LocalSync::content(&file);
        std::fs::remove_file(path).unwrap();
        sync.sync().unwrap();
    }
}
