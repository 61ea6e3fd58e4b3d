//! Reads of a log of commands by consumers. Commands have no offsets of their own, so each entry gets a fixed range of them,
//! which follows from its index. The caller converts the entries to records within these ranges.

use std::ops::Range;

use laminarmq::{LogEnv, ReadError, ReadPlan, poll_ready};

use crate::replica::Replica;
use crate::{FetchError, FetchQuery, LogIndex, Offset};

/// Number of offsets per entry. Consumers store offsets, so it never changes.
pub const OFFSETS_PER_COMMAND: u64 = 1 << 16;

/// The offsets of an entry of a log of commands. The first entry has index 1.
#[must_use]
pub fn command_offsets(index: LogIndex) -> Range<Offset> {
    let end = index.get().saturating_mul(OFFSETS_PER_COMMAND);
    Offset(end.saturating_sub(OFFSETS_PER_COMMAND))..Offset(end)
}

impl<E: LogEnv> Replica<E> {
    /// The offsets that consumers may request. A log of commands always starts at 0: as in a compacted topic, a checkpoint
    /// supersedes the entries before it.
    pub fn readable_offsets(&self) -> Range<Offset> {
        if !self.config.state_machine {
            self.start_offset()..self.high_watermark()
        } else if self.config.hides_commands || self.is_unused() {
            Offset(0)..Offset(0)
        } else {
            Offset(0)..command_offsets(self.visible).end
        }
    }

    /// Whether the log has only the no-ops with which leaders start their terms. Consumers see it as empty.
    fn is_unused(&self) -> bool {
        self.consensus
            .store()
            .terms()
            .has_only_first_entries(self.visible)
    }

    /// The offset of the first record that consumers get after the entry at `index`.
    pub(super) fn readable_after(&self, index: LogIndex) -> Result<Offset, ReadError> {
        if self.config.state_machine {
            Ok(command_offsets(index).end)
        } else {
            self.offset_after(index)
        }
    }

    /// Plans to read the committed entries from the one that has the requested offset, or from the start of the log.
    pub(super) fn plan_commands(
        &self,
        query: &FetchQuery,
    ) -> Result<Option<ReadPlan<E>>, FetchError> {
        let offset = query.offset;
        let Range { start, end } = self.readable_offsets();
        // In earlier versions an unused log had offsets, and consumers may have stored them.
        if offset > command_offsets(self.visible).end {
            return Err(FetchError::OutOfRange { offset, start, end });
        }
        let first = (offset.get() / OFFSETS_PER_COMMAND + 1).max(self.start.index.get());
        let entries = first..self.visible.get() + 1;
        if entries.is_empty() || offset >= end {
            return Ok(None);
        }
        Ok(Some(poll_ready(self.log().plan(entries, query.max_bytes))?))
    }
}
