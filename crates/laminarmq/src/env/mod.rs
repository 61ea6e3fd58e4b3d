//! Environments: the storage and the clock of a log.
//!
//! There are two traits, the second based on the first:
//!
//! - [`SegmentEnv`] has all operations that the engine needs. Each segment has a store file and an index file,
//!   which grow at the end, are read by position, truncated, and synced. The trait is small enough to be
//!   implemented over a third-party asynchronous storage.
//! - [`LogEnv`] adds handles for concurrent use: readers, syncs and new files on other threads.
//!
//! Contract of every implementation, checked by the conformance tests:
//!
//! - After `append` has returned `Ok`, `read_at` returns the bytes, through every handle.
//! - An `append` that fails may leave some of its bytes behind; the caller truncates them.
//! - Nothing is guaranteed to survive a power loss before the matching sync has returned `Ok`: neither bytes, nor a
//!   new length, nor the name of a new file, nor the removal of a name.
//! - Futures of [`FileEnv`] and [`MemEnv`] are ready at the first poll, see [`poll_ready`].

mod disk_ban;
mod file;
mod mem;
mod write_buffer;

use std::future::Future;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;

use crate::checksum::ValueChecksum;
use crate::error::sync_failed;

pub use disk_ban::DiskBan;
#[cfg(target_os = "linux")]
pub(crate) use file::Mapped;
pub(crate) use file::names::{self, bases_in, file_name};
pub use file::{
    Calls, DirEnv, Direct, DirectFile, FileEnv, LocalFile, LocalReader, LocalSync, LostFile,
    OpenFiles, StoreLoss, create_dir_durably, sync_directory,
};
pub(crate) use file::{
    FileLock, Lock, forget_pages, is_in_use, is_partition, system_about_now_ms, system_now_ms,
};
#[cfg(all(feature = "io_uring", target_os = "linux"))]
pub use file::{Uring, UringEnv};
pub use mem::{CrashPoint, MemEnv, MemFile, MemReader, MemSync};
pub use write_buffer::{BufferWriter, WriteBehind};

/// A file of a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Part {
    /// The records.
    Store,
    /// Positions of the records; can be rebuilt from the store.
    Index,
}

/// The two files of a segment.
#[derive(Debug)]
pub struct SegmentFiles<F> {
    /// The records.
    pub store: F,
    /// The positions of the records.
    pub index: F,
}

impl<F> SegmentFiles<F> {
    /// Returns one of the two files.
    pub fn part(&self, part: Part) -> &F {
        match part {
            Part::Store => &self.store,
            Part::Index => &self.index,
        }
    }

    /// Returns one of the two files for changes.
    pub fn part_mut(&mut self, part: Part) -> &mut F {
        match part {
            Part::Store => &mut self.store,
            Part::Index => &mut self.index,
        }
    }
}

/// A file that grows at its end and can be truncated.
#[expect(
    async_fn_in_trait,
    reason = "Send follows from the concrete type; the engine spawns nothing"
)]
pub trait LogFile {
    /// A handle that reads this file concurrently with its owner, see [`LogEnv`]. `()` if the storage does not
    /// support that.
    type Reader: Clone + Send + Sync + 'static;

    /// Whether the bytes stay in this process's memory as long as the file exists. Appending several buffers then
    /// costs no more than appending one, and writing the index early frees no memory.
    const IN_MEMORY: bool = false;

    /// Length in bytes, without space that [`LogFile::reserve`] has preallocated.
    fn len(&self) -> u64;

