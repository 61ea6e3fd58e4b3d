//! Removes all jobs before an offset: for a purge, and before and after a trim of the log.
//!
//! The ids of removed jobs change before the ledger does. So a request that is repeated after a change of leader still finds its jobs.

use super::{Dispatcher, Served, Step};
use crate::queues::request::Answer;
use laminarmq::LogEnv;
use laminarmq_replica::queues::{Fate, Removal, RemovalCause, StoredId};
use laminarmq_replica::{LogIndex, Offset, ProposeError, Replica, TrimTo};
use laminarmq_types::queues::RemovedIds;
use std::collections::BTreeSet;
use std::ops::Range;

fn removal(cause: RemovalCause, ids: RemovedIds) -> Removal {
    Removal {
        frees_id: ids == RemovedIds::Free,
        cause,
    }
}

impl Dispatcher {
    pub(super) fn purge<E: LogEnv>(
        &mut self,
        end: Offset,
        ids: RemovedIds,
        replica: &mut Replica<E>,
    ) -> Result<Served<E>, Step<E>> {
        let end = end.min(replica.high_watermark());
        let removal = removal(RemovalCause::Purged, ids);
        self.lookup.id_count += self
            .note_removal(removal, replica, |stored| {
                let is_loaded = self.jobs.all().contains_key(&stored.offset);
                match stored.removal {
                    _ if stored.offset >= end => false,
                    Some(earlier) => removal.frees_id && !earlier.frees_id,
                    None => is_loaded || stored.offset >= self.cursor,
                }
            })
            .map_err(Step::Lost)?;
        // Only the list of a timetable says which of the ids in its range are of its jobs.
        let first_id = replica.job_ids().start().filter(|_| self.policy.is_queue());
        self.lookup.job_count +=
            self.remove_before(end, first_id.map_or(end, |first| first.min(end)));
        while let Some(index) = self.timetable_with_jobs_before(end) {
            let mut jobs = self.look_up_timetable(index, replica)?;
            let removed = jobs.extract_if(.., |job| job.offset < end);
            let removed = BTreeSet::from_iter(removed.map(|job| job.offset));
            self.lookup.job_count += removed.len() as u64;
            for offset in &removed {
                self.note_ending(*offset, Fate::Cancelled);
            }
            let is_removed = |stored: &StoredId| removed.contains(&stored.offset);
            self.lookup.id_count += self
                .note_removal(removal, replica, is_removed)
                .map_err(Step::Lost)?;
            self.rewrite_timetable(index, jobs, replica)
                .map_err(Step::Lost)?;
        }
        // The answer must follow the commit of the ids too, also of expired ones.
        self.needs_update |= first_id.is_some();
        Ok(Served::AfterCommit(Answer::Purged(self.lookup.id_count)))
    }

    /// Does nothing for a trim that is invalid.
    pub(super) fn prepare_trim<E: LogEnv>(
        &mut self,
        to: TrimTo,
        replica: &mut Replica<E>,
    ) -> Result<Served<E>, Step<E>> {
        let has_ids = self.policy.is_queue() && replica.job_ids().count() > 0;
        let Some((_, end)) = replica.start_after(to).ok().filter(|_| has_ids) else {
            return Ok(Served::Now(Answer::Purged(0)));
        };
        let result = self.purge(end, RemovedIds::Keep, replica);
        self.totals.dropped += std::mem::take(&mut self.lookup.job_count);
        result
    }

    /// Returns the number of the selected ids that have not expired.
    fn note_removal<E: LogEnv>(
        &self,
        removal: Removal,
        replica: &mut Replica<E>,
        is_removed: impl Fn(&StoredId) -> bool,
    ) -> Result<u64, ProposeError> {
        if !self.policy.is_queue() {
            return Ok(0);
        }
        replica.propose_removal(removal, self.id_horizon_ms(), None, is_removed)
    }

