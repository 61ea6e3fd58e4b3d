//! Segments in memory, on a simulated disk that supports power losses and injected faults.
//!
//! Clones of a [`MemEnv`] use the same disk: after the log is dropped, it can be opened again through a
//! clone, with all its data. Written and synced data are stored separately, so [`MemEnv::crash`] can remove
//! unsynced writes, completely or in 512-byte sectors.

mod disk;
mod files;
mod new_file;

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use bytes::Bytes;

use super::{
    InstallError, LogEnv, NewFile, Part, Remover, SegmentEnv, SegmentFiles, SyncNow, file_name,
    poll_ready,
};
use disk::{Capacity, Disk, Node, lock};
use new_file::NewMemFile;

pub use disk::CrashPoint;
pub use files::{MemFile, MemReader, MemSync};

/// Name of the start file in a directory.
const START_FILE: &str = "log.start";

/// Segments in memory, on a simulated disk that supports power losses and injected faults. Clones use the
/// same disk.
///
/// ```
/// use laminarmq::{Append, Log, LogOptions, MemEnv, poll_ready};
///
/// let disk = MemEnv::new();
/// let mut log = poll_ready(Log::open_with(disk.clone(), LogOptions::default()))?;
/// poll_ready(log.append(Append { value: &[b"kept"], ..Append::default() }))?;
/// poll_ready(log.sync())?;
/// poll_ready(log.append(Append { value: &[b"lost"], ..Append::default() }))?;
/// disk.crash();
/// let log = poll_ready(Log::open_with(disk, LogOptions::default()))?;
/// assert_eq!(log.end_index(), 1);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Clone, Default)]
pub struct MemEnv {
    disk: Arc<Mutex<Disk>>,
}

impl MemEnv {
    /// Creates an empty disk whose clock is at 0.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the clock, in milliseconds since the Unix epoch.
    pub fn set_now_ms(&self, now_ms: i64) {
        lock(&self.disk).now_ms = now_ms;
    }

    /// Simulates a power loss: all unsynced writes are lost. Existing handles return errors from now on.
    pub fn crash(&self) {
        self.crash_with(|_| false);
    }

    /// Simulates SIGKILL: what has been written stays, and what [waits in memory](crate::Log::append_behind) is lost. Existing handles
    /// return errors from now on.
    pub fn kill(&self) {
        lock(&self.disk).kill();
    }

    /// Simulates a power loss. `keep` decides for each unsynced write whether it reached the disk.
    pub fn crash_with(&self, mut keep: impl FnMut(CrashPoint) -> bool) {
        let mut disk = lock(&self.disk);
        *disk = disk.crashed(&mut keep);
    }

    /// Returns the disk as a power loss would leave it now, as a separate copy; this one is unchanged. See
    /// [`MemEnv::crash_with`].
    #[must_use]
    pub fn crashed_copy(&self, mut keep: impl FnMut(CrashPoint) -> bool) -> Self {
        Self {
            disk: Arc::new(Mutex::new(lock(&self.disk).crashed(&mut keep))),
        }
    }

    /// Returns an independent copy of the whole disk, without the injected faults.
    #[must_use]
    pub fn copy(&self) -> Self {
        Self {
            disk: Arc::new(Mutex::new(lock(&self.disk).copied())),
        }
    }

    /// Number of syncs since the start or the last crash.
    #[must_use]
    pub fn syncs(&self) -> u64 {
        lock(&self.disk).syncs
    }

    /// Number of changes, without syncs, since the start or the last crash.
    #[must_use]
    pub fn calls(&self) -> u64 {
        lock(&self.disk).calls
    }

    /// Injects a fault: one change fails, after `after` successful ones. A failing append still writes half
    /// of its bytes. `None` cancels the fault.
    pub fn fail_call(&self, after: Option<u64>) {
        let mut disk = lock(&self.disk);
        disk.fail_call = after.map(|after| disk.calls + after);
    }

    /// Injects a fault: one sync fails, after `after` successful ones. `None` cancels the fault.
    pub fn fail_sync(&self, after: Option<u64>) {
        let mut disk = lock(&self.disk);
        disk.fail_sync = after.map(|after| disk.syncs + after);
    }

