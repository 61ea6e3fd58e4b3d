//! Moves jobs that cannot be delivered soon from memory to timetables in the log, and back.
//!
//! A timetable lists either delayed jobs in the order of their due times, or *parked* jobs: those that follow each other in the
//! order of one key. Jobs return from the start of a list, so the ledger stores only the number that remain.

use super::Dispatcher;
use crate::queues::budget::Room;
use crate::queues::limits::TIMETABLE_HORIZON_MS;
use crate::queues::read::NewJob;
use laminarmq::LogEnv;
use laminarmq_replica::queues::{DueJob, KeyHash, Timetable};
use laminarmq_replica::{LogIndex, ProposeError, Replica};
use laminarmq_types::queues::Order;

impl Dispatcher {
    /// Writes a new timetable, if one is needed.
    pub(super) fn move_to_disk<E: LogEnv>(
        &mut self,
        room: Room,
        replica: &mut Replica<E>,
    ) -> Result<(), ProposeError> {
        if self.timetables.all().len() >= room.timetables || replica.is_mirror() {
            return Ok(());
        }
        let has_unread = self.cursor < replica.visible_end(self.policy.isolation);
        let jobs = match self.delayed_to_move(room) {
            None if has_unread => self.jobs_to_park(room),
            delayed => delayed,
        };
        let Some(jobs) = jobs else {
            return Ok(());
        };
        for job in &jobs {
            self.remove(job.offset);
        }
        self.propose(jobs, replica)
    }

    /// The number of jobs that is worth a read or a write of a timetable.
    fn portion(&self) -> usize {
        self.limits.jobs_guaranteed / 2
    }

    /// The delayed jobs move once they are many, or fill the memory. The next few stay, so that they can be listed.
    fn delayed_to_move(&self, room: Room) -> Option<Vec<DueJob>> {
        let threshold = if self.is_nearly_full(room) {
            self.limits.timetable_jobs.min(room.jobs / 2)
        } else {
            self.limits.timetable_jobs
        };
        let kept = threshold.min(self.limits.jobs_guaranteed) / 4;
        let delayed = self.jobs.delayed();
        (delayed.len() >= threshold).then(|| delayed.iter().skip(kept).copied().collect())
    }

    /// The jobs of a busy key move only if they keep workers from the unread jobs, which may have other keys.
    fn jobs_to_park(&mut self, room: Room) -> Option<Vec<DueJob>> {
        let is_needed = self.policy.order == Order::Key
            && self.policy.is_queue()
            && self.is_nearly_full(room)
            && self.jobs.deliverable().is_empty()
            && !self.demand.is_idle()
            && self.intake.unparkable_at != Some(self.cursor);
        if !is_needed {
            return None;
        }
        let mut series = self.jobs.longest_blocked_series();
        if series.len() < self.portion() {
            self.intake.unparkable_at = Some(self.cursor);
            return None;
        }
        Some(series.split_off(series.len().saturating_sub(self.limits.timetable_jobs)))
    }

    /// Those of the `listed` jobs that a timetable still has. `None`: the timetable is gone, or does not match its entry.
    pub(super) fn remaining_of<'a>(
        &mut self,
        index: LogIndex,
        listed: &'a [DueJob],
    ) -> Option<&'a [DueJob]> {
        let timetable = self.timetables.all().get(&index)?;
        let taken = listed.len().checked_sub(timetable.remaining as usize);
        let remaining = taken.map(|taken| &listed[taken..]);
        // A mirror has written the summary and the list in separate steps.
        let remaining = remaining.filter(|jobs| Timetable::of(jobs).as_ref() == Some(timetable));
        self.intake.has_lost_timetable |= remaining.is_none();
        remaining
    }

    /// Loads the first jobs of a timetable, whose entry has the `listed` ones.
    pub(super) fn load_timetable(&mut self, index: LogIndex, listed: &[DueJob], room: Room) {
        let Some(remaining) = self.remaining_of(index, listed) else {
            return;
        };
        let taken = match self.timetables.remove(index, &mut self.jobs).key() {
            Some(key) => self.take_parked(key, remaining, room),
            None => self.take_due(remaining, room),
        };
        if let Some(rest) = Timetable::of(&remaining[taken..]) {
            self.timetables.add(index, rest, &mut self.jobs);
        }
    }

    /// Returns the number of jobs that have left the list, which is at least 1.
    fn take_parked(&mut self, key: KeyHash, jobs: &[DueJob], room: Room) -> usize {
        let trimmed = jobs.partition_point(|job| job.offset < self.log_start);
        let taken = jobs
            .len()
            .min(trimmed + self.free_places(room).clamp(1, self.portion()));
        self.totals.dropped += trimmed as u64;
        for &DueJob { offset, .. } in &jobs[trimmed..taken] {
            self.add(NewJob {
                offset,
                due_ms: None,
                key: Some(key),
                timestamp: 0,
            });
            self.record(offset);
        }
        taken
    }

    /// Loads the due jobs, and returns the number that have left the list. To save reads, it also loads a few jobs early: those
    /// that are due soon, and the last ones of the list, which can then join another timetable.
    fn take_due(&mut self, jobs: &[DueJob], room: Room) -> usize {
        let soon_ms = self.now.wall_ms.saturating_add(TIMETABLE_HORIZON_MS);
        let delayed_max = self.jobs.delayed().len() + self.early_jobs_max(soon_ms, room);
        for (position, &DueJob { due_ms, offset }) in jobs.iter().enumerate() {
            let may_come_early = due_ms <= soon_ms || jobs.len() - position <= self.portion();
            let is_wanted = due_ms <= self.now.wall_ms
                || may_come_early && self.jobs.delayed().len() < delayed_max;
            if offset < self.log_start {
                self.totals.dropped += 1;
            } else if is_wanted && self.has_room_for_job(room) {
                self.add(NewJob {
                    offset,
                    due_ms: Some(due_ms),
                    key: None,
                    timestamp: 0,
                });
                self.record(offset);
            } else {
                return position;
            }
        }
        jobs.len()
    }

    /// Jobs that are due soon stay below half of the number at which they would move to a timetable again.
    fn early_jobs_max(&self, soon_ms: i64, room: Room) -> usize {
        let due_soon = self
            .jobs
            .delayed()
            .iter()
            .take_while(|job| job.due_ms <= soon_ms)
            .count();
        let threshold = self.limits.timetable_jobs.min(room.jobs / 2);
        (threshold / 2).saturating_sub(due_soon).min(self.portion())
    }

    /// Replaces a timetable with a new one that has these jobs, in one entry.
    pub(super) fn rewrite_timetable<E: LogEnv>(
        &mut self,
        index: LogIndex,
        jobs: Vec<DueJob>,
        replica: &mut Replica<E>,
    ) -> Result<(), ProposeError> {
        self.timetables.remove(index, &mut self.jobs);
        self.propose(jobs, replica)
    }
}
