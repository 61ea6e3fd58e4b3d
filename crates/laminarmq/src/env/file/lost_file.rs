//! Files that were removed, moved or replaced while they were written. The system lets writes and syncs succeed, and nothing finds them later.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::directory::sync_directory;
use super::names;

/// The size of one read of [`LostFile::put_back`], in bytes.
const COPY_BYTES: usize = 1 << 20;

/// An open file that is no longer found under its path.
#[derive(Debug, Clone)]
pub struct LostFile {
    path: PathBuf,
    file: Arc<File>,
}

impl LostFile {
    /// Returns the file unless `path` leads to it. Other errors than a missing name prove nothing.
    #[must_use]
    pub fn check(path: &Path, file: &Arc<File>) -> Option<Self> {
        let identity = |metadata: fs::Metadata| (metadata.dev(), metadata.ino());
        let is_lost = match fs::metadata(path) {
            Ok(named) => identity(named) != identity(file.metadata().ok()?),
            Err(error) => matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory),
        };
        is_lost.then(|| Self::new(path, file))
    }

    pub(super) fn new(path: &Path, file: &Arc<File>) -> Self {
        Self {
            path: path.to_owned(),
            file: Arc::clone(file),
        }
    }

    /// Where the file should be.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the content to its path again, durably, and creates its directory if that is missing. Nothing may write the file any more.
    ///
    /// Returns false, without a change, if the file still has a name: it was moved, and can be moved back. A file that
    /// has taken its place is kept with the further extension `replaced`.
    ///
    /// # Errors
    ///
    /// If the copy cannot be written. It is removed then.
    pub fn put_back(&self) -> io::Result<bool> {
        let (Some(dir), 0) = (self.path.parent(), self.file.metadata()?.nlink()) else {
            return Ok(false);
        };
        names::create_dir_durably(dir)?;
        let new = names::new_name(&self.path);
        self.copy_to(&new)
            .inspect_err(|_| drop(fs::remove_file(&new)))?;
        match fs::rename(&self.path, self.path.with_added_extension("replaced")) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => fs::rename(&new, &self.path)?,
        }
        sync_directory(&File::open(dir)?)?;
        Ok(true)
    }

    fn copy_to(&self, path: &Path) -> io::Result<()> {
        let copy = File::create(path)?;
        let mut buffer = vec![0; COPY_BYTES];
        let mut position = 0;
        while let length @ 1.. = self.file.read_at(&mut buffer, position)? {
            copy.write_all_at(&buffer[..length], position)?;
            position += length as u64;
        }
        copy.sync_all()
    }
}
