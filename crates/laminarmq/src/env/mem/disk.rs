//! The simulated disk of [`MemEnv`](super::MemEnv).
//!
//! Invariants:
//!
//! ```text
//! a file's first `same` bytes are equal in the page cache (`live`) and on disk (`media`)
//! same <= live.len() and same <= media.len()
//! `names` is the directory that a process sees, `names_media` the one that a power loss leaves
//! ```

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, IoSlice};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::env::Part;

/// Size of a disk sector in bytes. A sector is written completely or not at all.
pub(super) const SECTOR: usize = 512;

/// Base index and part: the name of a file.
pub(super) type Name = (u64, Part);
pub(super) type Node = Arc<Mutex<Content>>;

/// An unsynced write that may or may not have reached the disk at a power loss.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CrashPoint {
    /// A file's name that was added (`true`), perhaps removed again since, or removed (`false`).
    Name {
        /// The segment.
        base_index: u64,
        /// Which of its files.
        part: Part,
        /// Whether it was added.
        added: bool,
    },
    /// Replacement of the start file by a new one.
    Start,
    /// A file's new length.
    Length {
        /// The segment.
        base_index: u64,
        /// Which of its files.
        part: Part,
    },
    /// One 512-byte sector of a file.
    Sector {
        /// The segment.
        base_index: u64,
        /// Which of its files.
        part: Part,
        /// Number of the sector, counted from the start of the file.
        sector: u64,
    },
}

/// The content of a file in the page cache and on disk.
#[derive(Debug, Default, Clone)]
pub(super) struct Content {
    pub(super) live: Vec<u8>,
    media: Vec<u8>,
    same: usize,
    /// From here on `live` equals `media`, or has preallocated zeros after its end. A sync need not copy that part.
    changed_end: usize,
    /// The file has blocks up to here, also if it is shorter.
    allocated: usize,
}

impl Content {
    /// A file whose bytes are all on disk.
    fn synced(bytes: Vec<u8>) -> Self {
        Self {
            same: bytes.len(),
            media: bytes.clone(),
            live: bytes,
            ..Self::default()
        }
    }

    /// The space that the file takes, in bytes.
    fn size(&self) -> usize {
        self.live.len().max(self.allocated)
    }

    pub(super) fn truncate(&mut self, length: usize) {
        self.live.truncate(length);
        self.allocated = 0;
        self.same = self.same.min(length);
        self.changed_end = usize::MAX;
    }

    pub(super) fn flip(&mut self, byte: usize, bits: u8) {
        let copies = [self.live.get_mut(byte), self.media.get_mut(byte)];
        copies.into_iter().flatten().for_each(|it| *it ^= bits);
    }

    fn sync(&mut self) {
        let changed = self.same..self.changed_end.clamp(self.same, self.live.len());
        self.media.resize(self.live.len(), 0);
        self.media[changed.clone()].copy_from_slice(&self.live[changed]);
        (self.same, self.changed_end) = (self.live.len(), 0);
    }

    /// Content after a power loss. `keep` decides for each unsynced write whether it reached the disk.
    fn crashed(
        &self,
        (base_index, part): Name,
        keep: &mut dyn FnMut(CrashPoint) -> bool,
    ) -> Vec<u8> {
        let mut left = self.media.clone();
        let changed = self.same < self.live.len() || self.same < self.media.len();
        if !changed {
            return left;
        }
        if self.live.len() != self.media.len() && keep(CrashPoint::Length { base_index, part }) {
            left.resize(self.live.len(), 0);
        }
        for sector in self.same / SECTOR..left.len().div_ceil(SECTOR) {
            let start = sector * SECTOR;
            let end = left.len().min(start + SECTOR).min(self.live.len());
            let point = CrashPoint::Sector {
                base_index,
                part,
                sector: sector as u64,
            };
            if start < end && keep(point) {
                left[start..end].copy_from_slice(&self.live[start..end]);
            }
        }
        left
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex
        .lock()
        .expect("no code panics while it holds this lock")
}

/// Returns the capacity in bytes for all files together.
#[derive(Clone)]
pub(super) struct Capacity(pub(super) Arc<dyn Fn() -> u64 + Send + Sync>);

impl fmt::Debug for Capacity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Capacity").finish_non_exhaustive()
    }
}

