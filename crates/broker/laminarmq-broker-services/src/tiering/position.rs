//! The key of the cache, of its readers and of its failures.

use laminarmq_replica::{GroupId, Offset};

/// An offset of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) group: GroupId,
    pub(super) offset: Offset,
}

impl Position {
    /// Another offset of the same partition.
    pub(super) fn at(self, offset: Offset) -> Self {
        Self { offset, ..self }
    }
}