    /// Whether nothing has been written.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Appends all buffers, in one call if the storage supports it. After an error the length is between the old
    /// one and the intended one; [`LogFile::truncate`] restores it.
    async fn append(&mut self, pieces: &mut [IoSlice<'_>]) -> io::Result<()>;

    /// Appends a header and a value with one vectored write, like [`LogFile::append`].
    async fn append_beside(&mut self, header: &[u8], value: &[u8]) -> io::Result<()> {
        let pieces = &mut [IoSlice::new(header), IoSlice::new(value)];
        self.append(pieces).await
    }

    /// Appends all buffers in memory, once the disk has space for them. Reads through every handle return them. Any other change,
    /// a sync, and dropping the file write them first. Returns false, without a change, if the storage or the limits do not allow that.
    fn append_behind(&mut self, _pieces: &[IoSlice<'_>], _limits: &WriteBehind) -> bool {
        false
    }

    /// Whether [`LogFile::append_behind`] takes this many bytes without a system call.
    fn can_append_behind(&self, _bytes: u64, _limits: &WriteBehind) -> bool {
        false
    }

    /// Writes the bytes that [`LogFile::append_behind`] has taken. After an error, all changes and syncs fail.
    fn write_buffer(&self) -> io::Result<()> {
        Ok(())
    }

    /// Whether [`LogFile::append_behind`] may have allocated blocks after the end of the file, which a truncation releases.
    fn has_spare_blocks(&self) -> bool {
        false
    }

    /// Number of bytes that [`LogFile::append_now`] accepts. 0 if an append is a system call, or may wait or fail.
    fn room_now(&self) -> u64 {
        0
    }

    /// Appends a header and a value, together at most [`LogFile::room_now`] bytes, without a system call into
    /// preallocated, memory-mapped space. Panics if there is less space.
    fn append_now(&mut self, _header: &[u8], _value: &[u8]) {
        panic!("this file does not support append_now");
    }

    /// Returns exactly `length` bytes from `position`, or `UnexpectedEof` if the file is shorter.
    async fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes>;

    /// Truncates to `length`, which is at most [`LogFile::len`], and releases preallocated space.
    async fn truncate(&mut self, length: u64) -> io::Result<()>;

    /// Returns a handle that reads this file concurrently with its owner.
    fn reader(&self) -> Self::Reader;

    /// Preallocates space up to `length` bytes by writing zeros. Later appends overwrite them, so that a sync need
    /// not extend the file. The zeros are after [`LogFile::len`], where no reader looks; after a crash they are at the
    /// end of the file. After an error the file is unchanged. Does nothing if the storage has no benefit from it.
    async fn reserve(&mut self, _length: u64) -> io::Result<()> {
        Ok(())
    }

    /// End of the preallocated space: at least [`LogFile::len`].
    fn reserved(&self) -> u64 {
        self.len()
    }

    /// Whether preallocation would make appends like the last ones cheaper, with or without syncs.
    fn wants_room(&self) -> bool {
        false
    }

    /// Notifies the storage that no appends are expected for now: once everything is synced, it may close the file
    /// until it is read again.
    fn rest(&mut self) {}

    /// Notifies the storage that another file gets the name of this one. If this one was closed, it can no longer be
    /// opened: reads then return `NotFound`, as for a removed file. `false` takes the notification back.
    fn set_replaced(&mut self, _replaced: bool) {}
}

/// A file that replaces one of a sealed segment, see [`LogEnv::new_file`]. It is written on any thread while the log is
/// in use, and has another name until [`LogEnv::install`].
pub trait NewFile: Send {
    /// Creates the file, empty. Removes an earlier one of the same name, whose writer may still be writing to it.
    fn create(&mut self) -> io::Result<()>;

    /// Appends all of the bytes. After an error the file is of no use.
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Syncs the content and length of the file to disk.
    fn sync(&mut self) -> io::Result<()>;

    /// Syncs the directory: all names that had been changed before the call are durable afterwards.
    fn sync_names(&mut self) -> io::Result<()>;

    /// Removes the file, which was not installed.
    fn remove(&mut self);
}

/// The segments and the clock that the engine uses.
#[expect(
    async_fn_in_trait,
    reason = "Send follows from the concrete type; the engine spawns nothing"
)]
pub trait SegmentEnv {
    /// A store or an index.
    type File: LogFile;

    /// Returns the base indices of all stored segments (those with a store), ascending.
    async fn list(&mut self) -> io::Result<Vec<u64>>;

    /// Opens a segment's files, and creates missing ones.
    async fn open(&mut self, base_index: u64) -> io::Result<SegmentFiles<Self::File>>;

