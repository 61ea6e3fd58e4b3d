//! The ids of the jobs of a mirror (`docs/adr/0047-mirrors.md`).
//!
//! - The leader claims the ids in the headers of a batch as it appends the batch, so a promotion at any moment finds no job
//!   without its id.
//! - The same claim moves the schedules that the headers name, so a promotion repeats no due time.
//! - Only the source knows when a job was stored, whether it was removed, and whether its header counts at all. Its list of ids
//!   corrects the claims later, and never touches those of jobs that are newer than the list.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::{
    Claim, EarlyTimes, IDS_MAX, IdHash, IdList, JobIds, Move, Positions, SchedulePosition,
    ScheduledJob, StoredId,
};
use crate::Offset;

/// The ids in the records of one step of a mirror.
#[derive(Debug, Default)]
pub struct ArrivedIds {
    /// The time of their arrival, in milliseconds since the Unix epoch.
    now_ms: i64,
    /// Ascending by offset, and at most [`IDS_MAX`].
    ids: Vec<(Offset, IdHash)>,
    /// The jobs of schedules, ascending by offset.
    scheduled: Vec<(IdHash, ScheduledJob, Reach)>,
}

/// The due times of the jobs of one schedule in a step, up to one of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Reach {
    done_ms: i64,
    early: Option<EarlyTimes>,
}

impl Reach {
    /// A clock of the source that is ahead must not move the position, which would silence the schedule after a promotion.
    /// A position that is more than a day ahead returns without that.
    fn with(mut self, due_ms: i64, now_ms: i64) -> Self {
        let ahead_ms = due_ms.saturating_sub(now_ms);
        if (EarlyTimes::TOLERANCE_MS..=EarlyTimes::SILENCE_MAX_MS).contains(&ahead_ms) {
            self.early = Some(EarlyTimes::with(self.early, due_ms));
        } else {
            self.done_ms = self.done_ms.max(due_ms);
        }
        self
    }

    fn added_to(self, position: SchedulePosition) -> SchedulePosition {
        let done_ms = position.done_ms.max(self.done_ms);
        let kept = position.early.filter(|early| early.last_ms > done_ms);
        let joined = |new: EarlyTimes| {
            EarlyTimes::with(Some(EarlyTimes::with(kept, new.first_ms)), new.last_ms)
        };
        SchedulePosition {
            done_ms,
            early: self.early.map(joined).or(kept),
            ..position
        }
    }
}

impl ArrivedIds {
    /// Keeps the newest ids that a partition can remember. `now_ms` is in milliseconds since the Unix epoch.
    #[must_use]
    pub fn new(now_ms: i64, mut ids: Vec<(Offset, IdHash)>) -> Self {
        ids.sort_unstable();
        ids.drain(..ids.len().saturating_sub(IDS_MAX));
        Self {
            now_ms,
            ids,
            scheduled: Vec::new(),
        }
    }

    /// Adds the jobs of schedules, in the order of their offsets. One that has returned from the dead letters is left out.
    #[must_use]
    pub fn with_scheduled(self, jobs: Vec<(IdHash, ScheduledJob)>) -> Self {
        let mut reaches = BTreeMap::<IdHash, Reach>::new();
        let further = jobs.into_iter().filter_map(|(key, job)| {
            let reach = reaches.entry(key).or_default();
            let before = std::mem::replace(reach, reach.with(job.due_ms, self.now_ms));
            (*reach != before).then_some((key, job, *reach))
        });
        let scheduled = further.collect();
        Self { scheduled, ..self }
    }

    /// The moves for the batch with these offsets. `positions` are those before the step.
    fn moves(&self, batch: &Range<Offset>, positions: &Positions) -> Vec<Move> {
        let first = (self.scheduled).partition_point(|(_, job, _)| job.offset < batch.start);
        let jobs = self.scheduled[first..].iter();
        let jobs = jobs.take_while(|(_, job, _)| job.offset < batch.end);
        let last_jobs = BTreeMap::from_iter(jobs.map(|&(key, job, reach)| (key, (job, reach))));
        let moves = last_jobs.into_iter().filter_map(|(key, (job, reach))| {
            let present = positions.get(&key).copied().unwrap_or_default();
            let reached = reach.added_to(present);
            let moved = SchedulePosition {
                last_job: Some(ScheduledJob {
                    offset: Offset(job.offset.get() - batch.start.get()),
                    ..job
                }),
                ..reached
            };
            (reached != present).then_some((key, Some(moved)))
        });
        moves.collect()
    }

