//! Removes all jobs before an offset: for a purge, and after a trim of the log.

use super::{Dispatcher, Served, Step};
use crate::queues::request::Answer;
use laminarmq::LogEnv;
use laminarmq_replica::{LogIndex, Offset, Replica};

impl Dispatcher {
    pub(super) fn purge<E: LogEnv>(
        &mut self,
        end: Offset,
        replica: &mut Replica<E>,
    ) -> Result<Served<E>, Step<E>> {
        let end = end.min(replica.high_watermark());
        self.remove_before(end);
        while let Some(index) = self.timetable_with_jobs_before(end) {
            let mut jobs = self.look_up_timetable(index, replica)?;
            jobs.retain(|job| job.offset >= end);
            self.rewrite_timetable(index, jobs, replica)
                .map_err(Step::Lost)?;
        }
        Ok(Served::AfterCommit(Answer::Done))
    }

    fn timetable_with_jobs_before(&self, end: Offset) -> Option<LogIndex> {
        let mut timetables = self.timetables.all().iter();
        timetables.find_map(|(index, timetable)| (timetable.offsets.start < end).then_some(*index))
    }

    /// Follows the start of the log, which retention moves past the jobs of a plain group, and an operator past any.
    pub(super) fn forget_trimmed(&mut self, start: Offset) {
        if std::mem::replace(&mut self.log_start, start) != start {
            self.totals.dropped += self.remove_before(start);
        }
    }

    /// Returns the number of removed jobs, in which each unread offset counts. Timetables that also have later jobs stay.
    fn remove_before(&mut self, end: Offset) -> u64 {
        let mut count = end.get().saturating_sub(self.cursor.get());
        self.skip_to(end);
        self.touched_end = self.touched_end.max(end);
        self.needs_update |= self.stored_cursor < end;
        for offset in self.jobs.offsets(..end).collect::<Vec<_>>() {
            self.remove(offset);
            count += 1;
        }
        let timetables = self.timetables.all().iter();
        let emptied = timetables
            .filter_map(|(index, timetable)| (timetable.offsets.end <= end).then_some(*index));
        for index in emptied.collect::<Vec<_>>() {
            count += u64::from(self.timetables.remove(index, &mut self.jobs).remaining);
        }
        count
    }
}
