//! Keeps the space that a deletion needs on a full disk: the last segment can be deleted only after its successor was created.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::io::Errno;

use super::limits::RESERVE_FILE_BYTES;

/// A segment takes two inodes.
const FILES: [&str; 2] = ["stream.reserve-0", "stream.reserve-1"];

/// Creates the missing files, as far as they fit.
pub(super) fn refill(dir: &Path) {
    for path in FILES.map(|name| dir.join(name)) {
        let is_full = fs::metadata(&path).is_ok_and(|file| file.len() >= RESERVE_FILE_BYTES as u64);
        if !is_full && allocate(&path).is_err() {
            let _ = fs::remove_file(path);
        }
    }
}

fn allocate(path: &Path) -> io::Result<()> {
    let mut file = File::create(path)?;
    match fallocate(&file, FallocateFlags::empty(), 0, RESERVE_FILE_BYTES as u64) {
        Err(error) if error != Errno::NOSPC => file.write_all(&vec![0; RESERVE_FILE_BYTES]),
        allocated => Ok(allocated?),
    }
}

pub(super) fn release(dir: &Path) {
    for path in FILES.map(|name| dir.join(name)) {
        // XFS frees the blocks of a removed file later, but those of a truncated one at once.
        let _ = File::options().write(true).truncate(true).open(&path);
        let _ = fs::remove_file(path);
    }
}

/// The free space of the file system in bytes, if it is known.
pub(super) fn free_bytes(dir: &Path) -> Option<u64> {
    let disk = statvfs(dir).ok().filter(|disk| disk.f_blocks > 0)?;
    Some(disk.f_bavail.saturating_mul(disk.f_frsize))
}
