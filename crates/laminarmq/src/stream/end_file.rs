//! The end file of a stream, as a follower reads it.

use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::Error;
use super::files::decode_bounds;
use super::limits::POLL_INTERVAL_MAX;
use super::state_file::{self, END_FILE};
use crate::env::LostFile;
use crate::format::stream_state::Bounds;
use crate::limits::READ_RETRIES_MAX;

pub(super) struct EndFile {
    path: PathBuf,
    /// It stays open, so that a restored copy cannot get its inode.
    file: Arc<File>,
}

impl EndFile {
    pub(super) fn open(dir: &Path) -> Result<(Self, Bounds), Error> {
        let path = dir.join(END_FILE);
        let bounds = read_bounds(&path)?;
        let file = Arc::new(File::open(&path)?);
        Ok((Self { path, file }, bounds))
    }

    /// Fails with [`Error::Replaced`] unless the stream continues the one that had the `known` bounds.
    pub(super) fn read_after(&self, known: Bounds) -> Result<Bounds, Error> {
        let read = read_bounds(&self.path);
        let is_other = |bounds: &Bounds| bounds.id != known.id || bounds.end < known.end;
        if read.as_ref().is_ok_and(is_other) || LostFile::check(&self.path, &self.file).is_some() {
            return Err(Error::Replaced);
        }
        read
    }
}

/// Reads the end file of a stream. A read that overlaps with a write can see a part of it, and is repeated.
#[expect(clippy::disallowed_methods, reason = "the writer is another process")]
fn read_bounds(path: &Path) -> Result<Bounds, Error> {
    let advice = "opening the directory as a `Stream` writes it";
    for _ in 0..READ_RETRIES_MAX {
        let block = state_file::read(path).map_err(Error::cannot(format_args!(
            "read {} ({advice})",
            path.display()
        )))?;
        if let Some(bounds) = decode_bounds(&block)? {
            return Ok(bounds);
        }
        std::thread::sleep(POLL_INTERVAL_MAX / 2);
    }
    Err(Error::of_kind(
        ErrorKind::InvalidData,
        format!("{} is empty or corrupt; {advice}", path.display()),
    ))
}
