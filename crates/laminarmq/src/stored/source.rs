//! Read-only access to the files of a log. Any change returns an error.

use std::fmt;
use std::fs::File;
use std::io::{self, IoSlice};
use std::panic::RefUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;

use crate::env::{
    LogFile, MemEnv, Part, ReadAt, SegmentEnv, SegmentFiles, bases_in, file_name, is_in_use, names,
};

use crate::format::stream_state::{
    BLOCK_LENGTH, Bounds, END_FILE, PAIR_LENGTH, POSITIONS_FILE, Position,
};

/// Location of the log.
#[derive(Debug, Clone)]
pub(super) enum Source {
    Dir(PathBuf),
    Memory(MemEnv),
    /// The store of the segment with this base index is read through the overlay.
    Overlaid(Box<Source>, u64, Overlay),
}

/// Replaces the content of a store.
#[derive(Clone)]
pub(super) struct Overlay {
    pub(super) content: Arc<dyn ReadAt + Send + Sync + RefUnwindSafe>,
    pub(super) length: u64,
}

impl fmt::Debug for Overlay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Overlay").field(&self.length).finish()
    }
}

/// A store or an index, with its length at the time when it was opened.
#[derive(Debug, Clone)]
pub(super) enum StoredFile {
    Disk(Arc<File>, u64),
    Memory(Bytes),
    Overlay(Overlay),
}

fn refused<T>() -> io::Result<T> {
    Err(io::ErrorKind::ReadOnlyFilesystem.into())
}

impl StoredFile {
    /// Opens a file. A missing file is treated as empty.
    fn open(path: &Path) -> io::Result<Self> {
        match File::open(path) {
            Ok(file) => {
                let length = file.metadata()?.len();
                Ok(Self::Disk(Arc::new(file), length))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::Memory(Bytes::new())),
            Err(error) => Err(error),
        }
    }
}

/// Reads a file that has become shorter since it was opened, as it does when its writer releases preallocated zeros.
fn read_shortened(file: &File, position: u64, length: usize) -> io::Result<Bytes> {
    let mut bytes = vec![0; length];
    let mut filled = 0;
    loop {
        match std::os::unix::fs::FileExt::read_at(
            file,
            &mut bytes[filled..],
            position + filled as u64,
        )? {
            0 => return Ok(bytes.into()),
            read => filled += read,
        }
    }
}

/// A listing can miss a segment that is created meanwhile, and yet have a later one. The next listing is complete up to that one.
fn bases_without_gaps(dir: &Path) -> io::Result<Vec<u64>> {
    let last = bases_in(dir)?.pop();
    let mut bases = bases_in(dir)?;
    bases.truncate(bases.partition_point(|base| Some(*base) <= last).max(1));
    Ok(bases)
}

impl LogFile for StoredFile {
    type Reader = ();

    fn len(&self) -> u64 {
        match self {
            Self::Disk(_, length) | Self::Overlay(Overlay { length, .. }) => *length,
            Self::Memory(bytes) => bytes.len() as u64,
        }
    }

    async fn append(&mut self, _pieces: &mut [IoSlice<'_>]) -> io::Result<()> {
        refused()
    }

    async fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes> {
        let end = position.checked_add(length as u64);
        if end.is_none_or(|end| end > self.len()) {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        match self {
            Self::Overlay(overlay) => overlay.content.read_at(position, length),
            Self::Disk(file, _) => match file.read_at(position, length) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    read_shortened(file, position, length)
                }
                read => read,
            },
            Self::Memory(bytes) => {
                let start = usize::try_from(position).map_err(io::Error::other)?;
                Ok(bytes.slice(start..start + length))
            }
        }
    }

    async fn truncate(&mut self, _length: u64) -> io::Result<()> {
        refused()
    }

    fn reader(&self) {}
}

impl Source {
    pub(super) fn has_overlay(&self, base_index: u64) -> bool {
        matches!(self, Self::Overlaid(source, base, _) if *base == base_index || source.has_overlay(base_index))
    }

    /// The end of the acknowledged records, if the log is that of a stream.
    pub(super) fn durable_end(&self) -> Option<u64> {
        let Self::Dir(dir) = self else { return None };
        let block = Arc::new(File::open(dir.join(END_FILE)).ok()?)
            .read_at(0, BLOCK_LENGTH)
            .ok()?;
        Some(Bounds::decode(&block).ok()??.end)
    }

    /// Verifies the positions of consumers, if the log is that of a stream.
    pub(super) fn verify_positions(&self) -> io::Result<()> {
        let Self::Dir(dir) = self else { return Ok(()) };
        let StoredFile::Disk(file, length) = StoredFile::open(&dir.join(POSITIONS_FILE))? else {
            return Ok(());
        };
        for position in (0..length).step_by(PAIR_LENGTH) {
            let pair = read_shortened(&file, position, PAIR_LENGTH)?;
            if Position::current_of(&pair)
                .map_err(io::Error::other)?
                .is_none()
            {
                let what = "a position is corrupt; restore the file, or open the stream with `allow_corruption`";
                return Err(io::Error::new(io::ErrorKind::InvalidData, what));
            }
        }
        Ok(())
    }

    /// Whether a writer has the log open, so that an incomplete last record is no fault.
    pub(super) fn has_writer(&self) -> bool {
        match self {
            Self::Dir(dir) => is_in_use(dir),
            Self::Memory(_) => false,
            Self::Overlaid(source, ..) => source.has_writer(),
        }
    }

    pub(super) fn file(&self, base_index: u64, part: Part) -> io::Result<StoredFile> {
        match self {
            Self::Dir(dir) => StoredFile::open(&dir.join(file_name(base_index, part))),
            Self::Memory(disk) => {
                let bytes = disk.file(base_index, part).unwrap_or_default();
                Ok(StoredFile::Memory(bytes.into()))
            }
            Self::Overlaid(_, base, overlay) if (*base, Part::Store) == (base_index, part) => {
                Ok(StoredFile::Overlay(overlay.clone()))
            }
            Self::Overlaid(source, ..) => source.file(base_index, part),
        }
    }
}

impl SegmentEnv for Source {
    type File = StoredFile;

    async fn list(&mut self) -> io::Result<Vec<u64>> {
        match self {
            Self::Dir(dir) => bases_without_gaps(dir),
            Self::Memory(disk) => disk.list().await,
            Self::Overlaid(source, ..) => Box::pin(source.list()).await,
        }
    }

    async fn open(&mut self, base_index: u64) -> io::Result<SegmentFiles<StoredFile>> {
        // The index first: the records of its entries were in the store before.
        let index = self.file(base_index, Part::Index)?;
        let store = self.file(base_index, Part::Store)?;
        Ok(SegmentFiles { store, index })
    }

    async fn remove(&mut self, _base: u64, _files: SegmentFiles<StoredFile>) -> io::Result<()> {
        refused()
    }

    async fn sync(
        &mut self,
        _base_index: u64,
        _files: &mut SegmentFiles<StoredFile>,
        _part: Part,
    ) -> io::Result<()> {
        refused()
    }

    async fn sync_names(&mut self) -> io::Result<()> {
        refused()
    }

    async fn read_start(&mut self) -> io::Result<Option<Bytes>> {
        match self {
            Self::Dir(dir) => Ok(names::read_start(dir)?.map(Bytes::from)),
            Self::Memory(disk) => disk.read_start().await,
            Self::Overlaid(source, ..) => Box::pin(source.read_start()).await,
        }
    }

    fn now_ms(&self) -> i64 {
        0
    }
}
