//! Limits the number of open files.
//!
//! Invariants:
//!
//! ```text
//! a file with unsynced writes stays open, and so does one that is being changed
//! at most `limit` other files are open; the least recently used ones are closed first (second chance)
//! with OpenFiles::within, unsynced files count too: above the limit, one of them is synced, then closed
//! every slot is listed at most once, and an open one is always listed
//! ```
//!
//! Files with unsynced writes stay open because the kernel reports a failed write-back once, to the descriptors
//! that were open at that time. If a file were closed in between, a sync could succeed although some of its bytes
//! are lost.

use std::collections::{HashSet, VecDeque};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, Weak};

use super::last_stores::{LastStores, StoreLoss};
use super::lost_file::LostFile;
use super::slot::{Kind, Pin, Slot};
use crate::error::{FailedSync, is_out_of_descriptors};
use crate::limits::{
    DESCRIPTOR_WAIT, DESCRIPTOR_WAITS_MAX, FILES_SEARCHED_MAX, FILES_SHED, HELD_FILES_PART,
    OPEN_FILES_DEFAULT,
};

/// A limit on the number of open files, for one log or shared by several. Clones share the same limit.
///
/// ```
/// # fn main() -> std::io::Result<()> {
/// # let dir = tempfile::tempdir()?;
/// use laminarmq::{FileEnv, OpenFiles};
///
/// let files = OpenFiles::at_most(100);
/// let orders = FileEnv::sharing(dir.path().join("orders"), &files)?;
/// let payments = FileEnv::sharing(dir.path().join("payments"), &files)?;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct OpenFiles {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    limit: usize,
    /// Created by [`OpenFiles::within`].
    counts_all: bool,
    /// How often an open waits for a free descriptor.
    waits_max: u32,
    /// Files that are open or were closed; the clock hand is at the front.
    listed: Mutex<VecDeque<Weak<Slot>>>,
    /// Number of open files.
    open: AtomicUsize,
    /// Number of files that planned reads hold.
    held: AtomicUsize,
    read_bytes: AtomicU64,
    /// Wakes threads that wait for a descriptor.
    released: Condvar,
    waiting: Mutex<()>,
    /// Directories with an owner, if they are not locked.
    owned: Mutex<HashSet<PathBuf>>,
    /// Only with [`OpenFiles::within`].
    last_stores: LastStores,
    /// The first failed sync of [`OpenFiles::tend`], or of a file that had to be closed because of the limit.
    failure: Mutex<Option<(io::ErrorKind, String)>>,
}

impl Default for OpenFiles {
    fn default() -> Self {
        Self::at_most(OPEN_FILES_DEFAULT)
    }
}

impl OpenFiles {
    /// Closes the least recently used files if more than `limit` are open. Files with unsynced writes and
    /// write segments stay open and do not count; with a limit of 0, every read opens its file.
    #[must_use]
    pub fn at_most(limit: usize) -> Self {
        Self::new(limit, false, 0)
    }

    /// Limits all open files and directories of many logs, whatever their state. For a process whose file
    /// descriptor limit is too low for the number of its logs.
    ///
    /// Write segments are closed and reopened like all other files. If that is not enough, a file with unsynced
    /// writes is synced, then closed. Only files that are in use at the same moment can exceed the limit.
    ///
    /// - Call [`OpenFiles::tend`] about once a second.
    /// - Directories are not locked against other processes, because a lock needs a descriptor: the caller must do
    ///   that. Within the process, each directory still has one owner.
    #[must_use]
    pub fn within(limit: usize) -> Self {
        Self::new(limit, true, DESCRIPTOR_WAITS_MAX)
    }

    /// As [`OpenFiles::within`], for one of several limits in a process. It waits for no descriptor, which another one may hold for the same reason.
    pub(crate) fn within_share(limit: usize) -> Self {
        Self::new(limit, true, 0)
    }

    fn new(limit: usize, counts_all: bool, waits_max: u32) -> Self {
        Self {
            shared: Arc::new(Shared {
                limit,
                counts_all,
                waits_max,
                listed: Mutex::default(),
                open: AtomicUsize::new(0),
                held: AtomicUsize::new(0),
                read_bytes: AtomicU64::new(0),
                released: Condvar::new(),
                waiting: Mutex::new(()),
                owned: Mutex::default(),
                last_stores: LastStores::default(),
                failure: Mutex::default(),
            }),
        }
    }

    /// The bytes that readers have got from these files so far, through the page cache.
    #[must_use]
    pub fn read_bytes(&self) -> u64 {
        self.shared.read_bytes.load(Ordering::Relaxed)
    }

    pub(super) fn count_read(&self, bytes: usize) {
        (self.shared.read_bytes).fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Number of open files that may be closed at any time.
    #[must_use]
    pub fn count(&self) -> usize {
        let listed = lock(&self.shared.listed);
        listed
            .iter()
            .filter_map(Weak::upgrade)
            .filter(|slot| slot.is_open() && !slot.is_busy())
            .count()
    }

    /// Number of open files, whatever their state.
    #[must_use]
    pub fn open_now(&self) -> usize {
        self.shared.open.load(Ordering::Relaxed)
    }

    /// The limit.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.shared.limit
    }

