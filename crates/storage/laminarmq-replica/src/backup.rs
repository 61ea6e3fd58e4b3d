//! Reads of committed entries of every kind, for a backup.

use std::ops::Range;

use laminarmq::{LogEnv, ReadPlan, poll_ready};

use crate::replica::Replica;
use crate::{FetchError, LogIndex, LogStart, Term};

impl<E: LogEnv> Replica<E> {
    /// The start of the log, and the position after its last committed entry. `None` unless this replica leads and knows both.
    pub fn committed_range(&self) -> Option<Range<LogStart>> {
        if !self.leads_in_full() || !self.is_watermark_known() {
            return None;
        }
        let end = LogStart {
            index: LogIndex(self.visible.get() + 1),
            prev_term: self.consensus.store().terms().get(self.visible)?,
            offset: self.high_watermark,
        };
        Some(self.start..end)
    }

    /// Plans a read of the first of these committed entries, and returns the term before them. `None`: this replica lacks them.
    pub fn plan_export(
        &self,
        entries: Range<LogIndex>,
        max_bytes: u64,
    ) -> Result<Option<(Term, ReadPlan<E>)>, FetchError> {
        let (first, end) = (entries.start.get(), entries.end.get());
        if self.install.is_some()
            || entries.start < self.start.index
            || end > self.visible.get() + 1
        {
            return Ok(None);
        }
        let prev_term = self.consensus.store().terms().get(LogIndex(first - 1));
        let plan = poll_ready(self.log().plan(first..end, max_bytes))?;
        Ok(prev_term.map(|term| (term, plan)))
    }
}
