//! Entries that are appended to a log after a restore or a loss, without a leader.

use std::ops::Range;

use laminarmq_kafka::batch::BatchHeader;

use crate::{EntryKind, Offset, Term};

/// An entry that a recovery appends to a log while no replica has it open. It has no flags and no timestamp.
#[derive(Debug, Clone)]
pub struct FinalEntry {
    /// Its kind.
    pub kind: EntryKind,
    /// Its key in the log.
    pub offset: Offset,
    /// Its payload.
    pub value: Vec<u8>,
}

impl FinalEntry {
    /// A command for the state machine of the log.
    #[must_use]
    pub fn command(value: Vec<u8>) -> Self {
        Self {
            kind: EntryKind::Command,
            offset: Offset(0),
            value,
        }
    }

    /// Skips these offsets as if compaction had removed them. The batch without records moves consumers to the end.
    #[must_use]
    pub fn gap(offsets: Range<Offset>, term: Term) -> Vec<Self> {
        if offsets.is_empty() {
            return Vec::new();
        }
        let last = offsets.end.get() - 1;
        let batch = BatchHeader::empty_batch(last.cast_signed(), 0, term.leader_epoch());
        vec![
            Self {
                kind: EntryKind::Filler,
                offset: offsets.start,
                value: Vec::new(),
            },
            Self {
                kind: EntryKind::Data,
                offset: Offset(last),
                value: batch.to_vec(),
            },
        ]
    }
}
