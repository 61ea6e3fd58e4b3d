//! Tells a search which parts of the log to read, so that it skips the finished jobs between unfinished ones.

use super::Dispatcher;
use crate::queues::limits::{SCAN_BYTES_MAX, SEARCH_GAP_MAX};
use crate::queues::request::Candidates;
use laminarmq::LogEnv;
use laminarmq_replica::{FetchError, Offset, Replica};
use std::ops::Range;

impl Dispatcher {
    pub(super) fn plan_search<E: LogEnv>(
        &self,
        from: Offset,
        replica: &Replica<E>,
    ) -> Result<Option<Box<Candidates<E>>>, FetchError> {
        let from = from.max(replica.start_offset());
        let high_watermark = replica.high_watermark();
        let timetables = self.timetables.all().values();
        let next = timetables
            .map(|timetable| timetable.offsets.clone())
            .chain(self.jobs_in_memory_from(from))
            .chain([self.cursor..high_watermark])
            .map(|offsets| offsets.start.max(from)..offsets.end)
            .filter(|offsets| !offsets.is_empty())
            .min_by_key(|offsets| offsets.start);
        let Some(offsets) = next else {
            return Ok(None);
        };
        let (read, end) = replica.fetch_range(offsets.clone(), SCAN_BYTES_MAX)?;
        Ok(Some(Box::new(Candidates {
            offsets: offsets.start..end,
            read,
            is_last: end >= high_watermark,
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
