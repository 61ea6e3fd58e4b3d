//! File names in a log's directory, and files that are replaced atomically.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::directory::sync_directory;
use crate::env::Part;
use crate::error::FailedSync;

const STORE_EXTENSION: &str = "log";
const INDEX_EXTENSION: &str = "index";
/// Added to the name of a store or an index while its new content is written.
const NEW_EXTENSION: &str = "new";
const START_FILE: &str = "log.start";
const START_FILE_NEW: &str = "log.start.new";
/// Number of digits of a base index in a file name, enough for `u64::MAX`.
const BASE_DIGITS: usize = 20;

/// Path of the new content of a store or an index, before it is renamed over the old one.
pub(crate) fn new_name(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(NEW_EXTENSION);
    name.into()
}

/// Removes the files that an interrupted replacement left in a directory.
pub(crate) fn remove_new_files(dir: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|it| it == NEW_EXTENSION) {
            let of = path.with_extension("");
            if base_in(&of, STORE_EXTENSION)
                .or(base_in(&of, INDEX_EXTENSION))
                .is_some()
            {
                remove_if_there(&path)?;
            }
        }
    }
    Ok(())
}

/// Removes a file if it exists.
pub(crate) fn remove_if_there(path: &Path) -> io::Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// File name of a part of a segment.
pub(crate) fn file_name(base_index: u64, part: Part) -> String {
    let extension = match part {
        Part::Store => STORE_EXTENSION,
        Part::Index => INDEX_EXTENSION,
    };
    format!("{base_index:0BASE_DIGITS$}.{extension}")
}

/// Base indices of the segments in a directory, ascending.
pub(crate) fn bases_in(dir: &Path) -> io::Result<Vec<u64>> {
    let mut bases = Vec::new();
    for entry in std::fs::read_dir(dir)? {
        bases.extend(base_of_store(&entry?.path()));
    }
    bases.sort_unstable();
    Ok(bases)
}

/// Creates a directory and its missing parents, and syncs their names.
///
/// An empty one may be from a process that was killed before that sync, so it is synced too.
#[doc(hidden)]
pub fn create_dir_durably(dir: &Path) -> io::Result<()> {
    let parent = match dir.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    };
    if !dir.is_dir() {
        create_dir_durably(parent)?;
        match std::fs::create_dir(dir) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists || !dir.is_dir() => {
                return Err(error);
            }
            _ => {}
        }
    } else if !may_be_new(dir, parent) {
        return Ok(());
    }
    match File::open(parent) {
        // Without read permission on the parent, nothing can sync it.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        opened => sync_directory(&opened?),
    }
}

/// Whether a directory is empty, and no mount point.
fn may_be_new(dir: &Path, parent: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    std::fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_none())
        && device(dir) == device(parent)
}

/// Returns the base index in a store's file name, or `None` for any other file.
pub(super) fn base_of_store(path: &Path) -> Option<u64> {
    base_in(path, STORE_EXTENSION)
}

/// Returns the base index in the name of a segment's file with this extension, or `None` for any other file.
fn base_in(path: &Path, extension: &str) -> Option<u64> {
    if path.extension()?.to_str()? != extension {
        return None;
    }
    let stem = path.file_stem()?.to_str()?;
    let digits = stem.len() == BASE_DIGITS && stem.bytes().all(|byte| byte.is_ascii_digit());
    digits.then(|| stem.parse().ok()).flatten()
}

/// Reads the start file of the log in a directory, if it exists.
pub(crate) fn read_start(dir: &Path) -> io::Result<Option<Vec<u8>>> {
    match std::fs::read(dir.join(START_FILE)) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// Replaces the start file. Its content is synced when this returns, its name once the directory is
/// synced.
pub(crate) fn write_start(dir: &Path, bytes: &[u8]) -> io::Result<()> {
    let new = dir.join(START_FILE_NEW);
    let mut file = File::create(&new)?;
    file.write_all(bytes)?;
    file.sync_all().map_err(FailedSync::mark)?;
    std::fs::rename(new, dir.join(START_FILE))
}

/// Removes the start file if it exists.
pub(crate) fn remove_start(dir: &Path) -> io::Result<()> {
    remove_if_there(&dir.join(START_FILE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_files_of_segments_are_left_over() {
        let dir = tempfile::tempdir().unwrap();
        let kept = [
            "00000000000000000042.log",
            "00000000000000000042.index",
            "log.start.new",
            "42.log.new",
            "notes.new",
        ];
        let removed = [
            "00000000000000000042.log.new",
            "00000000000000000007.index.new",
        ];
        for name in kept.iter().chain(&removed) {
            std::fs::write(dir.path().join(name), "x").unwrap();
        }
        remove_new_files(dir.path()).unwrap();
        for name in kept {
            assert!(dir.path().join(name).exists(), "{name}");
        }
        for name in removed {
            assert!(!dir.path().join(name).exists(), "{name}");
        }
    }

    #[test]
    fn only_whole_store_names_are_segments() {
        let base = |name: &str| base_of_store(Path::new(name));
        assert_eq!(base("00000000000000000042.log"), Some(42));
        assert_eq!(base("18446744073709551615.log"), Some(u64::MAX));
        for other in [
            "00000000000000000042.index",
            "42.log",
            "0000000000000000004x.log",
            "+0000000000000000042.log",
            "18446744073709551616.log",
            "partition.meta",
            ".log",
        ] {
            assert_eq!(base(other), None, "{other}");
        }
    }
}
