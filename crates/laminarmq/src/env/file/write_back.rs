//! Starts the write-back of a file. The syncs of many files take a third less time if the disk has all their writes at once.

use std::fs::File;

/// The call does not wait, so it does not consume the error that the next sync must report.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "rustix does not have this call")]
pub(super) fn start(file: &File) {
    use std::os::fd::AsRawFd;
    // SAFETY: the call takes no pointers, and the descriptor is open while the file is borrowed.
    unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WRITE) };
}

#[cfg(not(target_os = "linux"))]
pub(super) fn start(_file: &File) {}

/// Drops the cached pages of a file after a failed sync. Linux keeps those that it could not write and marks them as clean, so the next
/// open would take them for durable.
pub(crate) fn forget_pages(file: &File) {
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
    #[cfg(not(target_os = "linux"))]
    let _ = file;
}
