//! Keeps the space that a deletion needs on a full disk: the last segment can be deleted only after its successor was created.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;

use rustix::fs::{FallocateFlags, fallocate, statvfs};
use rustix::io::Errno;

use super::limits::{RESERVE_FILE_BYTES_MAX, RESERVE_FILE_BYTES_MIN};

/// A segment takes two inodes.
const FILES: [&str; 2] = ["stream.reserve-0", "stream.reserve-1"];

/// The size of each file for a stream of this size. An empty stream has nothing to delete, and a small one little.
pub(super) fn file_bytes_for(stream_bytes: u64) -> u64 {
    match stream_bytes {
        0 => 0,
        RESERVE_FILE_BYTES_MAX.. => RESERVE_FILE_BYTES_MAX,
        _ => stream_bytes.next_power_of_two().max(RESERVE_FILE_BYTES_MIN),
    }
}

/// Extends the files to this size, as far as they fit.
pub(super) fn refill(dir: &Path, file_bytes: u64) {
    for path in FILES.map(|name| dir.join(name)) {
        let length = fs::metadata(&path).map_or(0, |file| file.len());
        if length < file_bytes && extend(&path, length, file_bytes).is_err() && length == 0 {
            let _ = fs::remove_file(path);
        }
    }
}

fn extend(path: &Path, from: u64, to: u64) -> io::Result<()> {
    let mut file = File::options().append(true).create(true).open(path)?;
    let extended = match fallocate(&file, FallocateFlags::empty(), from, to - from) {
        Err(error) if error != Errno::NOSPC => {
            io::copy(&mut io::repeat(0).take(to - from), &mut file).map(drop)
        }
        allocated => allocated.map_err(Into::into),
    };
    extended.inspect_err(|_| drop(file.set_len(from)))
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
