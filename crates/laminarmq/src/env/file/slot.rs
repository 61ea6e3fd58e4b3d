//! A file or directory that is opened on demand.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
#[cfg(target_os = "linux")]
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use super::calls::Direct;
use super::direct_file::DirectFile;
use super::directory::sync_directory;
use super::last_stores::Sighting;
use super::local::write_all;
use super::lost_file::LostFile;
use super::names;
use super::open_files::{Held, OpenFiles, lock};
use super::read_ahead::Window;
use super::written_part::WrittenPart;
use crate::env::disk_ban;
use crate::env::write_buffer::{BufferedFile, WriteBuffer};
use crate::error::FailedSync;
use crate::limits::{CLOSED_AFTER_ROUNDS, SEALED_SYNC_ROUNDS, UNSYNCED_CLOSED_AFTER_ROUNDS};

/// The kind of a slot, which determines how it is opened and synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    File,
    Directory,
}

/// Who writes the buffer of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Writer {
    /// Its thread has other logs too, so it uses the page cache, which does not wait for the disk.
    Owner,
    Background,
}

impl Kind {
    pub(super) fn open(self, path: &Path, create: bool) -> io::Result<File> {
        let mut options = OpenOptions::new();
        options.read(true);
        if self == Self::File {
            options.write(true).create(create).truncate(false);
            // Otherwise each read after a write changes the inode. Only the owner of a file may ask for this.
            #[cfg(target_os = "linux")]
            match OpenOptionsExt::custom_flags(&mut options.clone(), libc::O_NOATIME).open(path) {
                Err(error) if error.raw_os_error() == Some(libc::EPERM) => {}
                opened => return opened,
            }
        }
        options.open(path)
    }
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Slot {
    path: PathBuf,
    kind: Kind,
    file: Mutex<Option<Arc<File>>>,
    /// Whether the file was used since the clock hand passed it.
    used: AtomicBool,
    /// Whether the file was used since the last round, and the number of rounds without a use.
    used_in_round: AtomicBool,
    idle_rounds: AtomicU32,
    /// No appends are expected for now.
    resting: AtomicBool,
    /// Changes in progress.
    pins: AtomicU64,
    /// Number of writes, and how many of them are synced.
    writes: AtomicU64,
    synced: AtomicU64,
    was_synced: AtomicBool,
    /// Locked during a sync: the kernel reports a failed write-back once per open file, so one of two concurrent
    /// syncs would succeed although bytes are lost.
    syncing: Mutex<()>,
    /// A sync failed: the file counts as unsynced permanently.
    failed: AtomicBool,
    /// Another file has this path, or is about to get it.
    replaced: AtomicBool,
    /// Whether the slot is in the list of `files`; changed under the lock of that list.
    listed: AtomicBool,
    /// Whether it is a store that its log may still write.
    is_watched: AtomicBool,
    /// The number of writes at the last search that found the file in its place.
    found_at: AtomicU64,
    pub(super) sighting: Mutex<Sighting>,
    pub(super) written: WrittenPart,
    pub(super) files: OpenFiles,
    pub(super) read_ahead: Window,
    /// It needs no descriptor until it is written.
    pub(super) buffer: WriteBuffer,
}

impl Slot {
    pub(super) fn new(path: PathBuf, kind: Kind, file: File, files: OpenFiles) -> Arc<Self> {
        Arc::new(Self {
            is_watched: AtomicBool::new(names::base_of_store(&path).is_some()),
            found_at: AtomicU64::new(0),
            sighting: Mutex::default(),
            written: WrittenPart::default(),
            path,
            kind,
            file: Mutex::new(Some(Arc::new(file))),
            used: AtomicBool::new(false),
            used_in_round: AtomicBool::new(true),
            idle_rounds: AtomicU32::new(0),
            resting: AtomicBool::new(false),
            pins: AtomicU64::new(0),
            writes: AtomicU64::new(0),
            synced: AtomicU64::new(0),
            was_synced: AtomicBool::new(false),
            syncing: Mutex::new(()),
            failed: AtomicBool::new(false),
            replaced: AtomicBool::new(false),
            listed: AtomicBool::new(false),
            files,
            read_ahead: Window::default(),
            buffer: WriteBuffer::default(),
        })
    }

    pub(super) fn is_open(&self) -> bool {
        lock(&self.file).is_some()
    }

    fn is_unsynced(&self) -> bool {
        self.writes.load(Ordering::Acquire) != self.synced.load(Ordering::Acquire)
            || self.failed.load(Ordering::Acquire)
    }

    /// Whether the file must stay open.
    pub(super) fn is_busy(&self) -> bool {
        // The pins first: a write is counted before the file is unpinned.
        self.pins.load(Ordering::Acquire) > 0 || self.is_unsynced()
    }

    /// Whether the file can be closed after a sync.
    pub(super) fn is_only_unsynced(&self) -> bool {
        self.pins.load(Ordering::Acquire) == 0 && self.is_unsynced()
    }

