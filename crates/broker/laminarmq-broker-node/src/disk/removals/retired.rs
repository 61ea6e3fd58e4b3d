//! Frees the blocks of a deleted file in steps. Freeing a large file at once holds all syncs on ext4 with `discard`.
//!
//! A file is shortened only if nobody can notice it:
//!
//! - It has no name, which a hard link of a backup or of `cluster recover` would be.
//! - No other descriptor or mapping refers to it, in any process.
//! - The new end is between two folios of the page cache. After another program's `sendfile`, a socket may still refer to them, and the
//!   kernel would overwrite the rest of a divided folio with zeros.

use super::system;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// A file that is open from before its deletion, so that the deletion frees nothing. Dropping it frees the rest.
#[derive(Debug)]
pub struct RetiredFile {
    file: File,
    step_bytes: u64,
}

/// The result of [`RetiredFile::shorten`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shortened {
    Partly,
    /// Another descriptor refers to the file.
    InUse,
    /// Drop the file: the rest is short, or must not be changed.
    Done,
}

impl RetiredFile {
    /// `None`: the file is to be deleted as usual, which also reports any error.
    pub(super) fn open(path: &Path, suits: impl FnOnce(u64) -> bool) -> Option<Self> {
        let found = fs::symlink_metadata(path).ok()?;
        if !found.is_file() || !suits(found.len()) {
            return None;
        }
        let file = File::options().write(true).open(path).ok()?;
        let step_bytes = system::step_bytes(&file)?;
        Some(Self { file, step_bytes })
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.file.metadata().is_ok_and(|it| it.nlink() == 0)
    }

    /// The deletion must be durable, or a crash could bring back a shorter file.
    pub(super) fn shorten(&self) -> io::Result<Shortened> {
        let steps = self.file.metadata()?.len().div_ceil(self.step_bytes);
        if steps <= 1 || !self.is_deleted() {
            return Ok(Shortened::Done);
        }
        if !system::is_only_descriptor(&self.file)? {
            return Ok(Shortened::InUse);
        }
        self.file.set_len((steps - 1) * self.step_bytes)?;
        Ok(Shortened::Partly)
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;
