//! Fills a new partition from the log of another one, with the same offsets.
//!
//! - Only committed records are copied, without their producers. Batches without records take the other offsets.
//! - Each step names the leadership and the end that it expects, so a late or repeated one has no effect.
//! - The progress is in the new log, which has a *bookmark* from before its first batch until the import is finished. A log with
//!   offsets and without a bookmark takes no import.

mod aborts;
mod batch;
mod replica;
mod source;
#[cfg(test)]
mod tests;

pub use crate::mirrors::{BOOKMARK_BYTES_MAX, InvalidStep, MirrorMark, MirrorState, MirrorStep};
pub use batch::ImportedBatch;
pub use source::{InvalidSource, Pass, SourceLog};

use std::sync::Arc;

use crate::queues::Update;
use crate::{LogIndex, Offset, Term, Tier};

/// A request to the leader of the new partition.
#[derive(Debug)]
pub struct Import {
    /// It has no effect anywhere else.
    pub at: ImportPosition,
    /// What to append.
    pub step: ImportStep,
}

/// The end of a leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ImportPosition {
    /// The term of the leader.
    pub term: Term,
    /// The offset of the next record.
    pub end: Offset,
}

/// See [`Import`].
#[derive(Debug)]
pub enum ImportStep {
    /// Batches with consecutive offsets, and the [bookmark](SourceLog::bookmark) after them.
    Batches(Vec<ImportedBatch>, LogIndex),
    /// The leader links an amendment to the previous update.
    Outcomes(Update),
    /// Borrows the tier of the old log. The new one must have reached its end, and must not start after that.
    Tier(Arc<Tier>),
    /// Removes the bookmark.
    Finish,
    /// A step of a mirror, which has its mark in the place of the bookmark.
    Mirror(MirrorStep),
}

/// How far an import has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImportState {
    /// With the bookmark, which is 0 in a new log.
    Open(ImportPosition, LogIndex),
    /// The log takes no import, and that is committed.
    Finished,
}