    /// Returns the open file.
    pub(super) fn get(self: &Arc<Self>) -> io::Result<Arc<File>> {
        disk_ban::assert_none();
        self.used.store(true, Ordering::Relaxed);
        self.used_in_round.store(true, Ordering::Relaxed);
        if let Some(file) = &*lock(&self.file) {
            return Ok(Arc::clone(file));
        }
        let open = || self.kind.open(&self.path, false);
        let opened = Arc::new(self.files.with_room(open)?);
        // Set before the path changes, so this is certainly the old file if it is not set by now.
        if self.replaced.load(Ordering::SeqCst) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let file = {
            let mut held = lock(&self.file);
            if let Some(file) = &*held {
                return Ok(Arc::clone(file));
            }
            Arc::clone(held.insert(opened))
        };
        self.files.opened(self);
        Ok(file)
    }

    /// Returns the file, which stays open until the pin is dropped.
    pub(super) fn pin(self: &Arc<Self>) -> io::Result<Pin> {
        // Incremented first: a thread that closes files either sees the pin, or has already closed this file, which
        // is then detected here.
        self.pins.fetch_add(1, Ordering::AcqRel);
        self.resting.store(false, Ordering::Relaxed);
        match self.get() {
            Ok(file) => Ok(Pin {
                file,
                slot: Arc::clone(self),
            }),
            Err(error) => {
                self.unpin();
                Err(error)
            }
        }
    }

    /// Keeps the file open for a planned read, if there is room for that.
    pub(super) fn hold(self: &Arc<Self>) -> io::Result<Option<Held>> {
        self.files.hold(self)
    }

    fn unpin(&self) {
        self.pins.fetch_sub(1, Ordering::AcqRel);
    }

    /// Records that no appends are expected for now.
    pub(super) fn rest(&self) {
        self.resting.store(true, Ordering::Relaxed);
    }

    /// Records whether another file replaces this one. From then on it is not opened again.
    pub(super) fn set_replaced(&self, replaced: bool) {
        self.replaced.store(replaced, Ordering::SeqCst);
    }

    /// Records that a log writes the file.
    pub(super) fn own(self: &Arc<Self>) {
        self.files.owned(self);
    }