    /// The claim for the batch with these offsets. It forgets no id.
    pub(crate) fn claim(&self, batch: &Range<Offset>, positions: &Positions) -> Claim {
        let first = self.ids.partition_point(|(at, _)| *at < batch.start);
        let ids = self.ids[first..].iter().map_while(|(offset, id)| {
            let index = u32::try_from(offset.get() - batch.start.get()).ok()?;
            batch.contains(offset).then_some((index, *id))
        });
        Claim {
            now_ms: self.now_ms,
            ids: ids.collect(),
            moves: self.moves(batch, positions),
            ..Claim::default()
        }
    }
}

impl JobIds {
    /// The horizon that forgets enough old ids for the arrived ones to fit, if they do not fit now.
    ///
    /// A mirror cannot reject jobs. Its source has the same limit, and so has forgotten the oldest ids already.
    pub(crate) fn horizon_for(&self, arrived: &ArrivedIds) -> Option<i64> {
        let arrived = BTreeSet::from_iter(arrived.ids.iter().map(|(_, id)| id));
        let added = arrived.iter().filter(|id| !self.all.contains_key(id));
        let last_in_excess = (self.count() + added.count()).checked_sub(IDS_MAX + 1)?;
        let mut others = self.by_age.iter().filter(|(_, id)| !arrived.contains(id));
        let (stored_ms, _) = others.nth(last_in_excess)?;
        Some(stored_ms.saturating_add(1))
    }

    /// The change that brings these ids in line with a list of the source, or `None` if they are.
    ///
    /// The list has all ids of the jobs at the `compared` offsets. Jobs after those may be newer than the list.
    pub(super) fn change_for(&self, list: &IdList, compared: &Range<Offset>) -> Option<IdList> {
        let mut listed = BTreeMap::from_iter(list.added.iter().copied());
        let mut wanted = Vec::with_capacity(self.count());
        for (id, present) in &self.all {
            let is_newer = present.offset >= compared.end;
            let kept = match listed.remove(id) {
                Some(new) if new.offset == present.offset => Some(StoredId {
                    // A late list must not take an id again that is free.
                    removal: new.removal.max(present.removal),
                    ..new
                }),
                Some(new) if new.offset > present.offset || !is_newer => Some(new),
                _ if is_newer => Some(*present),
                _ if compared.contains(&present.offset) => None,
                _ => (present.stored_ms >= list.horizon_ms).then_some(*present),
            };
            wanted.extend(kept.map(|stored| (*id, stored)));
        }
        wanted.extend(listed);
        if let Some(excess @ 1..) = wanted.len().checked_sub(IDS_MAX) {
            wanted.sort_unstable_by_key(|(_, stored)| stored.offset);
            wanted.drain(..excess);
        }
        self.change_to(wanted)
    }

    fn change_to(&self, mut wanted: Vec<(IdHash, StoredId)>) -> Option<IdList> {
        wanted.sort_unstable_by_key(|(id, _)| *id);
        let is_wanted = |id: &IdHash| wanted.binary_search_by_key(id, |(id, _)| *id).is_ok();
        let unwanted = self.all.iter().filter(|(id, _)| !is_wanted(id));
        // An entry can remove ids only by their age, so it adds again those that are as old and are wanted.
        let newest_ms = unwanted.map(|(_, stored)| stored.stored_ms).max();
        let horizon_ms = newest_ms.map_or(i64::MIN, |time_ms| time_ms.saturating_add(1));
        wanted.retain(|(id, stored)| self.find(*id, horizon_ms) != Some(*stored));
        (newest_ms.is_some() || !wanted.is_empty()).then_some(IdList {
            horizon_ms,
            added: wanted,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_of_a_clock_that_is_ahead_are_early_and_do_not_move_the_position() {
        const HOUR: i64 = 3_600_000;
        let key = IdHash(Default::default());
        let due_times = [HOUR, 3 * HOUR, 3 * HOUR + 1000, HOUR + 2000];
        let jobs = (0..).zip(due_times).map(|(offset, due_ms)| {
            let offset = Offset(offset);
            (key, ScheduledJob { offset, due_ms })
        });
        let arrived = ArrivedIds::new(HOUR + 2000, Vec::new()).with_scheduled(jobs.collect());
        let moves = arrived.moves(&(Offset(3)..Offset(4)), &Positions::new());
        let position = moves[0].1.unwrap();
        let early = position.early.map(|early| (early.first_ms, early.last_ms));
        assert_eq!(position.done_ms, HOUR + 2000);
        assert_eq!(early, Some((3 * HOUR, 3 * HOUR + 1000)));
    }
}