    /// Syncs and closes idle files; full segments are synced first. Blocks until the syncs have completed. The idle
    /// time is counted in calls: a synced file is closed after 10, a write segment with unsynced writes after 60.
    ///
    /// # Errors
    ///
    /// If a sync fails, or has failed earlier for a file that had to be closed because of the limit. Written bytes
    /// may then be lost: the process must not acknowledge any further writes.
    pub fn tend(&self) -> io::Result<()> {
        self.sync_and_close(Slot::is_due)
    }

    /// Syncs and closes all files. It fails as [`OpenFiles::tend`] does.
    pub(crate) fn close_all(&self) -> io::Result<()> {
        self.sync_and_close(|_| true)
    }

    /// Closes the files that need no sync.
    pub(crate) fn close_synced(&self) {
        for slot in self.slots() {
            slot.close();
        }
    }

    fn slots(&self) -> Vec<Arc<Slot>> {
        Vec::from_iter(lock(&self.shared.listed).iter().filter_map(Weak::upgrade))
    }

    fn sync_and_close(&self, is_due: impl Fn(&Slot) -> bool) -> io::Result<()> {
        for slot in self.slots() {
            if is_due(&slot) && slot.sync_for_closing() {
                slot.close();
            }
        }
        match &*lock(&self.shared.failure) {
            Some((kind, message)) => {
                let error = FailedSync::mark(io::Error::new(*kind, message.clone()));
                // The outer kind says that more space does not help.
                Err(io::Error::other(error))
            }
            None => Ok(()),
        }
    }

    /// Returns the open stores that are being written, and that another program has removed, moved, replaced or emptied. Their
    /// logs do not notice that, and report records as durable that the next open will not find. Call it about once a second: it takes three
    /// system calls for each such store.
    ///
    /// A log that is replacing a store itself can appear once. A file that is lost appears in each call.
    #[must_use]
    pub fn lost_stores(&self) -> Vec<LostFile> {
        let slots = self.slots();
        slots.iter().filter_map(|slot| slot.lost()).collect()
    }

    /// Returns the last stores of open logs that another program has removed, shortened or overwritten, also if their files are closed. Only
    /// [`OpenFiles::within`] knows them. Call it about once a second: it takes a system call for each of up to a thousand logs, and
    /// compares both ends of a store that has changed with what the previous call has read.
    ///
    /// A store that its log is removing can appear once.
    #[must_use]
    pub fn lost_last_stores(&self) -> Vec<(PathBuf, StoreLoss)> {
        self.shared.last_stores.check()
    }

    /// Records that the owner of a file is gone.
    pub(super) fn disowned(&self, slot: &Slot) {
        if self.shared.counts_all {
            self.shared.last_stores.remove(slot);
        }
    }

    /// Records that a file has got an owner.
    pub(super) fn owned(&self, slot: &Arc<Slot>) {
        if self.shared.counts_all {
            self.shared.last_stores.add(slot);
        }
    }

    /// Returns the directories of open logs that do not exist. It takes a system call for each log. Only [`OpenFiles::within`] knows them.
    #[must_use]
    pub fn lost_directories(&self) -> Vec<PathBuf> {
        let mut directories = Vec::from_iter(lock(&self.shared.owned).iter().cloned());
        directories.retain(|dir| {
            dir.try_exists().is_ok_and(|exists| !exists) && lock(&self.shared.owned).contains(dir)
        });
        directories
    }

    /// Whether owners release their files after each change.
    pub(super) fn counts_all(&self) -> bool {
        self.shared.counts_all
    }

    /// Opens a file, and creates it if it is missing; or opens a directory.
    pub(super) fn open(&self, path: PathBuf, kind: Kind) -> io::Result<Arc<Slot>> {
        let file = self.with_room(|| kind.open(&path, true))?;
        let slot = Slot::new(path, kind, file, self.clone());
        self.opened(&slot);
        Ok(slot)
    }

    /// Opens an existing file that is about to be renamed to `path`. It stays open as long as the pin exists.
    pub(super) fn open_renamed(&self, from: &Path, path: PathBuf) -> io::Result<(Arc<Slot>, Pin)> {
        let file = self.with_room(|| Kind::File.open(from, false))?;
        let slot = Slot::new(path, Kind::File, file, self.clone());
        // Pinned before it is listed: from then on, other threads close what is idle.
        let pin = slot.pin()?;
        self.opened(&slot);
        Ok((slot, pin))
    }

    /// Records that a slot's file was opened, and closes other files if there are too many.
    pub(super) fn opened(&self, slot: &Arc<Slot>) {
        let shared = &self.shared;
        let open = shared.open.fetch_add(1, Ordering::Relaxed) + 1;
        let mut listed = lock(&shared.listed);
        if slot.list() {
            listed.push_back(Arc::downgrade(slot));
        }
        // The entry of a deleted file keeps the memory of its slot, and the limit may be a million.
        if listed.len() > 2 * open.max(OPEN_FILES_DEFAULT) {
            listed.retain(|slot| slot.upgrade().is_some_and(|slot| slot.stays_listed()));
        }
        if open <= shared.limit {
            return;
        }
        let unsynced = self.close_idle(&mut listed, slot);
        drop(listed);
        if let Some(unsynced) = unsynced.filter(|_| shared.counts_all)
            && unsynced.sync_for_closing()
        {
            unsynced.close();
        }
    }

