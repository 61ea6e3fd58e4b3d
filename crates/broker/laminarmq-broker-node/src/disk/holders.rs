//! Finds the files whose deletion would free no space, because a hard link or another program holds them.

use crate::limits::FOREIGN_DESCRIPTORS_MAX;
use std::collections::BTreeSet;
use std::fs::{self, DirEntry, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The segment files that other processes have open, by device and inode.
///
/// Only Linux shows them, and only those of processes that have the same user and container.
#[derive(Debug)]
pub struct Holders(BTreeSet<(u64, u64)>);

impl Holders {
    /// Blocks.
    pub fn find() -> Self {
        let own = std::process::id().to_string();
        let is_other_process = |entry: &DirEntry| {
            let name = entry.file_name();
            name != *own && name.as_encoded_bytes().iter().all(u8::is_ascii_digit)
        };
        let processes = entries(Path::new("/proc")).filter(is_other_process);
        let descriptors = processes.flat_map(|process| entries(&process.path().join("fd")));
        let links = descriptors
            .take(FOREIGN_DESCRIPTORS_MAX)
            .map(|entry| entry.path());
        // The name is checked first, because a look at a file can hang on a network file system.
        let segments = links.filter(|link| fs::read_link(link).is_ok_and(|path| is_segment(&path)));
        let files = segments.filter_map(|link| fs::metadata(link).ok());
        Self(files.map(|file| (file.dev(), file.ino())).collect())
    }

    pub fn hold(&self, file: &Metadata) -> bool {
        file.nlink() > 1 || self.0.contains(&(file.dev(), file.ino()))
    }
}

/// Whether the name begins with a base index.
fn is_segment(path: &Path) -> bool {
    let stem = path.file_stem().unwrap_or_default().as_encoded_bytes();
    stem.len() == 20 && stem.iter().all(u8::is_ascii_digit)
}

/// The entries of a directory, as far as it can be read.
pub fn entries(directory: &Path) -> impl Iterator<Item = DirEntry> + use<> {
    fs::read_dir(directory)
        .into_iter()
        .flatten()
        .map_while(Result::ok)
}
