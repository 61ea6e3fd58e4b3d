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
    Claim, IDS_MAX, IdHash, IdList, JobIds, Move, Positions, SchedulePosition, ScheduledJob,
    StoredId,
};
use crate::Offset;

/// The ids in the records of one step of a mirror.
#[derive(Debug, Default)]
pub struct ArrivedIds {
    /// The time of their arrival, in milliseconds since the Unix epoch.
    now_ms: i64,
    /// Ascending by offset, and at most [`IDS_MAX`].
    ids: Vec<(Offset, IdHash)>,
    /// The jobs of schedules, ascending by offset. The due times of each schedule ascend too.
    scheduled: Vec<(IdHash, ScheduledJob)>,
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
    pub fn with_scheduled(self, mut scheduled: Vec<(IdHash, ScheduledJob)>) -> Self {
        let mut latest = BTreeMap::new();
        scheduled.retain(|(key, job)| {
            let latest_ms = latest.entry(*key).or_insert(i64::MIN);
            let is_later = job.due_ms > *latest_ms;
            *latest_ms = job.due_ms.max(*latest_ms);
            is_later
        });
        Self { scheduled, ..self }
    }

    /// The moves for the batch with these offsets. `positions` are those before the step.
    fn moves(&self, batch: &Range<Offset>, positions: &Positions) -> Vec<Move> {
        let first = (self.scheduled).partition_point(|(_, job)| job.offset < batch.start);
        let jobs = self.scheduled[first..].iter();
        let last_jobs = jobs.take_while(|(_, job)| job.offset < batch.end).copied();
        let moves = BTreeMap::from_iter(last_jobs)
            .into_iter()
            .filter_map(|(key, job)| {
                let present = positions.get(&key).copied().unwrap_or_default();
                let moved = SchedulePosition {
                    done_ms: job.due_ms,
                    last_job: Some(ScheduledJob {
                        offset: Offset(job.offset.get() - batch.start.get()),
                        ..job
                    }),
                    ..present
                };
                (job.due_ms > present.done_ms).then_some((key, Some(moved)))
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
