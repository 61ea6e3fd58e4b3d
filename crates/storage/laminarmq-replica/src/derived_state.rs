//! The interface of state that is a function of a partition's log, such as that of producers and of transactions.
//!
//! - It follows the end of the log, not the commit index, so that a leader can check proposals against it.
//! - A checkpoint in the log replaces it on every replica. It is rebuilt from the newest checkpoint and the entries after that.
//! - A truncation undoes entries exactly. If that is not possible, the state is rebuilt.

use laminarmq_kafka::batch::BatchHeader;

use crate::{EntryKind, LogIndex, Payload};

/// An entry that is appended to the log, or read from it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry<'a> {
    pub(crate) index: LogIndex,
    pub(crate) kind: EntryKind,
    pub(crate) flags: u8,
    pub(crate) payload: &'a Payload,
    /// Set for a batch.
    pub(crate) header: Option<&'a BatchHeader>,
}

/// The entry at this index is not what its kind and its flags say.
#[derive(Clone, Copy, Debug)]
pub(crate) struct InvalidEntry {
    pub(crate) index: LogIndex,
    pub(crate) what: &'static str,
}

/// See the module documentation.
pub(crate) trait DerivedState {
    /// Its part of a decoded checkpoint.
    type Checkpoint
    where
        Self: Sized;

    /// Whether it depends on such entries. A rebuild does not read the bytes of others.
    fn depends_on(&self, kind: EntryKind, flags: u8) -> bool;

    /// Applies the next entry on which it depends.
    fn apply(&mut self, entry: &Entry<'_>) -> Result<(), InvalidEntry>;

    /// Undoes the entries from `from` on. Returns false if it cannot; it must then be rebuilt.
    #[must_use]
    fn undo(&mut self, from: LogIndex) -> bool;

    /// The entries up to `last` are committed, and will not be undone.
    fn settle(&mut self, last: LogIndex);

    /// The entries up to `last` were read from the log. They cannot be undone, and may not be committed.
    fn rebuilt(&mut self, last: LogIndex);

    /// The `Ready` is processed: proposed entries are now in the log, or were dropped.
    fn end_ready(&mut self);

    /// Appends its part of a checkpoint.
    fn write_checkpoint(&self, out: &mut Vec<u8>);

    /// Replaces it with the checkpoint in the entry at `index`.
    fn load_checkpoint(&mut self, index: LogIndex, checkpoint: Self::Checkpoint)
    where
        Self: Sized;
}
