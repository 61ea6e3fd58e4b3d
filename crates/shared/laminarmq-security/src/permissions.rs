//! Keeps the other users of a machine out of files. The rights of the owner and of the group are left to the umask and the operator.
//!
//! A closed directory protects all that is in it. In a directory that others may search, they can open a file by its name, so each
//! entry must be closed itself.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

/// The mode with which to create a file.
pub const FILE_MODE: u32 = 0o660;
/// The mode with which to create a directory.
pub const DIRECTORY_MODE: u32 = 0o770;

/// The rights of users who are neither the owner nor in the group.
pub const OTHERS: u32 = 0o007;
/// Their rights to list and to change a directory.
const OTHERS_READ_WRITE: u32 = 0o006;
/// The right of the group and of others to search a directory.
const SEARCH: u32 = 0o011;

/// Takes all rights of others from a file or a directory, and returns whether they had any. A symbolic link is left alone.
///
/// If a directory cannot be changed, such as a mount point of another user, its entries are closed instead.
///
/// # Errors
///
/// The first error, if something stays open. The remaining entries are closed all the same.
pub fn close(path: &Path) -> io::Result<bool> {
    let error = match close_itself(path) {
        Ok(was_open) => return Ok(was_open),
        Err(error) => error,
    };
    let Ok(entries) = fs::read_dir(path) else {
        return Err(error);
    };
    let mut outcome = Ok(false);
    for entry in entries {
        let closed = entry.and_then(|entry| close_itself(&entry.path()));
        outcome = outcome.and_then(|was_open| Ok(closed? || was_open));
    }
    outcome
}

fn close_itself(path: &Path) -> io::Result<bool> {
    let closed = fs::symlink_metadata(path).and_then(|found| {
        let is_open = !found.is_symlink() && found.mode() & OTHERS != 0;
        if is_open {
            set_mode(path, found.mode() & !OTHERS)?;
        }
        Ok(is_open)
    });
    match closed {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        closed => closed,
    }
}

/// Leaves others at most the right to search a directory, which they need to reach a public file in it.
pub fn forbid_listing(directory: &Path) -> io::Result<()> {
    let mode = directory.metadata()?.mode();
    if mode & OTHERS_READ_WRITE == 0 {
        return Ok(());
    }
    set_mode(directory, mode & !OTHERS_READ_WRITE)
}

/// As [`forbid_listing`], and gives all users the right to search the directory, whatever the umask was.
pub fn allow_only_search(directory: &Path) -> io::Result<()> {
    let mode = directory.metadata()?.mode();
    set_mode(directory, (mode & !OTHERS_READ_WRITE) | SEARCH)
}

/// `mode` may have the bits of the file's type. The setgid bit is kept.
fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, Permissions::from_mode(mode & 0o7777))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closing_keeps_the_rights_of_the_group_and_follows_no_link() {
        let root = tempfile::tempdir().unwrap();
        let [directory, link] = ["directory", "link"].map(|name| root.path().join(name));
        fs::create_dir(&directory).unwrap();
        std::os::unix::fs::symlink(&directory, &link).unwrap();
        set_mode(&directory, 0o2777).unwrap();
        let mode = || directory.metadata().unwrap().mode() & 0o7777;
        let before = mode();

        assert!(!close(&link).unwrap());
        assert_eq!(mode(), before);
        assert!(close(&directory).unwrap());
        assert_eq!(mode(), before & !OTHERS);
        assert!(!close(&directory).unwrap());
    }
}