    /// Records that a slot's file was closed.
    pub(super) fn closed(&self) {
        self.shared.open.fetch_sub(1, Ordering::Relaxed);
    }

    /// Closes files until their number is within the limit. If all remaining files are in use, returns one that has
    /// to be synced before it can be closed.
    fn close_idle(&self, listed: &mut VecDeque<Weak<Slot>>, new: &Arc<Slot>) -> Option<Arc<Slot>> {
        let mut unsynced = None;
        // One full round, and another one for files whose second chance was used.
        for _ in 0..(2 * listed.len()).min(FILES_SEARCHED_MAX) {
            if self.open_now() <= self.shared.limit {
                return None;
            }
            let oldest = listed.pop_front()?;
            let Some(slot) = oldest.upgrade() else {
                continue;
            };
            let is_new = Arc::ptr_eq(&slot, new);
            if !is_new && !slot.was_used() && slot.close() || !slot.is_open() {
                slot.unlist();
                continue;
            }
            listed.push_back(oldest);
            if !is_new && slot.is_only_unsynced() {
                unsynced.get_or_insert(slot);
            }
        }
        unsynced
    }

    /// Calls `open`; if the process or the system has run out of file descriptors, closes some files and retries.
    ///
    /// With [`OpenFiles::within`] it also waits for reads in progress, which soon release theirs.
    pub(super) fn with_room<T>(&self, mut open: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let mut waits = self.shared.waits_max;
        loop {
            match open() {
                Err(error) if is_out_of_descriptors(&error) => {
                    if self.shed() {
                        continue;
                    }
                    if waits == 0 {
                        return Err(error);
                    }
                    waits -= 1;
                    let waiting = lock(&self.shared.waiting);
                    let waited = self.shared.released.wait_timeout(waiting, DESCRIPTOR_WAIT);
                    drop(waited.expect("no code panics while it holds this lock"));
                }
                result => return result,
            }
        }
    }

    /// Keeps a file open for a planned read. Returns `None` if reads hold their part of the budget already: the file is then
    /// opened when it is read.
    pub(super) fn hold(&self, slot: &Arc<Slot>) -> io::Result<Option<Held>> {
        let shared = &self.shared;
        let most = if shared.counts_all {
            shared.limit / HELD_FILES_PART
        } else {
            usize::MAX
        };
        if shared.held.fetch_add(1, Ordering::Relaxed) >= most {
            shared.held.fetch_sub(1, Ordering::Relaxed);
            return Ok(None);
        }
        // From here on dropping it counts it as released.
        let mut held = Held {
            file: None,
            files: self.clone(),
        };
        held.file = Some(slot.get()?);
        Ok(Some(held))
    }

    /// Closes some idle files. Returns whether there was one.
    fn shed(&self) -> bool {
        let slots = self.slots();
        let closed = slots.iter().filter(|slot| slot.close()).take(FILES_SHED);
        if closed.count() > 0 {
            return true;
        }
        let mut unsynced = slots.iter().filter(|slot| slot.is_only_unsynced());
        self.shared.counts_all && unsynced.any(|slot| slot.sync_for_closing() && slot.close())
    }

    /// Records a failed sync.
    pub(super) fn failed(&self, path: &Path, error: &io::Error) {
        let failure = || {
            (
                error.kind(),
                format!("cannot sync {}: {error}", path.display()),
            )
        };
        lock(&self.shared.failure).get_or_insert_with(failure);
    }

    /// Reserves a directory for one owner within the process; returns `WouldBlock` if it is already reserved.
    pub(super) fn own(&self, dir: &Path) -> io::Result<Owned> {
        if !lock(&self.shared.owned).insert(dir.to_path_buf()) {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        Ok(Owned {
            dir: dir.to_path_buf(),
            files: self.clone(),
        })
    }
}

/// A file that stays open for a planned read.
#[derive(Debug)]
pub(super) struct Held {
    file: Option<Arc<File>>,
    files: OpenFiles,
}

impl Held {
    pub(super) fn file(&self) -> &File {
        self.file.as_deref().expect("set when it was created")
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.file = None;
        self.files.shared.held.fetch_sub(1, Ordering::Relaxed);
        self.files.shared.released.notify_all();
    }
}

/// A directory that is reserved by an owner in this process.
#[derive(Debug)]
pub(crate) struct Owned {
    dir: PathBuf,
    files: OpenFiles,
}

impl Drop for Owned {
    fn drop(&mut self) {
        lock(&self.files.shared.owned).remove(&self.dir);
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex
        .lock()
        .expect("no code panics while it holds this lock")
}

#[cfg(test)]
mod tests;
