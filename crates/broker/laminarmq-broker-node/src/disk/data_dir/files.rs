//! File and directory operations of the data directory, each with the required syncs.

use super::error::DataDirError;
use crate::base::disk_watch::on_path;
use laminarmq::FailedSync;
use laminarmq_security::permissions::FILE_MODE;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

/// Creates the directory `path` and its parents. Each new entry is durable when this returns.
pub(super) fn create_dir_all(path: &Path) -> Result<(), DataDirError> {
    let _watched = on_path("creating", path);
    laminarmq::create_dir_durably(path)
        .map_err(|error| DataDirError::io("create the directory", path, error))
}

pub(super) fn sync_dir(path: &Path) -> Result<(), DataDirError> {
    let _watched = on_path("syncing", path);
    File::open(path)
        .and_then(|dir| laminarmq::sync_directory(&dir))
        .map_err(|error| DataDirError::io("sync the directory", path, error))
}

/// Replaces file `name` in `dir` atomically: after a crash it has either the old or the new content.
pub(super) fn write_whole(dir: &Path, name: &str, content: &[u8]) -> Result<(), DataDirError> {
    write_whole_with(dir, name, |_| Ok(content))
}

/// Like [`write_whole`], with content that depends on the new file.
pub(super) fn write_whole_with<C: AsRef<[u8]>>(
    dir: &Path,
    name: &str,
    content: impl FnOnce(&File) -> io::Result<C>,
) -> Result<(), DataDirError> {
    let path = dir.join(name);
    let _watched = on_path("writing", &path);
    let aside = dir.join(format!("{name}.new"));
    let mut step = "write";
    let write = || {
        let mut options = File::options();
        options.write(true).create(true).truncate(true);
        let mut file = options.mode(FILE_MODE).open(&aside)?;
        let content = content(&file)?;
        file.write_all(content.as_ref())?;
        file.sync_all()
            .map_err(FailedSync::mark)
            .inspect_err(|_| step = "sync")?;
        fs::rename(&aside, &path)
    };
    write().map_err(|error| {
        // If the disk is full, a partial file would keep the remaining space occupied.
        let _ = fs::remove_file(&aside);
        DataDirError::io(step, &path, error)
    })?;
    sync_dir(dir)
}

/// Removes file `name` from `dir`, if it exists.
pub(super) fn remove(dir: &Path, name: &str) -> Result<(), DataDirError> {
    let path = dir.join(name);
    let _watched = on_path("removing", &path);
    match fs::remove_file(&path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(DataDirError::io("remove", &path, error))
        }
        _ => sync_dir(dir),
    }
}

/// Reads a whole file. `None`: it does not exist.
pub(super) fn read_whole(path: &Path) -> Result<Option<Vec<u8>>, DataDirError> {
    match fs::read(path) {
        Ok(content) => Ok(Some(content)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(DataDirError::io("read", path, error)),
    }
}

/// Returns the names in the directory `path`, sorted. Names that are not UTF-8 are skipped: the broker does
/// not create any.
pub(super) fn list(path: &Path) -> Result<Vec<String>, DataDirError> {
    let wrong = |error| DataDirError::io("list", path, error);
    let mut names = Vec::new();
    for entry in fs::read_dir(path).map_err(wrong)? {
        if let Ok(name) = entry.map_err(wrong)?.file_name().into_string() {
            names.push(name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

/// Removes the directory `path` and its contents.
pub(super) fn remove_dir_all(path: &Path) -> Result<(), DataDirError> {
    fs::remove_dir_all(path).map_err(|error| DataDirError::io("remove", path, error))
}
