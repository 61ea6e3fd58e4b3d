//! What the kernel knows about a file that is to be freed in steps.

use std::ffi::c_int;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;

/// The size of a step. `None` on other file systems than ext4: a lease may not know all users of their files.
pub(super) fn step_bytes(file: &File) -> Option<u64> {
    const EXT4: rustix::fs::FsWord = 0xef53;
    (rustix::fs::fstatfs(file).ok()?.f_type == EXT4).then(folio_bytes_max)
}

/// A folio is aligned to its size, and covers at most one page table: 2 MiB with pages of 4 KiB.
pub(super) fn folio_bytes_max() -> u64 {
    const ENTRY_BYTES: u64 = 8;
    let page = rustix::param::page_size() as u64;
    page / ENTRY_BYTES * page
}

/// The kernel grants a write lease only if the file is not open elsewhere.
pub(super) fn is_only_descriptor(file: &File) -> io::Result<bool> {
    const F_SETSIG: c_int = 10;
    // Opening the file through /proc would signal the holder of the lease. The default signal ends the process; this one is ignored.
    control(file, F_SETSIG, libc::SIGURG)?;
    match control(file, libc::F_SETLEASE, libc::F_WRLCK) {
        Ok(()) => control(file, libc::F_SETLEASE, libc::F_UNLCK).map(|()| true),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(false),
        Err(error) => Err(error),
    }
}

#[expect(unsafe_code, reason = "rustix does not have leases")]
fn control(file: &File, command: c_int, argument: c_int) -> io::Result<()> {
    // SAFETY: the commands of this module take no pointers, and the descriptor is open while the file is borrowed.
    match unsafe { libc::fcntl(file.as_raw_fd(), command, argument) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(()),
    }
}
