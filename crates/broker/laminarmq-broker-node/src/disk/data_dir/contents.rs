//! Prevents the use of a directory with other files as a new data directory.
//!
//! A directory without `meta.json` is accepted only if it contains nothing except the files of an interrupted first start,
//! and files that file systems and desktops create in the root of a volume. Otherwise nothing is written to it. In a
//! directory with `meta.json` unknown files are ignored: a newer version may have added them.

use super::error::DataDirError;
use super::names::{DOWNLOAD, OWN, SECURITY, TOPICS, is_of_volume};
use super::{files, meta, partition, predecessor, unfinished};
use std::ffi::OsStr;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// Kafka has this file in each of its directories.
const OF_KAFKA: &str = "meta.properties";

/// Maximum number of file names in an error.
const NAMED_MAX: usize = 3;

/// Rejects a directory that contains other files, before anything is written to it.
pub(super) fn check(root: &Path) -> Result<(), DataDirError> {
    if meta::Meta::read(root)?.is_some() {
        return Ok(());
    }
    if unfinished::is_unfinished(root) || root.join(DOWNLOAD).exists() {
        return Err(DataDirError::Unfinished {
            path: root.to_owned(),
        });
    }
    check_names(root)
}

/// As [`check`], for a recovery, which continues its download.
pub(super) fn check_names(root: &Path) -> Result<(), DataDirError> {
    if root.join(OF_KAFKA).exists() {
        return Err(DataDirError::OfKafka {
            path: root.to_owned(),
        });
    }
    let topics = root.join(TOPICS);
    let mut foreign = foreign_in(root, |name| name.to_str().is_some_and(is_expected))?;
    if foreign.is_empty() && topics.is_dir() {
        let is_own = |name: &OsStr| name.to_str().is_some_and(partition::is_own);
        foreign = foreign_in(&topics, is_own)?;
        foreign
            .iter_mut()
            .for_each(|name| name.insert_str(0, "topics/"));
    }
    if foreign.is_empty() {
        return check_interrupted(root);
    }
    let more = foreign.len() > NAMED_MAX;
    foreign.truncate(NAMED_MAX);
    Err(DataDirError::Foreign {
        path: root.to_owned(),
        found: foreign,
        more,
    })
}

fn is_expected(name: &str) -> bool {
    OWN.contains(&name.strip_suffix(".new").unwrap_or(name))
        || name == SECURITY
        || name == DOWNLOAD
        || name.starts_with(predecessor::OLD_FILES)
        || is_of_volume(name)
}

/// Rejects a data directory whose `meta.json` is missing.
pub(super) fn check_interrupted(root: &Path) -> Result<(), DataDirError> {
    let topics = root.join(TOPICS);
    if !topics.is_dir() {
        return Ok(());
    }
    let metadata = partition::PartitionName::metadata().to_string();
    // An interrupted first start leaves the empty directory of the metadata group. All others are created after `meta.json`.
    let is_later = |entry: &String| *entry != metadata && !entry.ends_with(partition::UNFINISHED);
    match files::list(&topics)?.into_iter().find(is_later) {
        Some(found) => Err(DataDirError::MetaMissing {
            path: root.join(meta::FILE),
            found,
        }),
        None => Ok(()),
    }
}

/// Returns names that `is_own` does not accept, at most one more than [`NAMED_MAX`].
fn foreign_in(path: &Path, is_own: impl Fn(&OsStr) -> bool) -> Result<Vec<String>, DataDirError> {
    let wrong = |error| DataDirError::io("list", path, error);
    let mut foreign = Vec::new();
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(foreign),
        entries => entries.map_err(wrong)?,
    };
    for entry in entries {
        let name = entry.map_err(wrong)?.file_name();
        if !is_own(&name) {
            foreign.push(name.to_string_lossy().into_owned());
        }
        if foreign.len() > NAMED_MAX {
            break;
        }
    }
    foreign.sort_unstable();
    Ok(foreign)
}

/// Whether the file system of `topics` ignores case in file names.
pub(super) fn ignores_case(topics: &Path) -> Result<bool, DataDirError> {
    use std::os::unix::fs::MetadataExt;
    let name = partition::PartitionName::metadata().to_string();
    let other = name.to_uppercase();
    let identity = |name: &str| {
        let found = fs::metadata(topics.join(name));
        found.map(|found| (found.dev(), found.ino()))
    };
    let (Ok(there), Ok(other_there)) = (identity(&name), identity(&other)) else {
        return Ok(false);
    };
    // Some shared file systems report two inode numbers for the same directory, but list it only once.
    Ok(there == other_there || !files::list(topics)?.contains(&other))
}