    /// Removes a segment's files: the store first, because a segment exists as long as its store exists.
    async fn remove(&mut self, base_index: u64, files: SegmentFiles<Self::File>) -> io::Result<()>;

    /// Removes the name of a sealed segment's index, before the segment is replaced or removed. Durable after
    /// [`SegmentEnv::sync_names`]. By default it does nothing; an interrupted truncation can then cause
    /// [`Recovery::lacks_last_segment`](crate::Recovery::lacks_last_segment).
    async fn remove_index(&mut self, _base_index: u64) -> io::Result<()> {
        Ok(())
    }

    /// Allocates the space for a [`SegmentEnv::replace`] with the same arguments, before anything is changed: after
    /// an error the files are unchanged.
    async fn prepare_replace(
        &mut self,
        _base_index: u64,
        _files: &mut SegmentFiles<Self::File>,
        _length: u64,
    ) -> io::Result<()> {
        Ok(())
    }

    /// Truncates a sealed segment's store to `length` and empties its index, durably. If possible, it does not
    /// change the old files but replaces them with new ones, so that other links to them keep their content. After
    /// a power loss at any time, the old store exists, with or without its index, or the new store without an
    /// index. After an error the result is unknown, and `files` may still be the old ones.
    async fn replace(
        &mut self,
        base_index: u64,
        files: &mut SegmentFiles<Self::File>,
        length: u64,
    ) -> io::Result<()> {
        cut_in_place(self, base_index, files, length).await
    }

    /// Syncs the content and length of that file to disk.
    async fn sync(
        &mut self,
        base_index: u64,
        files: &mut SegmentFiles<Self::File>,
        part: Part,
    ) -> io::Result<()>;

    /// Syncs the directory: all names that were added and removed so far become durable.
    async fn sync_names(&mut self) -> io::Result<()>;

    /// Returns the content of the start file, or `None` if there is none, or if the storage does not support it.
    async fn read_start(&mut self) -> io::Result<Option<Bytes>> {
        Ok(None)
    }

