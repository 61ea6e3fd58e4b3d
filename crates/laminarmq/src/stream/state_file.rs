//! The small files of a stream. They are overwritten in place, which needs no free space unless the file system copies on write.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::Error;
use super::limits::CONSUMERS_MAX;
use crate::env::{LostFile, forget_pages, sync_directory};
use crate::format::stream_state::BLOCK_LENGTH;

pub(super) use crate::format::stream_state::{END_FILE, POSITIONS_FILE};

/// Tests replace the file, to lose its unsynced writes.
pub(super) trait StateFile: Send {
    fn read(&self) -> io::Result<Vec<u8>>;
    fn write(&mut self, position: usize, bytes: &[u8]) -> io::Result<()>;
    fn sync(&mut self) -> io::Result<()>;
    /// Whether another program has removed or replaced the file.
    fn is_lost(&self) -> bool;
    /// Frees the descriptor until the next write. Only a sync before this call proves that the earlier writes are durable.
    fn close(&mut self);
    fn reopen(&mut self) -> io::Result<()>;
}

struct LocalStateFile {
    path: PathBuf,
    file: Option<Arc<File>>,
}

impl LocalStateFile {
    fn file(&mut self) -> io::Result<&File> {
        let file = match self.file.take() {
            Some(file) => file,
            None => Arc::new(File::options().write(true).open(&self.path)?),
        };
        Ok(self.file.insert(file))
    }
}

/// Opens a file, and creates it durably if it is missing.
pub(super) fn open(dir: &Path, name: &str) -> Result<Box<dyn StateFile>, Error> {
    let path = dir.join(name);
    let opened = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(&path)
        .and_then(|file| {
            if file.metadata()?.len() == 0 {
                sync_directory(&File::open(dir)?)?;
            }
            Ok(Some(Arc::new(file)))
        });
    let file = opened.map_err(Error::cannot(format_args!("open {}", path.display())))?;
    Ok(Box::new(LocalStateFile { path, file }))
}

pub(super) fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(2 * BLOCK_LENGTH);
    File::open(path)?
        .take((CONSUMERS_MAX * 2 * BLOCK_LENGTH) as u64)
        .read_to_end(&mut bytes)?;
    Ok(bytes)
}

impl StateFile for LocalStateFile {
    fn read(&self) -> io::Result<Vec<u8>> {
        read(&self.path)
    }

    fn write(&mut self, position: usize, bytes: &[u8]) -> io::Result<()> {
        self.file()?.write_all_at(bytes, position as u64)
    }

    fn sync(&mut self) -> io::Result<()> {
        let file = self.file()?;
        file.sync_data().inspect_err(|_| forget_pages(file))
    }

    fn is_lost(&self) -> bool {
        match &self.file {
            Some(file) => LostFile::check(&self.path, file).is_some(),
            None => self.path.try_exists().is_ok_and(|exists| !exists),
        }
    }

    fn close(&mut self) {
        self.file = None;
    }

    fn reopen(&mut self) -> io::Result<()> {
        self.file().map(drop)
    }
}
