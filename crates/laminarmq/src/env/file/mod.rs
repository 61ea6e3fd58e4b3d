//! Segments as files in a directory: `<20-digit base index>.log` and `.index`, and `log.start`, which is replaced
//! by a rename.
//!
//! - A directory has one owner: it is locked as long as a [`DirEnv`] exists, or, with [`OpenFiles::within`], its
//!   path is reserved within the process.
//! - The directory is a slot like its files: it stays open from a change of its names until they are synced.
//! - A sealed store is never changed: [`SegmentEnv::replace`] and [`LogEnv::install`] write `<base>.log.new` and rename
//!   it.

mod allocation;
mod calls;
mod direct_file;
mod directory;
mod last_stores;
mod local;
mod lock;
mod lost_file;
#[cfg(target_os = "linux")]
mod map;
#[cfg(target_os = "linux")]
mod mapped;
pub(crate) mod names;
mod new_file;
mod open_files;
mod page_cache;
mod read_ahead;
mod remover;
mod slot;
#[cfg(all(feature = "io_uring", target_os = "linux"))]
mod uring;
mod write_back;
mod written_part;

use std::fs::File;
use std::io::{self, Read};
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use super::{InstallError, LogEnv, NewFile, Part, Remover, SegmentEnv, SegmentFiles};
use crate::error::{FailedSync, sync_failed};

pub use calls::{Calls, Direct};
pub use direct_file::DirectFile;
pub use directory::sync_directory;
pub use last_stores::StoreLoss;
pub use local::{LocalFile, LocalReader, LocalSync};
pub(crate) use lock::{FileLock, Lock, is_in_use, is_partition};
pub use lost_file::LostFile;
#[cfg(target_os = "linux")]
pub(crate) use mapped::Mapped;
pub use names::create_dir_durably;
use new_file::NewLocalFile;
pub use open_files::OpenFiles;
use slot::{Kind, Pin, Slot};
#[cfg(all(feature = "io_uring", target_os = "linux"))]
pub use uring::Uring;
pub(crate) use write_back::forget_pages;

/// The segments in a directory, and the system's clock. `C` is the interface for file operations.
#[derive(Debug)]
pub struct DirEnv<C> {
    dir: PathBuf,
    names: Arc<Slot>,
    /// Keeps the directory open, unless its descriptor counts towards the limit.
    _open: Option<Pin>,
    files: OpenFiles,
    /// Base index and length of the store that is ready for [`SegmentEnv::replace`].
    prepared: Option<(u64, u64)>,
    _lock: Lock,
    calls: PhantomData<fn() -> C>,
}

/// The segments in a directory, accessed with plain system calls.
pub type FileEnv = DirEnv<Direct>;

/// The segments in a directory, accessed through the io_uring of each thread that reads, writes or syncs. The files
/// are the same as those of [`FileEnv`].
#[cfg(all(feature = "io_uring", target_os = "linux"))]
pub type UringEnv = DirEnv<Uring>;

impl DirEnv<Direct> {
    /// Opens a directory, and creates it if it is missing.
    ///
    /// # Errors
    ///
    /// `WouldBlock` if another environment has locked the directory, otherwise any error of the operating system.
    pub fn new(dir: impl AsRef<Path>) -> io::Result<Self> {
        Self::sharing(dir, &OpenFiles::default())
    }

    /// As [`FileEnv::new`], with a limit of open files that several logs share.
    ///
    /// # Errors
    ///
    /// As [`FileEnv::new`].
    pub fn sharing(dir: impl AsRef<Path>, files: &OpenFiles) -> io::Result<Self> {
        Self::open_dir(dir, files)
    }
}

#[cfg(all(feature = "io_uring", target_os = "linux"))]
impl DirEnv<Uring> {
    /// Opens a directory, and creates it if it is missing.
    ///
    /// # Errors
    ///
    /// `WouldBlock` if another environment has locked the directory; an error with advice if the system does not
    /// permit io_uring; otherwise any error of the operating system.
    pub fn new(dir: impl AsRef<Path>) -> io::Result<Self> {
        Self::sharing(dir, &OpenFiles::default())
    }

    /// As [`UringEnv::new`], with a limit of open files that several logs share.
    ///
    /// # Errors
    ///
    /// As [`UringEnv::new`].
    pub fn sharing(dir: impl AsRef<Path>, files: &OpenFiles) -> io::Result<Self> {
        Uring::check()?;
        Self::open_dir(dir, files)
    }
}

