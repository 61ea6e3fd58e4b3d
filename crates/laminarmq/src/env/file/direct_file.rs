//! Writes that bypass the page cache. A new page of that cache costs more processor time than all else that a broker does with its bytes.

use std::fs::File;
use std::io::{self, IoSlice};
use std::path::Path;

use super::calls::Direct;
use super::local::write_all;

/// A second descriptor of an open file, for direct writes. The first one serves for reads and syncs, and for the writes that this
/// one rejects.
#[derive(Debug, Default)]
pub struct DirectFile(Option<File>);

impl DirectFile {
    /// The position of a direct write, and the address and the length of each buffer, must be multiples of this.
    pub const ALIGNMENT: usize = 4096;

    /// Opens `path` if it is still the name of `file`, a descriptor is free, and the file system has direct writes.
    #[must_use]
    pub fn open(path: &Path, file: &File) -> Self {
        Self(open_direct(path, file))
    }

    /// Writes all buffers at `position`. They are not durable before `file` is synced.
    ///
    /// # Errors
    ///
    /// Any error of the operating system. A part of the bytes may have been written.
    pub fn write_at(
        &self,
        file: &File,
        mut position: u64,
        mut slices: &mut [IoSlice<'_>],
    ) -> io::Result<()> {
        while let Some(direct) = self.0.as_ref().filter(|_| !slices.is_empty()) {
            match rustix::io::retry_on_intr(|| rustix::io::pwritev(direct, slices, position)) {
                // The disk needs a larger alignment, or the rest of a partial write has none.
                Ok(0) | Err(rustix::io::Errno::INVAL) => break,
                Ok(written) => {
                    position += written as u64;
                    IoSlice::advance_slices(&mut slices, written);
                }
                Err(error) => return Err(error.into()),
            }
        }
        write_all::<Direct>(file, position, slices).1
    }
}

#[cfg(target_os = "linux")]
fn open_direct(path: &Path, file: &File) -> Option<File> {
    use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
    let mut options = File::options();
    let direct = options
        .write(true)
        .custom_flags(libc::O_DIRECT)
        .open(path)
        .ok()?;
    let identity = |file: &File| file.metadata().map(|found| (found.dev(), found.ino())).ok();
    (identity(&direct)? == identity(file)?).then_some(direct)
}

#[cfg(not(target_os = "linux"))]
fn open_direct(_path: &Path, _file: &File) -> Option<File> {
    None
}
