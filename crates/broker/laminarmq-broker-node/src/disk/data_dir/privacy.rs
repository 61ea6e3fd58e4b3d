//! Keeps the other users of the machine out of a data directory, whatever the umask is.
//!
//! - Others may search the directory and `security/`, to reach the public certificates. They may list neither.
//! - Every other entry of these two is created without rights for others, and a start closes those that have any.
//! - Deeper files are protected by their directories, so the time of a start does not depend on their number.

use super::error::DataDirError;
use super::files;
use super::names::{SECURITY, TOPICS, is_of_volume};
use crate::disk::authority_files::PUBLIC_FILES;
use laminarmq_security::permissions;
use std::fs;
use std::path::{Path, PathBuf};

/// Creates a data directory. The operator has chosen who may search one that exists.
pub(super) fn create_root(root: &Path) -> Result<(), DataDirError> {
    if root.exists() {
        files::create_dir_all(root)
    } else {
        create_searchable(root)
    }
}

pub(super) fn create_searchable(path: &Path) -> Result<(), DataDirError> {
    files::create_dir_all(path)?;
    // Some file systems have no permissions.
    let _ = permissions::allow_only_search(path);
    Ok(())
}

/// Creates a directory in a data directory, unless it exists.
pub(super) fn create_closed(path: &Path) -> Result<(), DataDirError> {
    files::create_dir_all(path)?;
    // `close_all` warns if this fails.
    let _ = permissions::close(path);
    Ok(())
}

/// Closes what an earlier version, a copy or an operator has left open. It only warns of a failure, because some file systems have
/// no permissions.
pub(super) fn close_all(root: &Path) {
    let security = root.join(SECURITY);
    for directory in [root, &security] {
        // A mount point may belong to another user. Then others see only the names of its entries.
        let _ = permissions::forbid_listing(directory);
    }
    let mut paths = entries(root, |name| name == SECURITY || is_of_volume(name));
    paths.extend(entries(&security, |name| PUBLIC_FILES.contains(&name)));
    // It may be a link to another disk.
    paths.extend(root.join(TOPICS).canonicalize());
    let mut was_open = false;
    let mut first_failure = None;
    for path in paths {
        match permissions::close(&path) {
            Ok(has_changed) => was_open |= has_changed,
            Err(error) => first_failure = first_failure.or(Some((path, error))),
        }
    }
    if let Some((path, error)) = first_failure {
        tracing::warn!(
            path = %path.display(),
            %error,
            "cannot close the data directory to other users; run `chmod -R o=` on this path as its owner, or mount it without rights for them"
        );
    } else if was_open {
        tracing::info!(
            path = %root.display(),
            "closed the data directory to other users; add those who must read it to the group of its files"
        );
    }
}

fn entries(directory: &Path, is_exempt: impl Fn(&str) -> bool) -> Vec<PathBuf> {
    let all = fs::read_dir(directory).into_iter().flatten().flatten();
    all.filter(|entry| !entry.file_name().to_str().is_some_and(&is_exempt))
        .map(|entry| entry.path())
        .collect()
}
