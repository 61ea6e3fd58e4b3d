//! Blocks after the end of a file, which ensure that its buffered appends can be written.
//!
//! They change the length of the file only for direct writes, since a start after a crash reads the zeros. A truncation releases them.

use std::fs::{File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;

use crate::limits::{ALLOCATION_APPENDS, ALLOCATION_STEP_MAX, ALLOCATION_STEP_MIN};

/// The size of a block of most file systems, in bytes.
const BLOCK_BYTES: u64 = 4096;

/// What a file has allocated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Allocation {
    None,
    /// It may have blocks after its end, and certainly has those before this position.
    UpTo(u64),
    /// The file system cannot promise the space for a later write.
    Unsupported,
}

impl Allocation {
    /// A process that was killed has not released its blocks.
    pub(super) fn found(file: &Metadata) -> Self {
        if file.blocks() * 512 >= file.len() + ALLOCATION_STEP_MIN {
            return Self::UpTo(0);
        }
        Self::None
    }

    pub(super) fn end(self) -> u64 {
        match self {
            Self::UpTo(end) => end,
            Self::None | Self::Unsupported => 0,
        }
    }

    /// Allocates the blocks from `start` to `end`.
    pub(super) fn extend(&mut self, file: &File, start: u64, end: u64) {
        *self = match allocate(file, start, end - start) {
            Ok(()) => Self::UpTo(end),
            Err(error) if error.kind() == io::ErrorKind::Unsupported => Self::Unsupported,
            // Some of the blocks may have been allocated.
            Err(_) => Self::UpTo(self.end()),
        };
    }
}

/// The end of the blocks for an append of `bytes` that ends at `aim`. Short stores waste little, and long ones need few calls.
///
/// A step ends two appends after a multiple of a power of two. Most segments are full there, so their roll has next to nothing to release.
pub(super) fn end_for(aim: u64, bytes: u64) -> u64 {
    let step = (bytes * ALLOCATION_APPENDS).max(aim / 2);
    let step = 1 << step.clamp(ALLOCATION_STEP_MIN, ALLOCATION_STEP_MAX).ilog2();
    (aim.next_multiple_of(step) + 2 * bytes).next_multiple_of(BLOCK_BYTES)
}

/// Whether a write may need free space although the file has blocks there, be they allocated or written with zeros.
#[cfg(target_os = "linux")]
pub(super) fn copies_on_write(file: &File) -> bool {
    use rustix::fs::{FsWord, fstatfs};
    /// btrfs, ZFS and bcachefs.
    #[allow(overflowing_literals, reason = "the type is signed on 32-bit systems")]
    const COPY_ON_WRITE: [FsWord; 3] = [0x9123_683e, 0x2fc1_2fc1, 0xca45_1a4e];
    fstatfs(file).map_or(true, |stat| COPY_ON_WRITE.contains(&stat.f_type))
}

/// APFS does.
#[cfg(not(target_os = "linux"))]
pub(super) fn copies_on_write(_file: &File) -> bool {
    true
}

#[cfg(target_os = "linux")]
fn allocate(file: &File, position: u64, length: u64) -> io::Result<()> {
    use rustix::fs::{FallocateFlags, fallocate};
    Ok(fallocate(
        file,
        FallocateFlags::KEEP_SIZE,
        position,
        length,
    )?)
}

#[cfg(not(target_os = "linux"))]
fn allocate(_file: &File, _position: u64, _length: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Extends the file to the end of the range, whose blocks it has already.
#[cfg(target_os = "linux")]
pub(super) fn lengthen(file: &File, range: Range<u64>) -> io::Result<()> {
    let flags = rustix::fs::FallocateFlags::empty();
    Ok(rustix::fs::fallocate(
        file,
        flags,
        range.start,
        range.end - range.start,
    )?)
}

#[cfg(not(target_os = "linux"))]
pub(super) fn lengthen(_file: &File, _range: Range<u64>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segment_of_a_usual_size_takes_few_steps_and_leaves_few_blocks() {
        let bytes = 16_600;
        let mut length = 0;
        let mut end = 0;
        let mut steps = 0;
        while length < 16 << 20 {
            length += bytes;
            if length > end {
                end = end_for(length, bytes);
                steps += 1;
            }
        }
        assert!(steps <= 12 && end - length < 3 * bytes, "{steps} {end}");
    }
}
