//! What a client has read from files that may be renewed while it runs.

use super::{Pem, TlsError, files_in};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// Differs after a file was written or replaced. Tools can keep the time of modification, but not that of the last change.
#[derive(Debug, PartialEq, Eq)]
struct Revision {
    inode: u64,
    bytes: u64,
    changed: (i64, i64),
}

#[derive(Debug)]
pub(super) struct Followed<T> {
    pub(super) value: T,
    paths: Vec<PathBuf>,
    /// From before the value was read.
    revisions: Option<Vec<Revision>>,
}

impl<T> Followed<T> {
    pub(super) fn new(
        sources: &[&Option<Pem>],
        load: impl FnOnce() -> Result<T, TlsError>,
    ) -> Result<Self, TlsError> {
        let paths = sources.iter().filter_map(|it| it.as_ref()?.path());
        let paths = Vec::from_iter(paths.map(Path::to_owned));
        let revisions = revisions(&paths);
        Ok(Self {
            value: load()?,
            paths,
            revisions,
        })
    }

    /// Returns whether the value was replaced. It stays while the files are invalid, as between the writes of a key and
    /// its certificate.
    pub(super) fn refresh(&mut self, load: impl FnOnce() -> Result<T, TlsError>) -> bool {
        let current = revisions(&self.paths);
        if current.is_none() || current == self.revisions {
            return false;
        }
        let Ok(value) = load() else { return false };
        self.value = value;
        self.revisions = current;
        true
    }
}

/// `None` if a file is missing, or is a pipe, which can be read only once.
fn revisions(paths: &[PathBuf]) -> Option<Vec<Revision>> {
    let mut files = Vec::new();
    for path in paths {
        if path.is_dir() {
            files.extend(files_in(path).ok()?);
        } else {
            files.push(path.clone());
        }
    }
    files.iter().map(|it| revision(it)).collect()
}

fn revision(file: &Path) -> Option<Revision> {
    let metadata = file.metadata().ok().filter(|it| it.is_file())?;
    Some(Revision {
        inode: metadata.ino(),
        bytes: metadata.len(),
        changed: (metadata.ctime(), metadata.ctime_nsec()),
    })
}
