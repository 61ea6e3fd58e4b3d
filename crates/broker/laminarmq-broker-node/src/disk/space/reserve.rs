//! The file `reserve`: preallocated blocks that are released when the disk is full.

use laminarmq::is_out_of_room;
use laminarmq_security::permissions::FILE_MODE;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

pub(super) const FILE: &str = "reserve";
/// Unit of `st_blocks`, regardless of the block size of the file system.
const BLOCK_BYTES: u64 = 512;
/// The smallest allocation that is worth trying.
const PIECE_BYTES_MIN: u64 = 4096;
/// The size of one allocation where [`frees_whole_extents`]. Shortening the file releases at most this much less than it cuts off.
const EXTENT_BYTES: u64 = 64 << 10;

/// See the module documentation.
#[derive(Debug)]
pub(super) struct Reserve {
    path: PathBuf,
    /// `None` while the disk is too full to create the file.
    file: Option<File>,
    file_bytes: u64,
    /// The file system does not support preallocation.
    is_impossible: bool,
}

impl Reserve {
    /// Opens the reserve file of a data directory. Creates an empty one if it is missing.
    pub(super) fn open(root: &Path) -> io::Result<Self> {
        let mut reserve = Self {
            path: root.join(FILE),
            file: None,
            file_bytes: 0,
            is_impossible: false,
        };
        match reserve.open_file() {
            Err(error) if !is_out_of_room(&error) => Err(error),
            // The file may be one extent, if it is a copy or from an earlier version.
            _ if reserve.file.as_ref().is_some_and(frees_whole_extents) => {
                reserve.allocate_again(reserve.file_bytes);
                Ok(reserve)
            }
            _ => {
                reserve.fill_holes();
                Ok(reserve)
            }
        }
    }

    /// Allocates the file again if it lacks blocks, as a copy of it does: copies have holes in place of unwritten blocks.
    pub(super) fn fill_holes(&mut self) {
        let Some(file) = &self.file else {
            return;
        };
        let Ok(metadata) = file.metadata() else {
            return;
        };
        let allocated = metadata.blocks() * BLOCK_BYTES;
        if metadata.len() != self.file_bytes || allocated < self.file_bytes {
            self.allocate_again(allocated);
        }
    }

    /// Releases the `allocated` bytes that the file has, and allocates all of its length again.
    fn allocate_again(&mut self, allocated: u64) {
        let Some(file) = &self.file else {
            return;
        };
        let wanted = self.file_bytes;
        // Holes can be anywhere, and shortening the file must release what it cuts off.
        if let Err(error) = file.set_len(0) {
            tracing::debug!(%error, "cannot allocate the reserve again yet");
            self.file_bytes = wanted.min(allocated);
            return;
        }
        self.file_bytes = 0;
        // On a nearly full disk, only the free blocks are allocated, at least those that were just released.
        let mut piece = wanted;
        while piece >= PIECE_BYTES_MIN && self.file_bytes < wanted {
            self.grow(piece.min(wanted - self.file_bytes));
            piece /= 2;
        }
    }

    fn open_file(&mut self) -> io::Result<()> {
        let mut options = OpenOptions::new();
        let options = options.read(true).append(true).create(true);
        let file = options.mode(FILE_MODE).open(&self.path)?;
        self.file_bytes = file.metadata()?.len();
        self.file = Some(file);
        Ok(())
    }

    /// `None`: the file system does not support preallocation.
    pub(super) fn bytes(&self) -> Option<u64> {
        (!self.is_impossible).then_some(self.file_bytes)
    }

    pub(super) fn resize(&mut self, bytes: u64) {
        self.truncate(bytes);
        self.grow(bytes.saturating_sub(self.file_bytes));
    }

    fn truncate(&mut self, bytes: u64) {
        let Some(file) = self.file.as_ref().filter(|_| bytes < self.file_bytes) else {
            return;
        };
        match file.set_len(bytes) {
            Ok(()) => self.file_bytes = bytes,
            Err(error) => tracing::warn!(%error, "cannot release reserved disk space"),
        }
    }

    /// Allocates this number of additional bytes, or none.
    fn grow(&mut self, bytes: u64) {
        if self.is_impossible || bytes == 0 {
            return;
        }
        if self.file.is_none() {
            let _ = self.open_file();
        }
        let Some(file) = &self.file else {
            return;
        };
        let end = self.file_bytes + bytes;
        match allocate(file, self.file_bytes, end) {
            Ok(()) => self.file_bytes = end,
            Err(error) => {
                // A file that has blocks shows that the file system supports preallocation.
                if is_out_of_room(&error) || self.file_bytes > 0 {
                    tracing::debug!(%error, bytes, "cannot reserve disk space yet");
                } else {
                    tracing::warn!(%error, "cannot reserve disk space for deletions; keep some space free for them");
                    self.is_impossible = true;
                }
                // Releases the blocks of a partial allocation.
                if let Err(error) = file.set_len(self.file_bytes) {
                    tracing::warn!(%error, "cannot release reserved disk space");
                }
            }
        }
    }
}

/// Extends the file to `end` bytes and allocates blocks from `start` on.
fn allocate(file: &File, start: u64, end: u64) -> io::Result<()> {
    match allocate_extents(file, start, end) {
        Ok(()) if has_blocks(file, end)? => return Ok(()),
        // Some file systems report success without allocating blocks.
        Ok(()) => file.set_len(start)?,
        Err(rustix::io::Errno::OPNOTSUPP | rustix::io::Errno::NOSYS) => {}
        Err(error) => return Err(error.into()),
    }
    write_noise(file, end - start)?;
    // File systems with delayed allocation allocate the blocks here.
    file.sync_all()?;
    if has_blocks(file, end)? {
        Ok(())
    } else {
        Err(io::Error::other(
            "the file system does not support preallocation",
        ))
    }
}

fn allocate_extents(file: &File, mut start: u64, end: u64) -> rustix::io::Result<()> {
    let flags = rustix::fs::FallocateFlags::empty();
    let step = if frees_whole_extents(file) {
        EXTENT_BYTES
    } else {
        end
    };
    while start < end {
        let next = (start + 1).next_multiple_of(step).min(end);
        rustix::io::retry_on_intr(|| rustix::fs::fallocate(file, flags, start, next - start))?;
        start = next;
    }
    Ok(())
}

/// btrfs keeps all blocks of one allocation as long as the file has any of them.
#[cfg(target_os = "linux")]
fn frees_whole_extents(file: &File) -> bool {
    crate::disk::btrfs::is_on_btrfs(file)
}

#[cfg(not(target_os = "linux"))]
fn frees_whole_extents(_file: &File) -> bool {
    false
}

fn has_blocks(file: &File, bytes: u64) -> io::Result<bool> {
    let metadata = file.metadata()?;
    Ok(metadata.len() >= bytes && metadata.blocks() * BLOCK_BYTES >= bytes)
}

/// Appends incompressible bytes.
fn write_noise(mut file: &File, bytes: u64) -> io::Result<()> {
    let mut state = bytes | 1;
    let mut noise = vec![0; 64 << 10];
    let mut left = bytes;
    while left > 0 {
        for word in noise.as_chunks_mut::<8>().0 {
            // Xorshift.
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            *word = state.to_le_bytes();
        }
        let piece = usize::try_from(left).map_or(noise.len(), |left| left.min(noise.len()));
        file.write_all(&noise[..piece])?;
        left -= piece as u64;
    }
    Ok(())
}