/// All files, and the injected faults.
#[derive(Debug, Default)]
pub(super) struct Disk {
    pub(super) names: BTreeMap<Name, Node>,
    names_media: BTreeMap<Name, Node>,
    /// Names that were added and removed since the last sync of the directory.
    gone: Vec<(Name, Node)>,
    /// New files for sealed segments, which are not installed yet. A power loss removes them.
    pub(super) new: BTreeMap<Name, Node>,
    pub(super) start: Option<Vec<u8>>,
    start_media: Option<Vec<u8>>,
    pub(super) now_ms: i64,
    pub(super) syncs: u64,
    pub(super) calls: u64,
    pub(super) fail_call: Option<u64>,
    pub(super) fail_sync: Option<u64>,
    pub(super) capacity: Option<Capacity>,
    /// Incremented by every crash; older handles then fail.
    pub(super) generation: u64,
}

impl Disk {
    /// Counts a call that changes the disk, and fails it if a fault was injected.
    pub(super) fn call(&mut self) -> io::Result<()> {
        let number = self.calls;
        self.calls += 1;
        if self.fail_call == Some(number) {
            Err(injected())
        } else {
            Ok(())
        }
    }

    /// Free space in bytes.
    pub(super) fn free(&self) -> u64 {
        (self.capacity.as_ref()).map_or(u64::MAX, |capacity| {
            capacity.0().saturating_sub(self.used())
        })
    }

    /// The space that all files take, in bytes.
    pub(super) fn used(&self) -> u64 {
        let nodes = self.names.values().chain(self.new.values());
        let files = nodes.map(|node| lock(node).size() as u64);
        let start = self.start.as_ref().map_or(0, |start| start.len() as u64);
        files.sum::<u64>() + start
    }

