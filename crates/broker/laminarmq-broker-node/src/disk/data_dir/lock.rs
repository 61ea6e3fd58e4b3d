//! Ensures that only one process uses the data directory, with a lock on the file `LOCK`. The directory itself is locked too, because
//! people remove lock files that they take for stale.
//!
//! The operating system releases the lock when the process ends, however it ends. The process id in the file
//! is only for error messages.

use super::error::DataDirError;
use laminarmq::is_out_of_room;
use laminarmq_security::permissions::FILE_MODE;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Read, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

#[derive(Debug)]
pub(super) struct DirLock {
    file: File,
    /// Some file systems cannot lock a directory.
    directory: Option<File>,
}

impl DirLock {
    pub(super) fn take(root: &Path) -> Result<Self, DataDirError> {
        let path = root.join("LOCK");
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(FILE_MODE)
            .open(&path)
            .map_err(|error| DataDirError::io("open", &path, error))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(error) => return Err(not_locked(root, &mut file, error)),
        }
        let directory = File::open(root).ok();
        if let Some(Err(error @ TryLockError::WouldBlock)) = directory.as_ref().map(File::try_lock)
        {
            return Err(not_locked(root, &mut file, error));
        }
        let mut write_pid = || {
            file.set_len(0)?;
            file.rewind()?;
            writeln!(file, "{}", std::process::id())
        };
        match write_pid() {
            // The lock is valid without the process id.
            Err(error) if is_out_of_room(&error) => {}
            written => written.map_err(|error| DataDirError::io("write", &path, error))?,
        }
        Ok(Self { file, directory })
    }

    /// Prevents that a broker uses the directory, without writing to it. `None`: there is no lock file, because this is a
    /// backup.
    pub(super) fn share(root: &Path) -> Result<Option<Self>, DataDirError> {
        let path = root.join("LOCK");
        let mut file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(DataDirError::io("open", &path, error)),
        };
        match file.try_lock_shared() {
            Ok(()) => Ok(Some(Self {
                file,
                directory: None,
            })),
            Err(error) => Err(not_locked(root, &mut file, error)),
        }
    }
}

impl Drop for DirLock {
    /// Closing the files is not enough: a child process shares their locks until it has started its program.
    fn drop(&mut self) {
        for file in self.directory.iter().chain([&self.file]) {
            let _ = file.unlock();
        }
    }
}

fn not_locked(root: &Path, file: &mut File, error: TryLockError) -> DataDirError {
    match error {
        TryLockError::WouldBlock => {
            let mut text = String::new();
            let read = file.read_to_string(&mut text).ok();
            DataDirError::InUse {
                path: root.to_owned(),
                pid: read.and_then(|_| text.trim().parse().ok()),
            }
        }
        TryLockError::Error(error) => DataDirError::io("lock", &root.join("LOCK"), error),
    }
}
