//! Frees space by deleting index files, for a full disk without a reserve.
//!
//! The index of a segment is derived from its store. If it is missing, the log scans the store on opening,
//! and keeps the index entries in memory until there is space for the file again.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Deletes the largest index files of a data directory until `bytes` bytes are freed. No log may be open.
pub(super) fn remove_largest(root: &Path, bytes: u64) -> io::Result<()> {
    let mut indexes = find(&root.join("topics"))?;
    indexes.sort_by_key(|(size, _)| std::cmp::Reverse(*size));
    let mut freed = 0;
    for (size, path) in indexes {
        if freed >= bytes {
            break;
        }
        fs::remove_file(&path)?;
        freed += size;
    }
    if freed > 0 {
        tracing::warn!(
            bytes = freed,
            "the disk is full: removed the largest index files to make room; they are rebuilt"
        );
    }
    Ok(())
}

fn find(topics: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut found = Vec::new();
    let folders = match fs::read_dir(topics) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(found),
        folders => folders?,
    };
    for folder in folders {
        let folder = folder?;
        if !folder.file_type()?.is_dir() {
            continue;
        }
        for file in fs::read_dir(folder.path())? {
            let path = file?.path();
            if path.extension().is_some_and(|it| it == "index") {
                found.push((fs::metadata(&path)?.blocks() * 512, path));
            }
        }
    }
    Ok(found)
}
