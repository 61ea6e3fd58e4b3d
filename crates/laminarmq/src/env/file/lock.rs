//! Ensures that the directory of a log has one owner.
//!
//! A broker has no descriptor for each of its partitions, and locks only its data directory. So any other owner of a partition also
//! takes a shared lock on that data directory.

use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::lost_file::LostFile;
use super::open_files::{OpenFiles, Owned};
use crate::limits::{LOCK_ATTEMPTS_MAX, LOCK_RETRY_WAIT};

#[derive(Debug)]
pub(crate) enum Lock {
    /// These handles are used for nothing else, so that a sync in progress does not extend the lock.
    Directory {
        _own: FileLock,
        _broker: Vec<FileLock>,
    },
    Path {
        _owned: Owned,
    },
}

impl Lock {
    pub(super) fn take(dir: &Path, files: &OpenFiles) -> io::Result<Self> {
        if files.counts_all() {
            let _owned = files.own(dir)?;
            return Ok(Self::Path { _owned });
        }
        Self::directory(dir)
    }

    /// Fails with [`ErrorKind::WouldBlock`] if the directory has an owner.
    pub(crate) fn directory(dir: &Path) -> io::Result<Self> {
        Ok(Self::Directory {
            _broker: exclude_broker(dir)?,
            _own: FileLock::exclusive(dir)?,
        })
    }
}

#[derive(Debug)]
pub(crate) struct FileLock {
    file: Arc<File>,
    /// The id of the process that has taken the lock.
    process: u32,
}

impl FileLock {
    fn of(file: File) -> Self {
        Self {
            file: Arc::new(file),
            process: std::process::id(),
        }
    }

    /// Whether `path` no longer leads to the locked file.
    pub(crate) fn is_lost(&self, path: &Path) -> bool {
        LostFile::check(path, &self.file).is_some()
    }

    fn shared(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        file.try_lock_shared()?;
        Ok(Self::of(file))
    }

    /// Waits only for shared locks, which [`is_in_use`] holds for a moment.
    #[expect(
        clippy::disallowed_methods,
        reason = "a file lock has no wait with a deadline"
    )]
    pub(crate) fn exclusive(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        for _ in 0..LOCK_ATTEMPTS_MAX {
            match file.try_lock() {
                Ok(()) => return Ok(Self::of(file)),
                Err(TryLockError::WouldBlock) => drop(Self::shared(path)?),
                Err(TryLockError::Error(error)) => return Err(error),
            }
            std::thread::sleep(LOCK_RETRY_WAIT);
        }
        Err(ErrorKind::WouldBlock.into())
    }
}

impl Drop for FileLock {
    /// Closing the file is not enough: a child process shares its lock until it has started its program. For the same reason, a
    /// child must not unlock it.
    fn drop(&mut self) {
        if self.process == std::process::id() {
            let _ = self.file.unlock();
        }
    }
}

/// Whether a log or a broker has this directory open.
pub(crate) fn is_in_use(dir: &Path) -> bool {
    let locked = exclude_broker(dir).and_then(|_| FileLock::shared(dir));
    locked.is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
}

/// Whether this is the directory of a broker's partition, or a copy of one.
pub(crate) fn is_partition(dir: &Path) -> bool {
    data_directory_of(dir).is_some() || dir.join("partition.meta").exists()
}

/// Both the given path and its target count, because either can be a symbolic link.
fn data_directory_of(dir: &Path) -> Option<PathBuf> {
    let paths = [std::path::absolute(dir), dir.canonicalize()];
    paths.into_iter().flatten().find_map(|path| {
        let root = path
            .parent()
            .filter(|parent| parent.ends_with("topics"))?
            .parent()?;
        root.join("raft-state").exists().then(|| root.to_owned())
    })
}

fn exclude_broker(dir: &Path) -> io::Result<Vec<FileLock>> {
    let mut locks = Vec::new();
    for path in data_directory_of(dir)
        .into_iter()
        .flat_map(|root| [root.join("LOCK"), root])
    {
        match FileLock::shared(&path) {
            Ok(lock) => locks.push(lock),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(locks)
}