    /// Writes at the end of a file, unless a fault was injected. Returns the number of written bytes, and the result.
    pub(super) fn append(
        &mut self,
        node: &Node,
        position: u64,
        pieces: &[IoSlice<'_>],
    ) -> (usize, io::Result<()>) {
        let failed = self.call();
        let bytes: usize = pieces.iter().map(|piece| piece.len()).sum();
        let most = if failed.is_err() { bytes / 2 } else { bytes };
        match self.write(node, position, pieces, most) {
            written if written < most => {
                (written, failed.and(Err(io::ErrorKind::StorageFull.into())))
            }
            written => (written, failed),
        }
    }

    /// Writes at `position` of a file, which is at most its length. Writes at most `most` bytes, and no more
    /// than there is space for; returns the number of written bytes.
    pub(super) fn write(
        &self,
        node: &Node,
        position: u64,
        pieces: &[IoSlice<'_>],
        most: usize,
    ) -> usize {
        let free = usize::try_from(self.free()).unwrap_or(usize::MAX);
        let mut content = lock(node);
        let start = usize::try_from(position).expect("a position in memory fits into usize");
        let room = (content.size() - start).saturating_add(free).min(most);
        content.same = content.same.min(start);
        let mut at = start;
        for piece in pieces {
            let bytes = &piece[..piece.len().min(start + room - at)];
            let over = bytes.len().min(content.live.len() - at);
            content.live[at..at + over].copy_from_slice(&bytes[..over]);
            content.live.extend_from_slice(&bytes[over..]);
            at += bytes.len();
        }
        content.changed_end = content.changed_end.max(at);
        at - start
    }

    /// Returns whether the file has blocks up to `end` afterwards.
    pub(super) fn allocate(&self, node: &Node, end: u64) -> bool {
        let missing = end.saturating_sub(lock(node).size() as u64);
        let fits = missing <= self.free();
        if fits {
            lock(node).allocated =
                usize::try_from(end).expect("a position in memory fits into usize");
        }
        fits
    }

    /// Ends the process: its handles fail from now on.
    pub(super) fn kill(&mut self) {
        self.generation += 1;
        for node in self.names.values() {
            lock(node).allocated = 0;
        }
    }

    /// Creates a file without a name that has the first `length` bytes of another one, synced.
    pub(super) fn copy_of(&mut self, node: &Node, length: usize) -> io::Result<Node> {
        self.call()?;
        if self.free() < length as u64 {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.count_sync()?;
        let content = lock(node);
        let bytes = content.live.get(..length);
        let bytes = bytes.ok_or(io::ErrorKind::UnexpectedEof)?.to_vec();
        Ok(Arc::new(Mutex::new(Content::synced(bytes))))
    }

    fn count_sync(&mut self) -> io::Result<()> {
        let number = self.syncs;
        self.syncs += 1;
        if self.fail_sync == Some(number) {
            Err(injected())
        } else {
            Ok(())
        }
    }

    pub(super) fn sync_file(&mut self, node: &Node) -> io::Result<()> {
        self.count_sync()?;
        lock(node).sync();
        Ok(())
    }

    /// Removes a name. It may or may not be on disk until the next sync of the directory.
    pub(super) fn remove_name(&mut self, name: Name) {
        let Some(node) = self.names.remove(&name) else {
            return;
        };
        if !self.names_media.contains_key(&name) {
            self.gone.push((name, node));
        }
    }

    pub(super) fn sync_names(&mut self) -> io::Result<()> {
        self.count_sync()?;
        self.gone.clear();
        self.names_media = self.names.clone();
        self.start_media.clone_from(&self.start);
        Ok(())
    }

    /// Writes and syncs a new file, then renames it over the old one.
    pub(super) fn write_start(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.call()?;
        // Until the rename, both files take space.
        if self.free() < bytes.len() as u64 {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.count_sync()?;
        self.call()?;
        self.start = Some(bytes.to_vec());
        Ok(())
    }

    /// Removes the start file. It may remain on disk until the next sync of the directory.
    pub(super) fn remove_start(&mut self) -> io::Result<()> {
        self.call()?;
        self.start = None;
        Ok(())
    }

    /// Sets or removes the start file, synced.
    pub(super) fn replace_start(&mut self, bytes: Option<Vec<u8>>) {
        self.start.clone_from(&bytes);
        self.start_media = bytes;
    }

    /// State of the disk after a power loss at this moment.
    pub(super) fn crashed(&self, keep: &mut dyn FnMut(CrashPoint) -> bool) -> Self {
        let mut left = self.names_media.clone();
        let all = self.names.keys().chain(self.names_media.keys());
        for name in all.copied().collect::<std::collections::BTreeSet<_>>() {
            let live = self.names.get(&name);
            let media = self.names_media.get(&name);
            let same = match (live, media) {
                (Some(live), Some(media)) => Arc::ptr_eq(live, media),
                _ => false,
            };
            let (base_index, part) = name;
            let point = CrashPoint::Name {
                base_index,
                part,
                added: live.is_some(),
            };
            if same || !keep(point) {
                continue;
            }
            match live {
                Some(node) => left.insert(name, Arc::clone(node)),
                None => left.remove(&name),
            };
        }
        for (name, node) in &self.gone {
            let (base_index, part) = *name;
            let added = true;
            let point = CrashPoint::Name {
                base_index,
                part,
                added,
            };
            if !self.names.contains_key(name) && !left.contains_key(name) && keep(point) {
                left.insert(*name, Arc::clone(node));
            }
        }
        let names: BTreeMap<Name, Node> = left
            .into_iter()
            .map(|(name, node)| {
                let bytes = lock(&node).crashed(name, keep);
                let content = Content::synced(bytes);
                (name, Arc::new(Mutex::new(content)))
            })
            .collect();
        let start = if self.start != self.start_media && keep(CrashPoint::Start) {
            self.start.clone()
        } else {
            self.start_media.clone()
        };
        Self {
            names_media: names.clone(),
            names,
            start_media: start.clone(),
            start,
            now_ms: self.now_ms,
            capacity: self.capacity.clone(),
            generation: self.generation + 1,
            ..Self::default()
        }
    }

    /// Sets or removes a file, synced.
    pub(super) fn replace(&mut self, name: Name, bytes: Option<Vec<u8>>) {
        match bytes {
            Some(bytes) => {
                let content = Content::synced(bytes);
                let node = Arc::new(Mutex::new(content));
                self.names.insert(name, Arc::clone(&node));
                self.names_media.insert(name, node);
            }
            None => {
                self.names.remove(&name);
                self.names_media.remove(&name);
            }
        }
    }

    /// Copies the whole state, synced or not; the copy shares nothing with this disk.
    pub(super) fn copied(&self) -> Self {
        let mut copies: Vec<(Node, Node)> = Vec::new();
        let mut copy = |node: &Node| {
            if let Some((_, copy)) = copies.iter().find(|(old, _)| Arc::ptr_eq(old, node)) {
                return Arc::clone(copy);
            }
            let fresh = Arc::new(Mutex::new(lock(node).clone()));
            copies.push((Arc::clone(node), Arc::clone(&fresh)));
            fresh
        };
        Self {
            names: self
                .names
                .iter()
                .map(|(name, node)| (*name, copy(node)))
                .collect(),
            names_media: self
                .names_media
                .iter()
                .map(|(name, node)| (*name, copy(node)))
                .collect(),
            gone: self
                .gone
                .iter()
                .map(|(name, node)| (*name, copy(node)))
                .collect(),
            start: self.start.clone(),
            start_media: self.start_media.clone(),
            now_ms: self.now_ms,
            capacity: self.capacity.clone(),
            generation: self.generation,
            ..Self::default()
        }
    }
}

pub(super) fn injected() -> io::Error {
    io::Error::other("injected fault")
}