    /// Replaces the start file atomically. Its content is synced when this returns, its name after the next
    /// [`SegmentEnv::sync_names`]: a power loss before that leaves the old file or the new one. After an error the
    /// old one is unchanged. Returns `Unsupported` if the storage does not support start files.
    async fn write_start(&mut self, _bytes: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Removes the start file if it exists. The removal is durable after the next [`SegmentEnv::sync_names`].
    async fn remove_start(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// Closes a segment's files. Everything in them has been synced.
    async fn close(&mut self, _base_index: u64, files: SegmentFiles<Self::File>) -> io::Result<()> {
        drop(files);
        Ok(())
    }

    /// Milliseconds since the Unix epoch.
    fn now_ms(&self) -> i64;

    /// The checksum type of values. A stored log with a different one is rejected.
    fn value_checksum(&self) -> ValueChecksum {
        ValueChecksum::CRC32C
    }
}

/// [`SegmentEnv::replace`] for a storage that can only truncate: the index first, because it must never contain
/// entries that the store does not have.
pub(crate) async fn cut_in_place<E: SegmentEnv + ?Sized>(
    env: &mut E,
    base_index: u64,
    files: &mut SegmentFiles<E::File>,
    length: u64,
) -> io::Result<()> {
    files.index.truncate(0).await?;
    let synced = env.sync(base_index, files, Part::Index).await;
    synced.map_err(sync_failed)?;
    files.store.truncate(length).await?;
    let synced = env.sync(base_index, files, Part::Store).await;
    synced.map_err(sync_failed)
}

/// Deletes files before the start of a log, concurrently with its owner. All calls block.
pub trait Remover: Send {
    /// As [`SegmentEnv::remove`], for a segment whose files were dropped.
    fn remove_segment(&mut self, base_index: u64) -> io::Result<()>;

    /// The paths of the files of a segment, if it is on a file system.
    fn paths(&self, _base_index: u64) -> Vec<std::path::PathBuf> {
        Vec::new()
    }

    /// As [`SegmentEnv::write_start`].
    fn store_start(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// As [`SegmentEnv::sync_names`].
    fn sync_directory(&mut self) -> io::Result<()>;
}

/// An environment whose files can be read and synced on any thread, concurrently with the log's owner.
pub trait LogEnv: SegmentEnv<File: LogFile<Reader: ReadAt>> {
    /// Syncs a file or the directory concurrently with its writer.
    type Sync: SyncNow + Send + 'static;

    /// Returns a handle that syncs `file`.
    fn sync_handle(&self, file: &Self::File) -> Self::Sync;

    /// Returns a handle that syncs the directory.
    fn names_sync_handle(&self) -> Self::Sync;

    /// Returns the writer of a file that is to replace one of a sealed segment. Creates nothing yet. `None` if the
    /// storage does not support that.
    fn new_file(&self, _base_index: u64, _part: Part) -> Option<Box<dyn NewFile>> {
        None
    }

    /// Returns a handle that deletes files on another thread. `None` if the storage does not support that.
    fn remover(&self) -> Option<Box<dyn Remover>> {
        None
    }

    /// Replaces both files of a sealed segment with the new ones, which are synced, and returns them. Does not wait for
    /// the disk: after a power loss before the next [`SegmentEnv::sync_names`], each of the two names refers to the old
    /// file or the new one.
    fn install(&mut self, _base_index: u64) -> Result<SegmentFiles<Self::File>, InstallError> {
        Err(InstallError {
            source: io::ErrorKind::Unsupported.into(),
            is_unchanged: true,
        })
    }
}

/// A failed [`LogEnv::install`].
#[derive(Debug, thiserror::Error)]
#[error("{source}")]
pub struct InstallError {
    /// The error of the storage.
    pub source: io::Error,
    /// Whether both names certainly refer to the old files. If not, the result is unknown.
    pub is_unchanged: bool,
}

/// The handle that reads an environment's files concurrently with their owner.
pub(crate) type ReaderOf<E> = <<E as SegmentEnv>::File as LogFile>::Reader;

/// Blocking reads by position.
pub trait ReadAt {
    /// Returns exactly `length` bytes from `position`, or `UnexpectedEof` if the file is shorter.
    fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes>;

    /// As [`ReadAt::read_at`], and appends the bytes to `out`. After an error, it may have a part of them.
    fn read_into(&self, position: u64, length: usize, out: &mut Vec<u8>) -> io::Result<()> {
        out.extend_from_slice(&self.read_at(position, length)?);
        Ok(())
    }

    /// Ensures that this handle can still read after the file was removed or replaced.
    fn hold(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// Closes the file until its next use, unless it must stay open.
    fn close_idle(&self) {}

    /// As [`ReadAt::read_at`], if the bytes are in the page cache. Never waits for the disk. Only after [`ReadAt::hold`].
    fn read_cached(&self, _position: u64, _length: usize) -> Option<Bytes> {
        None
    }

    /// Loads bytes into the page cache, for the reads that follow one that ended where they begin.
    fn read_ahead(&self, _range: Range<u64>) {}

    /// Whether the bytes before `position` were loaded by [`ReadAt::read_ahead`], which should then continue from there.
    fn was_read_ahead(&self, _position: u64) -> bool {
        false
    }
}

/// A blocking sync.
pub trait SyncNow {
    /// Syncs all writes that were made before the handle was created.
    fn sync(&self) -> io::Result<()>;

    /// Starts these writes without waiting for them. It makes nothing durable, and leaves errors to [`SyncNow::sync`].
    fn start_write_back(&self) {}

    /// Returns a handle that writes the buffer of the file, if the storage supports [`LogFile::append_behind`].
    fn buffer_writer(&self) -> Option<BufferWriter> {
        None
    }
}

/// Returns the result of a future that never waits, like those of a log on [`FileEnv`] or [`MemEnv`].
///
/// # Panics
///
/// If the future is not ready at the first poll: the storage is asynchronous, and calling it like this is a bug.
// Inlined, because passing a future to a function copies it: it is then built where it is polled.
#[inline(always)]
pub fn poll_ready<F: Future>(future: F) -> F::Output {
    let future = pin!(future);
    match future.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => output,
        Poll::Pending => panic!("the future was not ready at the first poll; await it instead"),
    }
}