    /// Limits the total size of all files in bytes; `None` removes the limit. An append that exceeds it
    /// writes as much as fits, and fails with `StorageFull`. The limit is kept after a crash and in copies of
    /// the disk.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        lock(&self.disk).capacity = bytes.map(|bytes| Capacity(Arc::new(move || bytes)));
    }

    /// As [`Self::set_capacity`], with a limit that is computed at each write, so that several disks can share their space. `bytes`
    /// must not use this disk, and the others must not be written at the same time.
    pub fn set_capacity_with(&self, bytes: impl Fn() -> u64 + Send + Sync + 'static) {
        lock(&self.disk).capacity = Some(Capacity(Arc::new(bytes)));
    }

    /// The total size of all files in bytes.
    #[must_use]
    pub fn used_bytes(&self) -> u64 {
        lock(&self.disk).used()
    }

    /// Returns the bytes of a file, or `None` if it does not exist.
    #[must_use]
    pub fn file(&self, base_index: u64, part: Part) -> Option<Vec<u8>> {
        let disk = lock(&self.disk);
        disk.names
            .get(&(base_index, part))
            .map(|node| lock(node).live.clone())
    }

    /// Replaces the bytes of a file without notifying any log; `None` removes it. Durable immediately.
    pub fn set_file(&self, base_index: u64, part: Part, bytes: Option<Vec<u8>>) {
        lock(&self.disk).replace((base_index, part), bytes);
    }

    /// Flips these bits of one byte of a file, in the page cache and on disk. Unlike with [`Self::set_file`], an open log sees that.
    pub fn flip_bits(&self, base_index: u64, part: Part, byte: usize, bits: u8) {
        if let Some(node) = lock(&self.disk).names.get(&(base_index, part)) {
            lock(node).flip(byte, bits);
        }
    }

    /// Returns the bytes of the start file, or `None` if it does not exist.
    #[must_use]
    pub fn start_file(&self) -> Option<Vec<u8>> {
        lock(&self.disk).start.clone()
    }

    /// Replaces the start file without notifying any log; `None` removes it. Durable immediately.
    pub fn set_start_file(&self, bytes: Option<Vec<u8>>) {
        lock(&self.disk).replace_start(bytes);
    }

    /// Writes all files, synced or not, to an existing directory, with the names that
    /// [`FileEnv`](crate::FileEnv) uses. Other files in the directory are kept.
    ///
    /// # Errors
    ///
    /// Any error of the operating system.
    pub fn write_to_dir(&self, dir: impl AsRef<Path>) -> io::Result<()> {
        let disk = lock(&self.disk);
        let dir = dir.as_ref();
        for ((base_index, part), node) in &disk.names {
            std::fs::write(dir.join(file_name(*base_index, *part)), &lock(node).live)?;
        }
        match &disk.start {
            Some(start) => std::fs::write(dir.join(START_FILE), start),
            None => Ok(()),
        }
    }

    fn file_handle(&self, node: Node) -> MemFile {
        let generation = lock(&self.disk).generation;
        let length = lock(&node).live.len() as u64;
        MemFile {
            reader: MemReader {
                disk: Arc::clone(&self.disk),
                generation,
                node,
                buffer: Arc::default(),
            },
            length,
        }
    }
}

impl SegmentEnv for MemEnv {
    type File = MemFile;

    async fn list(&mut self) -> io::Result<Vec<u64>> {
        let disk = lock(&self.disk);
        Ok(disk
            .names
            .keys()
            .filter(|(_, part)| *part == Part::Store)
            .map(|(base, _)| *base)
            .collect())
    }

    async fn open(&mut self, base_index: u64) -> io::Result<SegmentFiles<MemFile>> {
        let open = |part| {
            let mut disk = lock(&self.disk);
            if !disk.names.contains_key(&(base_index, part)) {
                disk.call()?;
            }
            let node = disk.names.entry((base_index, part)).or_default().clone();
            drop(disk);
            Ok::<_, io::Error>(self.file_handle(node))
        };
        let index = open(Part::Index)?;
        Ok(SegmentFiles {
            store: open(Part::Store)?,
            index,
        })
    }

    async fn remove(&mut self, base_index: u64, files: SegmentFiles<MemFile>) -> io::Result<()> {
        let mut disk = lock(&self.disk);
        files.store.reader.check(&disk)?;
        disk.call()?;
        for part in [Part::Store, Part::Index] {
            disk.remove_name((base_index, part));
            disk.new.remove(&(base_index, part));
        }
        Ok(())
    }

