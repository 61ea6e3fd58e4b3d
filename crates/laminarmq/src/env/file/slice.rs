//! A byte range of an open file, which can be sent without being copied.

use std::fs::File;
use std::sync::Arc;

use super::open_files::Held;

/// A byte range of a file that stays open, and readable, until this is dropped. Counts as one of the files of its
/// [`OpenFiles`](super::OpenFiles).
#[derive(Debug, Clone)]
pub struct FileSlice {
    file: Arc<Held>,
    position: u64,
    length: u64,
}

impl FileSlice {
    pub(super) fn new(file: Arc<Held>, position: u64, length: u64) -> Self {
        Self {
            file,
            position,
            length,
        }
    }

    /// The file. Read it by position only.
    #[must_use]
    pub fn file(&self) -> &File {
        self.file.file()
    }

    /// Where the range begins, in bytes from the start of the file.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Length of the range in bytes.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.length
    }

    /// Whether the range has no bytes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Whether the bytes are in the page cache. Looks at one page of each readahead unit, and at the last one.
    pub(super) fn is_cached(&self) -> bool {
        /// The kernel reads and evicts pages in units of about this size.
        const STEP: usize = 64 * 1024;

        let end = self.position + self.length;
        let mut probes = (self.position..end).step_by(STEP).chain(end.checked_sub(1));
        probes.all(|position| read_cached(self.file(), position, &mut [0]))
    }
}

/// Fills the buffer from the page cache. Returns false if that would wait for the disk.
#[cfg(target_os = "linux")]
pub(super) fn read_cached(file: &File, position: u64, buffer: &mut [u8]) -> bool {
    use rustix::io::{ReadWriteFlags, preadv2};

    let length = buffer.len();
    let buffers = &mut [std::io::IoSliceMut::new(buffer)];
    preadv2(file, buffers, position, ReadWriteFlags::NOWAIT) == Ok(length)
}

/// This system does not tell whether a read would wait for the disk.
#[cfg(not(target_os = "linux"))]
pub(super) fn read_cached(_file: &File, _position: u64, _buffer: &mut [u8]) -> bool {
    false
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;

    use crate::env::{Direct, LocalFile, LogFile, OpenFiles, ReadAt, poll_ready};

    #[test]
    fn a_held_file_returns_ranges_that_exist() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let mut file = LocalFile::<Direct>::open(&OpenFiles::default(), path.clone()).unwrap();
        let bytes = vec![7; 200_000];
        poll_ready(file.append(&mut [IoSlice::new(&bytes)])).unwrap();
        let mut reader = file.reader();
        assert!(reader.cached(0, 10).is_none(), "the file may be closed");
        reader.hold().unwrap();
        let beyond_the_end = reader.cached(100_000, 100_001);
        assert!(beyond_the_end.is_none());
        let Some(slice) = reader.cached(100_000, 100_000) else {
            // The file system does not tell: everything is read.
            return;
        };
        assert_eq!((slice.position(), slice.len()), (100_000, 100_000));
        drop((file, reader));
        std::fs::remove_file(path).unwrap();
        assert_eq!(slice.file().metadata().unwrap().len(), 200_000);
    }
}