impl<C: Calls> DirEnv<C> {
    fn open_dir(dir: impl AsRef<Path>, files: &OpenFiles) -> io::Result<Self> {
        let dir = dir.as_ref().to_path_buf();
        files.with_room(|| create_dir_durably(&dir))?;
        let lock = Lock::take(&dir, files)?;
        let names = files.open(dir.clone(), Kind::Directory)?;
        let open = (!files.counts_all()).then(|| names.pin()).transpose()?;
        Ok(Self {
            dir,
            names,
            _open: open,
            files: files.clone(),
            prepared: None,
            _lock: lock,
            calls: PhantomData,
        })
    }

    /// Changes names in the directory, and keeps it open until they are synced.
    fn change_names<T>(&self, mut change: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let _open = self.names.pin()?;
        let changed = self.files.with_room(&mut change);
        self.names.wrote();
        changed
    }

    fn sync_names_now(&self) -> io::Result<()> {
        self.names.sync(sync_directory)
    }

    fn open_part(&self, base_index: u64, part: Part) -> io::Result<LocalFile<C>> {
        let path = self.path(base_index, part);
        let open = || LocalFile::open(&self.files, path.clone());
        if path.try_exists()? {
            open()
        } else {
            self.change_names(open)
        }
    }

    /// The directory.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Path of a file of a segment.
    #[must_use]
    pub fn path(&self, base_index: u64, part: Part) -> PathBuf {
        self.dir.join(names::file_name(base_index, part))
    }

    /// Path of the new content of a store, before it is renamed over the old one.
    fn new_store(&self, base_index: u64) -> PathBuf {
        names::new_name(&self.path(base_index, Part::Store))
    }

    /// Opens a new file that is about to replace the old one.
    fn open_new(&self, base_index: u64, part: Part) -> io::Result<LocalFile<C>> {
        let path = self.path(base_index, part);
        LocalFile::open_renamed(&self.files, &names::new_name(&path), path)
    }

    /// Renames a new file over the old one.
    fn rename_new(&self, base_index: u64, part: Part) -> io::Result<()> {
        let path = self.path(base_index, part);
        self.change_names(|| std::fs::rename(names::new_name(&path), &path))
    }
}

/// Copies the first `length` bytes of a file to a new file, and syncs it.
fn copy_start(from: &Path, to: &Path, length: u64) -> io::Result<()> {
    // A rewrite of the segment may still be writing to an earlier file of this name.
    names::remove_if_there(to)?;
    let mut copy = File::create(to)?;
    let copied = io::copy(&mut File::open(from)?.take(length), &mut copy)?;
    if copied != length {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    copy.sync_all()
        .map_err(FailedSync::mark)
        .map_err(sync_failed)
}

/// As [`system_now_ms`], with a resolution of a few milliseconds if the system has such a clock, which is several
/// times as fast to read. For the timestamps of records.
pub(crate) fn system_about_now_ms() -> i64 {
    #[cfg(target_os = "linux")]
    {
        let now = rustix::time::clock_gettime(rustix::time::ClockId::RealtimeCoarse);
        now.tv_sec * 1000 + now.tv_nsec / 1_000_000
    }
    #[cfg(not(target_os = "linux"))]
    system_now_ms()
}

/// Milliseconds since the Unix epoch, by the system's clock.
#[expect(clippy::disallowed_methods, reason = "this is the source of the clock")]
pub(crate) fn system_now_ms() -> i64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since.map_or(0, |since| {
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    })
}

impl<C: Calls> SegmentEnv for DirEnv<C> {
    type File = LocalFile<C>;

    async fn list(&mut self) -> io::Result<Vec<u64>> {
        self.files
            .with_room(|| names::remove_new_files(&self.dir))?;
        self.files.with_room(|| names::bases_in(&self.dir))
    }

    async fn open(&mut self, base_index: u64) -> io::Result<SegmentFiles<LocalFile<C>>> {
        // The index first: a segment exists once its store exists, and a store then always has an index.
        let index = self.open_part(base_index, Part::Index)?;
        let store = self.open_part(base_index, Part::Store)?;
        Ok(SegmentFiles { store, index })
    }

    async fn remove(
        &mut self,
        base_index: u64,
        files: SegmentFiles<LocalFile<C>>,
    ) -> io::Result<()> {
        drop(files);
        let store = self.path(base_index, Part::Store);
        let index = self.path(base_index, Part::Index);
        self.change_names(|| names::remove_if_there(&store))?;
        self.change_names(|| names::remove_if_there(&index))?;
        // A rewrite of the segment may have been in progress.
        names::remove_if_there(&names::new_name(&store))?;
        names::remove_if_there(&names::new_name(&index))
    }

