//! The file operations of the file `raft-state`, as a trait that the simulator implements too.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use laminarmq::FailedSync;

/// Other users may search the data directory, so a file in it must give them no rights.
const FILE_MODE: u32 = 0o660;

/// Files in one directory, accessed by name.
///
/// A power loss can undo the effects of [`StateFs::write`], [`StateFs::append`] and
/// [`StateFs::rename`] wholly or partly until the file and (for names) the directory are synced.
pub trait StateFs {
    /// Reads the whole file; `None` if it does not exist.
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>>;
    /// Creates or truncates the file, and writes `bytes`.
    fn write(&mut self, name: &str, bytes: &[u8]) -> io::Result<()>;
    /// Appends `bytes` to an existing file.
    fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()>;
    /// Truncates an existing file to `length` bytes, which is at most its current length.
    fn truncate(&mut self, name: &str, length: u64) -> io::Result<()>;
    /// Syncs the contents of the file, so that they survive a power loss.
    fn sync(&mut self, name: &str) -> io::Result<()>;
    /// Renames a file, atomically replacing an existing one.
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;
    /// Syncs the directory, so that the file names survive a power loss.
    fn sync_names(&mut self) -> io::Result<()>;
}

/// A directory in the file system.
#[derive(Debug)]
pub struct StateDir {
    dir: PathBuf,
    /// The file of the last append, kept open since each append is followed by a sync.
    open: Option<(String, File)>,
}

impl StateDir {
    /// Uses the existing directory `dir`.
    #[must_use]
    pub fn new(dir: impl AsRef<Path>) -> Self {
        Self {
            dir: dir.as_ref().to_owned(),
            open: None,
        }
    }

    fn open(&mut self, name: &str) -> io::Result<&mut File> {
        if self.open.as_ref().is_none_or(|(open, _)| open != name) {
            let file = OpenOptions::new().append(true).open(self.dir.join(name))?;
            self.open = Some((name.to_owned(), file));
        }
        let (_, file) = self.open.as_mut().expect("set just above");
        Ok(file)
    }
}

impl StateFs for StateDir {
    fn read(&mut self, name: &str) -> io::Result<Option<Vec<u8>>> {
        match fs::read(self.dir.join(name)) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn write(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.open = None;
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(true);
        let mut file = options.mode(FILE_MODE).open(self.dir.join(name))?;
        file.write_all(bytes)
    }

    fn append(&mut self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.open(name)?.write_all(bytes)
    }

    fn truncate(&mut self, name: &str, length: u64) -> io::Result<()> {
        self.open(name)?.set_len(length)
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        self.open(name)?.sync_data().map_err(FailedSync::mark)
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.open = None;
        fs::rename(self.dir.join(from), self.dir.join(to))
    }

    fn sync_names(&mut self) -> io::Result<()> {
        laminarmq::sync_directory(&File::open(&self.dir)?)
    }
}
