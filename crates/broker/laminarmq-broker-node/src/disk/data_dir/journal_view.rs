//! The log of a partition as the next start would see it, without a change to any file: the journal is replayed in memory.

use super::journal::{self, DiskFile, store_path};
use super::lock::DirLock;
use super::names::TOPICS;
use super::restore::is_partial_copy;
use super::{DataDirError, ShutdownState};
use bytes::Bytes;
use laminarmq::{OpenError, ReadAt, StoredLog};
use laminarmq_replica::journal::{JournalContents, JournalFile};
use std::error::Error;
use std::fs::File;
use std::io;
use std::path::Path;

/// The journal of a stopped broker.
#[derive(Debug)]
pub struct StoppedJournal {
    contents: JournalContents<DiskFile>,
    is_lost: bool,
}

/// A log for inspection.
#[derive(Debug)]
pub struct InspectedLog {
    /// With the records that only the journal has.
    pub log: StoredLog,
    /// Where the journal is corrupt, or that it is lost.
    pub journal_corruption: Option<String>,
}

impl InspectedLog {
    /// Opens the log in a directory, which may be that of a partition.
    pub fn open(folder: &Path) -> Result<Self, Box<dyn Error>> {
        let plain = Self {
            log: StoredLog::in_dir(folder)?,
            journal_corruption: None,
        };
        // The directory of a partition may be a link to another disk, or be named by one.
        for folder in [std::path::absolute(folder)?, folder.canonicalize()?] {
            let Some(root) = folder
                .parent()
                .filter(|it| it.ends_with(TOPICS))
                .and_then(Path::parent)
            else {
                continue;
            };
            // While the broker runs, the journal changes, and the files lack at most the last second.
            if let Err(DataDirError::InUse { .. }) = DirLock::share(root) {
                break;
            }
            let journal = StoppedJournal::read(root)?;
            return Ok(Self {
                log: journal.log_in(&folder)?,
                journal_corruption: journal.corruption().map(str::to_owned),
            });
        }
        Ok(plain)
    }
}

impl StoppedJournal {
    pub(super) fn read(root: &Path) -> Result<Self, DataDirError> {
        let has_crashed = ShutdownState::last_clean(root).is_none() && !is_partial_copy(root);
        Ok(Self {
            contents: journal::read(root)?,
            is_lost: has_crashed && journal::is_lost(root, false),
        })
    }

    pub fn corruption(&self) -> Option<&str> {
        let loss = self
            .is_lost
            .then_some("journal-0 or journal-1 is missing after a crash, or was emptied");
        self.contents.corruption().or(loss)
    }

    /// The log in the directory of a partition.
    pub fn log_in(&self, folder: &Path) -> Result<StoredLog, OpenError> {
        let stored = StoredLog::in_dir(folder)?;
        let name = folder.file_name().unwrap_or_default();
        let Some(log) = self.contents.logs().find(|log| name == &*log.name) else {
            return Ok(stored);
        };
        let path = store_path(folder, log);
        let replay = || {
            if !path.try_exists()? {
                return Ok(stored);
            }
            let mut store = Patched {
                file_length: path.metadata()?.len(),
                path: path.clone().into(),
                patches: Vec::new(),
            };
            self.contents.replay(log, &mut store)?;
            let length = store.length()?;
            Ok(if store.patches.is_empty() {
                stored
            } else {
                stored.with_store(log.segment, store, length)
            })
        };
        replay().map_err(|source| OpenError::Io {
            what: format!("read the journal and {}", path.display()),
            source,
        })
    }
}

/// A file with the writes that would change it. It is opened for each read, because there may be one for every partition.
struct Patched {
    path: Box<Path>,
    file_length: u64,
    patches: Vec<(u64, Bytes)>,
}

impl ReadAt for Patched {
    fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes> {
        let after =
            |at: u64, start: u64| usize::try_from(at.saturating_sub(start)).unwrap_or(usize::MAX);
        let file =
            DiskFile::open(&self.path, &mut File::options())?.ok_or(io::ErrorKind::NotFound)?;
        let mut bytes =
            Vec::from(file.read_at(position, after(self.file_length, position).min(length))?);
        bytes.resize(length, 0);
        for (start, patch) in &self.patches {
            if let (Some(to), Some(from)) = (
                bytes.get_mut(after(*start, position)..),
                patch.get(after(position, *start)..),
            ) {
                let shared = to.len().min(from.len());
                to[..shared].copy_from_slice(&from[..shared]);
            }
        }
        Ok(bytes.into())
    }
}

impl JournalFile for Patched {
    fn length(&self) -> io::Result<u64> {
        let ends = self
            .patches
            .iter()
            .map(|(start, patch)| start + patch.len() as u64);
        Ok(ends.fold(self.file_length, u64::max))
    }

    fn write_at(&mut self, position: u64, bytes: &[u8]) -> io::Result<()> {
        if position + bytes.len() as u64 > self.file_length
            || self.read_at(position, bytes.len())? != bytes
        {
            self.patches.push((position, Bytes::copy_from_slice(bytes)));
        }
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}
