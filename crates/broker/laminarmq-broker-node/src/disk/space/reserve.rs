//! The file `reserve`: preallocated blocks that are released when the disk is full.
//!
//! The file may have an *extension* for the checkpoints of many producers. That is sized and released separately, and does not count
//! as a part of the reserve's own size.

use laminarmq::is_out_of_room;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

pub(super) const FILE: &str = "reserve";
/// Unit of `st_blocks`, regardless of the block size of the file system.
const BLOCK_BYTES: u64 = 512;
/// The smallest allocation that is worth trying.
const PIECE_BYTES_MIN: u64 = 4096;

/// See the module documentation.
#[derive(Debug)]
pub(super) struct Reserve {
    path: PathBuf,
    /// `None` while the disk is too full to create the file.
    file: Option<File>,
    file_bytes: u64,
    /// At most `file_bytes`.
    extension_bytes: u64,
    /// The file system does not support preallocation.
    is_impossible: bool,
}

impl Reserve {
    /// Opens the reserve file of a data directory. Creates an empty one if it is missing.
    pub(super) fn open(root: &Path) -> io::Result<Self> {
        let mut reserve = Self {
            path: root.join(FILE),
            ..Self::none()
        };
        match reserve.open_file() {
            Err(error) if !is_out_of_room(&error) => Err(error),
            _ => {
                reserve.verify();
                Ok(reserve)
            }
        }
    }

    /// Allocates the file again if it lacks blocks, as a copy of it does: copies have holes in place of unwritten blocks.
    pub(super) fn verify(&mut self) {
        let own_bytes = self.bytes();
        self.fill_holes();
        self.extend_beyond(own_bytes);
    }

    /// Counts all of the file after its first `own_bytes` as the extension.
    pub(super) fn extend_beyond(&mut self, own_bytes: u64) {
        self.extension_bytes = self.file_bytes.saturating_sub(own_bytes);
    }

    fn fill_holes(&mut self) {
        let Some(file) = &self.file else {
            return;
        };
        let Ok(metadata) = file.metadata() else {
            return;
        };
        let wanted = self.file_bytes;
        let allocated = metadata.blocks() * BLOCK_BYTES;
        if metadata.len() == wanted && allocated >= wanted {
            return;
        }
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
        let file = options.open(&self.path)?;
        self.file_bytes = file.metadata()?.len();
        self.file = Some(file);
        Ok(())
    }

    pub(super) fn none() -> Self {
        Self {
            path: PathBuf::new(),
            file: None,
            file_bytes: 0,
            extension_bytes: 0,
            is_impossible: false,
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.file_bytes - self.extension_bytes
    }

    pub(super) fn extension_bytes(&self) -> u64 {
        self.extension_bytes
    }

    /// Allocates this number of additional bytes for the extension, or none.
    pub(super) fn extend(&mut self, bytes: u64) {
        let own_bytes = self.bytes();
        self.grow(bytes);
        self.extend_beyond(own_bytes);
    }

    /// Releases up to this number of bytes of the extension. Returns how many that were.
    pub(super) fn release_extension(&mut self, bytes: u64) -> u64 {
        let own_bytes = self.bytes();
        let before = self.extension_bytes;
        self.truncate(self.file_bytes - bytes.min(before));
        self.extend_beyond(own_bytes);
        before - self.extension_bytes
    }

    /// Whether the reserve has at least this size. Always true if the file system does not support
    /// preallocation.
    pub(super) fn is_full(&self, bytes: u64) -> bool {
        self.is_impossible || self.bytes() >= bytes
    }

    /// Releases all blocks except `bytes` bytes and the extension.
    pub(super) fn shrink_to(&mut self, bytes: u64) {
        self.truncate(bytes + self.extension_bytes);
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
    pub(super) fn grow(&mut self, bytes: u64) {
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
                if is_out_of_room(&error) {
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

    /// Whether this number of additional bytes could be allocated.
    pub(super) fn can_grow(&mut self, bytes: u64) -> bool {
        let before = self.bytes();
        self.grow(bytes);
        let grew = self.is_impossible || self.bytes() > before;
        self.shrink_to(before);
        grew
    }
}

/// Extends the file to `end` bytes and allocates blocks from `start` on.
fn allocate(file: &File, start: u64, end: u64) -> io::Result<()> {
    let flags = rustix::fs::FallocateFlags::empty();
    let allocated = rustix::fs::fallocate(file, flags, start, end - start);
    match allocated {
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