    async fn remove_index(&mut self, base_index: u64) -> io::Result<()> {
        let index = self.path(base_index, Part::Index);
        self.change_names(|| names::remove_if_there(&index))
    }

    /// Copies the part of the store that is kept.
    async fn prepare_replace(
        &mut self,
        base_index: u64,
        _files: &mut SegmentFiles<LocalFile<C>>,
        length: u64,
    ) -> io::Result<()> {
        let store = self.path(base_index, Part::Store);
        let new = self.new_store(base_index);
        let copied = self.change_names(|| copy_start(&store, &new, length));
        if copied.is_err() {
            // A partial copy would take up disk space. If it cannot be removed, the next open removes it.
            let _ = names::remove_if_there(&new);
        }
        self.prepared = copied.is_ok().then_some((base_index, length));
        copied
    }

    async fn replace(
        &mut self,
        base_index: u64,
        files: &mut SegmentFiles<LocalFile<C>>,
        length: u64,
    ) -> io::Result<()> {
        let store = self.path(base_index, Part::Store);
        let new = self.new_store(base_index);
        if self.prepared != Some((base_index, length)) {
            self.prepare_replace(base_index, files, length).await?;
        }
        self.prepared = None;
        // The index must never contain entries that the new store does not have, so it is removed first.
        let index = self.path(base_index, Part::Index);
        self.change_names(|| names::remove_if_there(&index))?;
        // Left by a rewrite that is now outdated.
        names::remove_if_there(&names::new_name(&index))?;
        self.sync_names_now().map_err(sync_failed)?;
        self.change_names(|| std::fs::rename(&new, &store))?;
        *files = self.open(base_index).await?;
        self.sync_names_now().map_err(sync_failed)
    }

    async fn sync(
        &mut self,
        _base_index: u64,
        files: &mut SegmentFiles<LocalFile<C>>,
        part: Part,
    ) -> io::Result<()> {
        files.part(part).sync()
    }

    async fn sync_names(&mut self) -> io::Result<()> {
        self.sync_names_now()
    }

    async fn read_start(&mut self) -> io::Result<Option<Bytes>> {
        let start = self.files.with_room(|| names::read_start(&self.dir))?;
        Ok(start.map(Bytes::from))
    }

    async fn write_start(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.change_names(|| names::write_start(&self.dir, bytes))
    }

    async fn remove_start(&mut self) -> io::Result<()> {
        self.change_names(|| names::remove_start(&self.dir))
    }

    fn now_ms(&self) -> i64 {
        system_now_ms()
    }
}

impl<C: Calls> LogEnv for DirEnv<C> {
    type Sync = LocalSync<C>;

    fn sync_handle(&self, file: &LocalFile<C>) -> LocalSync<C> {
        LocalSync::content(file)
    }

    fn remover(&self) -> Option<Box<dyn Remover>> {
        let dir = self.dir.clone();
        let files = self.files.clone();
        Some(Box::new(remover::DirRemover { dir, files }))
    }

    fn names_sync_handle(&self) -> LocalSync<C> {
        LocalSync::of(&self.names)
    }

    fn new_file(&self, base_index: u64, part: Part) -> Option<Box<dyn NewFile>> {
        let path = names::new_name(&self.path(base_index, part));
        let new = NewLocalFile::<C>::new(path, &self.files, &self.names);
        Some(Box::new(new))
    }

    fn install(&mut self, base_index: u64) -> Result<SegmentFiles<LocalFile<C>>, InstallError> {
        let unchanged = |source| InstallError {
            source,
            is_unchanged: true,
        };
        // Opened first: what may fail then fails before anything is changed.
        let files = SegmentFiles {
            store: self.open_new(base_index, Part::Store).map_err(unchanged)?,
            index: self.open_new(base_index, Part::Index).map_err(unchanged)?,
        };
        let renamed = self.rename_new(base_index, Part::Store);
        renamed.map_err(unchanged)?;
        let renamed = self.rename_new(base_index, Part::Index);
        renamed.map_err(|source| InstallError {
            source,
            is_unchanged: false,
        })?;
        Ok(files)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::SyncNow;

    #[test]
    fn a_directory_has_one_owner() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a/b");
        let first = FileEnv::new(&path).unwrap();
        assert_eq!(
            FileEnv::new(&path).unwrap_err().kind(),
            io::ErrorKind::WouldBlock
        );
        let sync = first.names_sync_handle();
        drop(first);
        FileEnv::new(&path).unwrap();
        sync.sync().unwrap();
    }
}
