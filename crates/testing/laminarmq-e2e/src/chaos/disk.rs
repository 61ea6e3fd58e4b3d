//! A small file system that can be filled up completely.

use std::fs::{File, OpenOptions};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

/// If it accepts more bytes than this, it is not the small file system for the test.
const FILLER_BYTES_MAX: u64 = 4 << 30;
/// The sizes of the writes: large ones first, then single bytes.
const WRITE_SIZES: [usize; 2] = [1 << 20, 1];

/// The file system of one node.
#[derive(Debug)]
pub struct Disk {
    filler: PathBuf,
}

impl Disk {
    /// The file system that is mounted at `dir`.
    #[must_use]
    pub fn new(dir: &Path) -> Self {
        Self {
            filler: dir.join("filler"),
        }
    }

    /// Uses up all free space; can be called again when more has become free. Returns the size of the filler
    /// file.
    ///
    /// # Panics
    /// On any other error than a full disk.
    pub fn fill(&self) -> u64 {
        let mut options = OpenOptions::new();
        let opened = options.create(true).append(true).open(&self.filler);
        let mut filler =
            opened.unwrap_or_else(|error| panic!("{error}: {}", self.filler.display()));
        for size in WRITE_SIZES {
            fill(&mut filler, &vec![0; size]);
        }
        let bytes = filler.metadata().expect("an open file has a length").len();
        assert!(bytes < FILLER_BYTES_MAX, "{}", self.filler.display());
        bytes
    }

    /// Frees the space.
    ///
    /// # Panics
    /// If it was not filled.
    pub fn free(&self) {
        std::fs::remove_file(&self.filler).expect("the filler file exists");
    }
}

fn fill(filler: &mut File, chunk: &[u8]) {
    let mut bytes = 0;
    loop {
        match filler.write(chunk) {
            Ok(written) => bytes += written as u64,
            Err(error) if error.kind() == ErrorKind::StorageFull => return,
            Err(error) => panic!("filling the disk: {error}"),
        }
        if bytes >= FILLER_BYTES_MAX {
            return;
        }
    }
}
