//! Syncs directories, which makes the names in them durable.

use std::fs::File;
use std::io;
use std::sync::Once;

use rustix::io::Errno;

use crate::error::FailedSync;

/// Errors that mean that the file system cannot sync directories. Any other error is a failed sync.
const UNSUPPORTED: [Errno; 8] = [
    Errno::INVAL,
    Errno::BADF,
    Errno::NOSYS,
    Errno::NOTSUP,
    Errno::OPNOTSUPP,
    Errno::ISDIR,
    Errno::ACCESS,
    Errno::PERM,
];

/// Syncs a directory, so that the creation, renaming or removal of files in it survives a power loss.
///
/// Some shared and virtual file systems cannot sync a directory. This is not an error; a warning is logged once.
///
/// # Errors
///
/// If the sync failed.
pub fn sync_directory(directory: &File) -> io::Result<()> {
    static WARNING: Once = Once::new();
    match directory.sync_all() {
        Err(error) if is_unsupported(&error) => {
            WARNING.call_once(|| {
                tracing::warn!(
                    %error,
                    "the file system cannot sync directories: a power loss may undo the latest creation, rename or removal of \
                     a file; keep the data on a local disk to avoid that"
                );
            });
            Ok(())
        }
        result => result.map_err(FailedSync::mark),
    }
}

fn is_unsupported(error: &io::Error) -> bool {
    let errno = Errno::from_io_error(error);
    errno.is_some_and(|errno| UNSUPPORTED.contains(&errno))
}

#[cfg(test)]
mod tests;