    /// Records that the owner is gone. It may then remove the file.
    pub(super) fn disown(&self) {
        self.is_watched.store(false, Ordering::SeqCst);
        self.files.disowned(self);
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether it is a store that should be found under its path.
    pub(super) fn is_watched(&self) -> bool {
        self.is_watched.load(Ordering::SeqCst) && !self.replaced.load(Ordering::SeqCst)
    }

    /// Returns the file if it is a store that is being written, and has lost its name or its content.
    pub(super) fn lost(&self) -> Option<LostFile> {
        let writes = self.writes.load(Ordering::Acquire);
        let is_in_use = writes > 0 && !self.resting.load(Ordering::Relaxed);
        let is_unchanged = writes == self.found_at.load(Ordering::Relaxed);
        if (is_unchanged && !is_in_use) || !self.is_watched() {
            return None;
        }
        let file = lock(&self.file).clone()?;
        let emptied = || was_emptied(&file).then(|| LostFile::new(&self.path, &file));
        let lost = LostFile::check(&self.path, &file).or_else(emptied);
        if lost.is_none() {
            self.found_at.store(writes, Ordering::Relaxed);
        }
        lost.filter(|_| self.is_watched())
    }

    /// Closes the file unless it must stay open; returns whether it was closed.
    pub(super) fn close(&self) -> bool {
        let mut held = lock(&self.file);
        if held.is_none() || self.is_busy() {
            return false;
        }
        let file = held.take();
        drop(held);
        drop(file);
        self.files.closed();
        true
    }

    /// Counts a write. The file has one writer at a time, which has pinned it and calls this after each write: its owner writes only
    /// while the buffer is empty. A sync that ran in between then counts for less than it covered, never for more.
    #[inline]
    pub(super) fn wrote(&self) {
        let writes = self.writes.load(Ordering::Relaxed);
        self.writes.store(writes + 1, Ordering::Release);
    }

    /// Ensures that the file has all buffered bytes before `end`.
    #[inline]
    pub(super) fn write_buffer(self: &Arc<Self>, end: u64, writer: Writer) -> io::Result<()> {
        if !self.buffer.starts_before(end) {
            return Ok(());
        }
        // Before the buffer is locked, because opening a file may sync another one.
        let pin = self.pin()?;
        self.buffer.write(end, |piece| {
            let file = pin.file();
            let written = match piece.whole_blocks() {
                Some((position, mut blocks)) if writer == Writer::Owner => {
                    write_all::<Direct>(file, position, &mut blocks).1
                }
                Some((position, mut blocks)) => {
                    DirectFile::open(&self.path, file).write_at(file, position, &mut blocks)
                }
                None => write_all::<Direct>(file, piece.range().start, &mut piece.appends()).1,
            };
            if written.is_ok() {
                self.written.extend_to(piece.range().end);
            }
            self.wrote();
            let path = self.path.display();
            written.map_err(|error| io::Error::new(error.kind(), format!("{path}: {error}")))
        })
    }

    /// Writes the buffer of a file whose owner is gone. [`OpenFiles::tend`] reports a failure.
    pub(super) fn write_last_buffer(self: &Arc<Self>) {
        if let Err(error) = self.write_buffer(WriteBuffer::ALL, Writer::Owner) {
            self.files.failed(&self.path, &error);
        }
    }

    /// Syncs all writes that were made before the call, by calling `sync`. If they have been synced already, the
    /// file may have been closed, removed or replaced; then there is nothing to do.
    pub(super) fn sync(
        self: &Arc<Self>,
        sync: impl FnOnce(&File) -> io::Result<()>,
    ) -> io::Result<()> {
        let _alone = lock(&self.syncing);
        if self.failed.load(Ordering::Acquire) {
            let error = io::Error::other("an earlier sync of this file failed");
            return Err(FailedSync::mark(error));
        }
        let writes = self.writes.load(Ordering::Acquire);
        // Always false before the first sync, because another process may have written to the file and been killed.
        let was_synced = self.was_synced.load(Ordering::Acquire);
        if was_synced && self.synced.load(Ordering::Acquire) >= writes {
            return Ok(());
        }
        let synced = match self.get() {
            Ok(file) if self.kind == Kind::Directory => sync_directory(&file),
            Ok(file) => sync(&file)
                .map_err(FailedSync::mark)
                .inspect_err(|_| super::write_back::forget_pages(&file)),
            // This process never wrote to it, or it would still be open; and it has been removed since.
            Err(error) if writes == 0 && error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        if synced.is_err() {
            self.failed.store(true, Ordering::Release);
        }
        synced?;
        self.synced.fetch_max(writes, Ordering::AcqRel);
        self.was_synced.store(true, Ordering::Release);
        Ok(())
    }

    /// Syncs the file, so that it can be closed. If that fails, the error is recorded and the file stays open.
    pub(super) fn sync_for_closing(self: &Arc<Self>) -> bool {
        if !self.is_unsynced() {
            return true;
        }
        if self.failed.load(Ordering::Acquire) {
            return false;
        }
        let synced = self.sync(File::sync_data);
        if let Err(error) = &synced {
            self.files.failed(&self.path, error);
        }
        synced.is_ok()
    }

    /// Counts a round of [`OpenFiles::tend`]; returns whether the file is due to be closed.
    pub(super) fn is_due(&self) -> bool {
        if self.used_in_round.swap(false, Ordering::Relaxed) {
            self.idle_rounds.store(0, Ordering::Relaxed);
            return false;
        }
        let idle = self.idle_rounds.fetch_add(1, Ordering::Relaxed) + 1;
        if self.pins.load(Ordering::Acquire) > 0 || !self.is_open() {
            return false;
        }
        let rounds = match (self.is_unsynced(), self.resting.load(Ordering::Relaxed)) {
            (false, _) => CLOSED_AFTER_ROUNDS,
            (true, true) => SEALED_SYNC_ROUNDS,
            (true, false) => UNSYNCED_CLOSED_AFTER_ROUNDS,
        };
        idle >= rounds
    }

    /// Returns whether the file was used since the clock hand last passed it, and resets that flag.
    pub(super) fn was_used(&self) -> bool {
        self.used.swap(false, Ordering::Relaxed)
    }

    /// Marks the slot as listed; returns false if it already is. Requires the lock of the list, like the next two
    /// functions.
    pub(super) fn list(&self) -> bool {
        !self.listed.swap(true, Ordering::Relaxed)
    }

    /// Marks the slot as not listed.
    pub(super) fn unlist(&self) {
        self.listed.store(false, Ordering::Relaxed);
    }

    /// Whether the slot stays in the list: only if it is open.
    pub(super) fn stays_listed(&self) -> bool {
        let is_open = self.is_open();
        self.listed.store(is_open, Ordering::Relaxed);
        is_open
    }
}

/// Whether a store has a hole in the place of its header. The next write leaves one after another program has truncated it.
fn was_emptied(store: &File) -> bool {
    let mut start = [1; 8];
    store.read_exact_at(&mut start, 0).is_ok() && start == [0; 8]
}

impl BufferedFile for Slot {
    fn write_whole_buffer(self: Arc<Self>) -> io::Result<()> {
        self.write_buffer(WriteBuffer::ALL, Writer::Background)
    }

    fn start_write_back(&self) {
        let file = lock(&self.file).clone();
        if let Some(file) = file.filter(|_| self.kind == Kind::File && self.is_unsynced()) {
            super::write_back::start(&file);
        }
    }

    fn is_direct(&self) -> bool {
        self.buffer.is_aligned()
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if lock(&self.file).take().is_some() {
            self.files.closed();
        }
    }
}

/// Keeps a file open while it is being changed.
#[derive(Debug)]
pub(super) struct Pin {
    file: Arc<File>,
    slot: Arc<Slot>,
}

impl Pin {
    #[inline]
    pub(super) fn file(&self) -> &File {
        &self.file
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        self.slot.unpin();
    }
}
