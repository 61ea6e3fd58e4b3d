//! Checks of the directories that the operator has named.

use super::error::RecoverError;
use laminarmq_broker_node::disk::data_dir::DataDirError;
use std::path::{Path, PathBuf};

/// Converts the error of a locked directory: it is one of the old ones, and a broker runs there.
pub(super) fn running(error: DataDirError) -> RecoverError {
    match error {
        DataDirError::InUse { path, pid } => RecoverError::Running { path, pid },
        error => error.into(),
    }
}

/// The absolute path of an existing directory, or of a new one in an existing one.
pub(super) fn absolute(path: &Path) -> PathBuf {
    let resolved = path.canonicalize().ok().or_else(|| {
        let name = path.file_name()?;
        let parent = path
            .parent()
            .filter(|parent| !parent.as_os_str().is_empty());
        Some(absolute(parent.unwrap_or(Path::new("."))).join(name))
    });
    resolved.unwrap_or_else(|| path.to_owned())
}

/// The free space for a directory, which may not exist yet.
pub(super) fn free_bytes(path: &Path) -> Result<u64, RecoverError> {
    let existing = path
        .ancestors()
        .find(|it| it.exists())
        .unwrap_or(Path::new("."));
    let stat = rustix::fs::statvfs(existing)
        .map_err(|error| RecoverError::io("look at", path, error.into()))?;
    Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
}
