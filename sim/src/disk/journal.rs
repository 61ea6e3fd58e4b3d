//! The files of the journal, and the stores into which it is replayed.

use std::io;

use bytes::Bytes;
use laminarmq::{Part, ReadAt};
use laminarmq_replica::StateFs;
use laminarmq_replica::journal::{JournalFile, JournalFs};

use super::{Disk, SECTOR, lock};

pub(crate) enum OpenFile {
    Journal(Disk, String),
    /// The writes reach the segment with the sync.
    Store(Disk, u64, Vec<u8>),
}

impl Disk {
    pub(crate) fn open_store(&self, base: u64) -> Option<OpenFile> {
        Some(OpenFile::Store(
            self.clone(),
            base,
            self.segments.file(base, Part::Store)?,
        ))
    }
}

impl OpenFile {
    fn with<T>(&self, read: impl FnOnce(&[u8]) -> T) -> io::Result<T> {
        match self {
            Self::Journal(disk, name) => Ok(read(&lock(&disk.state).file(name)?.live)),
            Self::Store(.., content) => Ok(read(content)),
        }
    }
}

impl ReadAt for OpenFile {
    fn read_at(&self, position: u64, length: usize) -> io::Result<Bytes> {
        let start = usize::try_from(position).map_err(io::Error::other)?;
        self.with(|content| {
            content
                .get(start..start + length)
                .map(Bytes::copy_from_slice)
        })?
        .ok_or(io::ErrorKind::UnexpectedEof.into())
    }
}

impl JournalFile for OpenFile {
    fn length(&self) -> io::Result<u64> {
        self.with(|content| content.len() as u64)
    }

    fn write_at(&mut self, position: u64, bytes: &[u8]) -> io::Result<()> {
        let start = usize::try_from(position).map_err(io::Error::other)?;
        let write = |content: &mut Vec<u8>| {
            content.resize(content.len().max(start + bytes.len()), 0);
            content[start..start + bytes.len()].copy_from_slice(bytes);
        };
        match self {
            // As on a file system that copies on write, where the space that one sync frees may suffice for the next write.
            Self::Journal(disk, _)
                if disk.is_full() && lock(&disk.power).syncs.is_multiple_of(2) =>
            {
                return Err(io::ErrorKind::StorageFull.into());
            }
            Self::Journal(disk, name) => write(&mut lock(&disk.state).file(name)?.live),
            Self::Store(.., content) => write(content),
        }
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let (Self::Journal(disk, _) | Self::Store(disk, ..)) = &*self;
        let is_faulty = lock(&disk.power).faults.segments;
        if lock(&disk.power).sync(is_faulty)? {
            match &*self {
                Self::Journal(_, name) => lock(&disk.state).file(name)?.sync(),
                Self::Store(_, base, content) => {
                    disk.segments
                        .set_file(*base, Part::Store, Some(content.clone()));
                }
            }
        }
        Ok(())
    }
}

impl JournalFs for Disk {
    type File = OpenFile;

    fn open(&self, name: &str) -> io::Result<Option<OpenFile>> {
        let exists = lock(&self.state).names.contains_key(name);
        Ok(exists.then(|| OpenFile::Journal(self.clone(), name.to_owned())))
    }

    fn create(&mut self, name: &str) -> io::Result<Option<OpenFile>> {
        self.write(name, &[])?;
        self.sync_names()?;
        JournalFs::open(self, name)
    }

    fn clear(&mut self, name: &str) -> io::Result<()> {
        StateFs::truncate(self, name, 0)?;
        OpenFile::Journal(self.clone(), name.to_owned()).sync()
    }

    fn erase_header(&mut self, file: &mut OpenFile) -> io::Result<()> {
        let OpenFile::Journal(_, name) = &*file else {
            return Err(io::ErrorKind::InvalidInput.into());
        };
        // Before the change, so that a power loss leaves all of it or none.
        let is_faulty = lock(&self.power).faults.segments;
        let is_durable = lock(&self.power).sync(is_faulty)?;
        let mut state = lock(&self.state);
        let stored = state.file(name)?;
        stored.live[..2 * SECTOR].fill(0);
        if is_durable {
            stored.sync();
        }
        Ok(())
    }

    fn has_room(&self, _bytes: u64) -> bool {
        // A broker has no journal on disks as small as the finite ones.
        !self.is_full() && self.finite().is_none()
    }
}