    /// The same for one job. If it was just found by its id, the other ids are not searched.
    pub(super) fn note_cancellation<E: LogEnv>(
        &self,
        job: Offset,
        ids: RemovedIds,
        was_unfinished: bool,
        replica: &mut Replica<E>,
    ) -> Result<u64, ProposeError> {
        if !self.policy.is_queue() {
            return Ok(0);
        }
        let only = self.found_id_of(job, replica);
        let removal = removal(RemovalCause::Cancelled, ids);
        replica.propose_removal(removal, self.id_horizon_ms(), only, |stored| {
            let may_be_freed = ids == RemovedIds::Free && stored.removal.is_some();
            stored.offset == job && (was_unfinished || may_be_freed)
        })
    }

    fn timetable_with_jobs_before(&self, end: Offset) -> Option<LogIndex> {
        let mut timetables = self.timetables.all().iter();
        timetables.find_map(|(index, timetable)| (timetable.offsets.start < end).then_some(*index))
    }

    /// Follows the start of the log, which retention moves past the jobs of a plain group, and an operator past any.
    pub(super) fn forget_trimmed<E: LogEnv>(
        &mut self,
        replica: &mut Replica<E>,
    ) -> Result<(), ProposeError> {
        let start = replica.start_offset();
        if self.log_start != start {
            self.note_trimmed(start, replica)?;
            self.log_start = start;
            self.totals.dropped += self.remove_before(start, start);
            if self.timetable_with_jobs_before(start).is_some() {
                self.endings.lose_track_before(start);
            }
        }
        Ok(())
    }

    /// The unfinished jobs before the start count as purged. The ids of a mirror follow its source.
    ///
    /// If the trim was not [prepared](Self::prepare_trim), it may have deleted the lists of timetables. All jobs in their ranges
    /// then count as unfinished, so that an operator can free the id of every job that has not run.
    fn note_trimmed<E: LogEnv>(
        &self,
        start: Offset,
        replica: &mut Replica<E>,
    ) -> Result<(), ProposeError> {
        let removes_jobs = self.cursor < start
            || self.jobs.offsets(..start).next().is_some()
            || self.timetable_with_jobs_before(start).is_some();
        if !removes_jobs || replica.is_mirror() {
            return Ok(());
        }
        let listed = self.listed_offsets();
        let is_unfinished = |offset: Offset| {
            let next = listed.partition_point(|offsets| offsets.end <= offset);
            offset >= self.cursor
                || self.jobs.all().contains_key(&offset)
                || listed
                    .get(next)
                    .is_some_and(|offsets| offsets.contains(&offset))
        };
        let is_removed = |stored: &StoredId| stored.offset < start && is_unfinished(stored.offset);
        let removal = removal(RemovalCause::Purged, RemovedIds::Keep);
        self.note_removal(removal, replica, is_removed).map(drop)
    }

    /// The ranges of the timetables, joined where they overlap, in ascending order.
    fn listed_offsets(&self) -> Vec<Range<Offset>> {
        let mut timetables = Vec::from_iter(self.timetables.all().values());
        timetables.sort_by_key(|timetable| timetable.offsets.start);
        let mut joined: Vec<Range<Offset>> = Vec::new();
        for timetable in timetables {
            match joined.last_mut() {
                Some(offsets) if timetable.offsets.start < offsets.end => {
                    offsets.end = offsets.end.max(timetable.offsets.end);
                }
                _ => joined.push(timetable.offsets.clone()),
            }
        }
        joined
    }

    /// Returns the number of removed jobs, in which each unread offset counts. Timetables with jobs from `listed_end` on stay.
    fn remove_before(&mut self, end: Offset, listed_end: Offset) -> u64 {
        let mut count = end.get().saturating_sub(self.cursor.get());
        (self.endings).record(self.cursor..end, Fate::Cancelled, self.now.wall_ms);
        self.skip_to(end);
        self.touched_end = self.touched_end.max(end);
        self.needs_update |= self.stored_cursor < end;
        for offset in self.jobs.offsets(..end).collect::<Vec<_>>() {
            self.finish(offset, Fate::Cancelled);
            count += 1;
        }
        let timetables = self.timetables.all().iter();
        let emptied = timetables.filter_map(|(index, timetable)| {
            (timetable.offsets.end <= listed_end).then_some(*index)
        });
        for index in emptied.collect::<Vec<_>>() {
            let timetable = self.timetables.remove(index, &mut self.jobs);
            self.endings.lose_track_before(timetable.offsets.end);
            count += u64::from(timetable.remaining);
        }
        count
    }
}
