//! Tells a search which parts of the log to read, so that it skips the finished jobs between unfinished ones.

use super::Dispatcher;
use crate::queues::limits::{SCAN_BYTES_MAX, SEARCH_GAP_MAX};
use crate::queues::request::{Candidates, Scope};
use laminarmq::LogEnv;
use laminarmq_replica::{FetchError, Offset, Replica};
use std::ops::Range;

impl Dispatcher {
    /// Must precede the first request.
    pub(crate) fn note_listed_ids<E: LogEnv>(&mut self, replica: &Replica<E>) {
        self.ids_listed_from = replica.job_ids().start().unwrap_or(replica.end_offset());
    }

    pub(super) fn plan_search<E: LogEnv>(
        &self,
        from: Offset,
        scope: Scope,
        replica: &Replica<E>,
    ) -> Result<Option<Box<Candidates<E>>>, FetchError> {
        let from = from.max(replica.start_offset());
        let high_watermark = replica.high_watermark();
        let search_end = match scope {
            Scope::All => high_watermark,
            Scope::Unlisted => {
                high_watermark.min(self.ids_listed_from.max(replica.unlisted_ids_end()))
            }
        };
        let timetables = self.timetables.all().values();
        let next = timetables
            .map(|timetable| timetable.offsets.clone())
            .chain(self.jobs_in_memory_from(from))
            .chain([self.cursor..high_watermark])
            .map(|offsets| offsets.start.max(from)..offsets.end.min(search_end))
            .filter(|offsets| !offsets.is_empty())
            .min_by_key(|offsets| offsets.start);
        let Some(offsets) = next else {
            return Ok(None);
        };
        let (read, end) = replica.fetch_range(offsets.clone(), SCAN_BYTES_MAX)?;
        Ok(Some(Box::new(Candidates {
            offsets: offsets.start..end,
            read,
            is_last: end >= search_end,
        })))
    }

    /// The first of them, up to the first large gap.
    fn jobs_in_memory_from(&self, from: Offset) -> Option<Range<Offset>> {
        let mut offsets = self.jobs.offsets(from..);
        let first = offsets.next()?;
        let mut last = first;
        while let Some(next) = offsets
            .next()
            .filter(|next| next.get() - last.get() < SEARCH_GAP_MAX)
        {
            last = next;
        }
        Some(first..last.next())
    }
}
