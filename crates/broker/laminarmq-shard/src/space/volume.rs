//! The file system of a data directory, as the keeper sees it.

use super::limits::{RESERVE_BYTES_MAX, RESERVE_BYTES_MIN, RESERVE_PART};
use std::io;
use std::path::Path;

/// Free and total size of a file system, in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Measure {
    pub free: u64,
    pub total: u64,
}

impl Measure {
    /// The size of the margin in bytes. The reserve has at least this size when it is full.
    pub fn margin(self) -> u64 {
        (self.total / RESERVE_PART).clamp(RESERVE_BYTES_MIN, RESERVE_BYTES_MAX)
    }
}

/// A file system with a reserve of blocks, which no other writer can take, and one of inodes.
pub trait Volume: Send + Sync {
    fn path(&self) -> &Path;

    fn measure(&self) -> io::Result<Measure>;

    /// `u64::MAX` if the file system has no limit.
    fn free_inodes(&self) -> u64;

    /// `None`: the file system cannot reserve space.
    fn reserved_bytes(&self) -> Option<u64>;

    /// Shrinks the reserve, or lets it grow if all of the difference is free.
    fn resize_reserve(&self, bytes: u64);

    /// Gives the reserve the blocks that it has lost, as far as they are free.
    fn verify_reserve(&self);

    fn reserve_inodes(&self);

    /// Frees a few inodes if there are hardly any.
    fn release_inodes(&self);

    /// Asks for an early call of [`Keeper::check_free_space`](super::Keeper::check_free_space). It must not block.
    fn request_check(&self);
}
