//! The journal of a node: one sync makes the small appends of many logs durable (ADR 0033).
//!
//! - A frame is written only after the one before it was synced. So only the last one can be a partial write.
//! - A part is released only after the stores with copies in it were written and synced, and before the part that follows it.
//! - The newest part always has allocated space to revoke the copies of every log.
//! - On a file system that copies on write, that space is no guarantee. If a frame does not fit, the stores are synced instead, and all
//!   parts are released.
//! - A released part stays in its file until it is overwritten. After an [erasure](Journal::erase), no file has a copy from before it.
//! - After any other failed write, and after a failed sync, nothing is written again.

mod checkpoint;
mod format;
mod frame;
mod group_map;
mod part_file;
mod pieces;
mod replay;
#[cfg(test)]
mod tests;
mod writer;

use std::io;

use laminarmq::ReadAt;

use crate::StateWriteError;

pub use checkpoint::Checkpoint;
pub use part_file::{Extended, Extension};
pub use pieces::{DiskWork, PieceLimits, PieceSchedule, PieceWrites};
pub use replay::{JournalContents, JournaledLog, Replayed};
pub use writer::{Journal, JournalLimits};

/// The names of the two files, in the data directory.
pub const JOURNAL_FILES: [&str; 2] = ["journal-0", "journal-1"];

type Written<T = ()> = Result<T, StateWriteError>;

fn failed(action: &'static str) -> impl FnOnce(io::Error) -> StateWriteError {
    move |cause| StateWriteError::new(action, cause).in_file("journal")
}

/// A file of the journal, or the store of a segment.
pub trait JournalFile: ReadAt {
    /// The length in bytes.
    fn length(&self) -> io::Result<u64>;
    /// Writes all bytes at a position, which is not past the end.
    fn write_at(&mut self, position: u64, bytes: &[u8]) -> io::Result<()>;
    /// Writes a frame that is [aligned](laminarmq::DirectFile::ALIGNMENT) for a direct write. The file has its first `head` bytes already.
    fn write_blocks(&mut self, position: u64, blocks: &[u8], head: usize) -> io::Result<()> {
        self.write_at(position + head as u64, &blocks[head..])
    }
    /// Makes the content and the length durable.
    fn sync(&mut self) -> io::Result<()>;
}

/// The directory of the journal.
pub trait JournalFs {
    /// An open file.
    type File: JournalFile;
    /// Opens a file for reading; `None` if it does not exist.
    fn open(&self, name: &str) -> io::Result<Option<Self::File>>;
    /// Creates a file or empties it, durably. `None`: the space or the descriptors do not allow that now.
    fn create(&mut self, name: &str) -> io::Result<Option<Self::File>>;
    /// Empties a file durably. It stays, because a missing file counts as lost.
    fn clear(&mut self, name: &str) -> io::Result<()>;
    /// Replaces at least the first 1024 bytes of a file with zeros, atomically and durably, although the disk is full.
    fn erase_header(&mut self, file: &mut Self::File) -> io::Result<()>;
    /// Whether the journal may take this many more bytes of the disk.
    fn has_room(&self, bytes: u64) -> bool;
}