    async fn remove_index(&mut self, base_index: u64) -> io::Result<()> {
        let mut disk = lock(&self.disk);
        disk.call()?;
        disk.remove_name((base_index, Part::Index));
        Ok(())
    }

    async fn prepare_replace(
        &mut self,
        _base_index: u64,
        _files: &mut SegmentFiles<MemFile>,
        length: u64,
    ) -> io::Result<()> {
        if lock(&self.disk).free() < length {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    async fn replace(
        &mut self,
        base_index: u64,
        files: &mut SegmentFiles<MemFile>,
        length: u64,
    ) -> io::Result<()> {
        let length = usize::try_from(length).map_err(io::Error::other)?;
        {
            let mut disk = lock(&self.disk);
            files.store.reader.check(&disk)?;
            let new = disk.copy_of(&files.store.reader.node, length)?;
            disk.call()?;
            disk.remove_name((base_index, Part::Index));
            disk.sync_names()?;
            disk.call()?;
            disk.names.insert((base_index, Part::Store), new);
        }
        *files = self.open(base_index).await?;
        lock(&self.disk).sync_names()
    }

    async fn sync(
        &mut self,
        _base_index: u64,
        files: &mut SegmentFiles<MemFile>,
        part: Part,
    ) -> io::Result<()> {
        self.sync_handle(files.part(part)).sync()
    }

    async fn sync_names(&mut self) -> io::Result<()> {
        lock(&self.disk).sync_names()
    }

    async fn read_start(&mut self) -> io::Result<Option<Bytes>> {
        Ok(self.start_file().map(Bytes::from))
    }

    async fn write_start(&mut self, bytes: &[u8]) -> io::Result<()> {
        lock(&self.disk).write_start(bytes)
    }

    async fn remove_start(&mut self) -> io::Result<()> {
        lock(&self.disk).remove_start()
    }

    fn now_ms(&self) -> i64 {
        lock(&self.disk).now_ms
    }
}

impl Remover for MemEnv {
    fn remove_segment(&mut self, base_index: u64) -> io::Result<()> {
        let files = poll_ready(self.open(base_index))?;
        poll_ready(self.remove(base_index, files))
    }

    fn store_start(&mut self, bytes: &[u8]) -> io::Result<()> {
        poll_ready(self.write_start(bytes))
    }

    fn sync_directory(&mut self) -> io::Result<()> {
        poll_ready(self.sync_names())
    }
}

impl LogEnv for MemEnv {
    type Sync = MemSync;

    fn sync_handle(&self, file: &MemFile) -> MemSync {
        MemSync {
            disk: Arc::clone(&self.disk),
            generation: file.reader.generation,
            file: Some((file.reader.clone(), file.length)),
        }
    }

    fn remover(&self) -> Option<Box<dyn Remover>> {
        Some(Box::new(self.clone()))
    }

    fn names_sync_handle(&self) -> MemSync {
        MemSync {
            disk: Arc::clone(&self.disk),
            generation: lock(&self.disk).generation,
            file: None,
        }
    }

    fn new_file(&self, base_index: u64, part: Part) -> Option<Box<dyn NewFile>> {
        Some(Box::new(NewMemFile::new(&self.disk, (base_index, part))))
    }

    fn install(&mut self, base_index: u64) -> Result<SegmentFiles<MemFile>, InstallError> {
        let unchanged = |source| InstallError {
            source,
            is_unchanged: true,
        };
        let mut disk = lock(&self.disk);
        disk.call().map_err(unchanged)?;
        let names = [Part::Store, Part::Index].map(|part| (base_index, part));
        if names.iter().any(|name| !disk.new.contains_key(name)) {
            return Err(unchanged(io::ErrorKind::NotFound.into()));
        }
        let [store, index] = names.map(|name| {
            let node = disk.new.remove(&name).expect("checked above");
            disk.names.insert(name, Arc::clone(&node));
            node
        });
        drop(disk);
        Ok(SegmentFiles {
            store: self.file_handle(store),
            index: self.file_handle(index),
        })
    }
}

#[cfg(test)]
mod tests;
