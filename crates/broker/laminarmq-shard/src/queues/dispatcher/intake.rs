//! Loads jobs into memory, with one read at a time. The sources are, by priority:
//!
//! 1. parked jobs whose key has become free;
//! 2. timetables whose first job is due;
//! 3. the records from the cursor on.
//!
//! [`demand`](super::demand) says how many jobs are wanted, and [`Room`] how many fit.

use super::Dispatcher;
use crate::queues::budget::Room;
use crate::queues::job_table::{Recorded, Tracked};
use crate::queues::limits::{READ_RETRY, SCAN_BYTES_MAX, SCAN_BYTES_PER_JOB};
use crate::queues::read::{
    Found, NewJob, Purpose, ReadJob, Scan, ScanError, ScanRules, Scanned, Source,
};
use crate::queues::request::Stall;
use laminarmq::LogEnv;
use laminarmq_replica::queues::{Job, Note, Stage};
use laminarmq_replica::{Corruption, FetchError, LogIndex, Offset, ProposeError, Replica};
use std::ops::Range;

impl Dispatcher {
    /// Set if the entry of a timetable is gone. The group must start again at this offset, to find those jobs in their records.
    pub(crate) fn must_restart_at(&self) -> Option<Offset> {
        self.intake.has_lost_timetable.then(|| self.start_offset())
    }

    /// Loads jobs from cached batches, and returns a disk read if more are needed. After an error, drop the dispatcher.
    pub(crate) fn take_up<E: LogEnv>(
        &mut self,
        room: Room,
        replica: &mut Replica<E>,
    ) -> Result<Option<ReadJob<E>>, ProposeError> {
        self.forget_trimmed(replica)?;
        self.intake.retry_at.take_if(|at| *at <= self.now.steady);
        while !self.intake.is_reading && self.intake.retry_at.is_none() {
            self.move_to_disk(room, replica)?;
            let failed_download = self.intake.stall.filter(|stall| *stall == Stall::Tier);
            match self.plan_read(room, replica) {
                Ok(None) => return Ok(self.plan_census(replica)),
                Ok(Some(source)) if source.is_quick() => self.load(source.read(), room, replica),
                Ok(Some(source)) => {
                    self.intake.is_reading = true;
                    self.intake.is_downloading = source.needs_download();
                    // An attempt may take longer than the pause before it, and health must not change with each one.
                    self.intake.stall = failed_download.filter(|_| source.needs_download());
                    return Ok(Some(self.read_job(Purpose::Intake, source)));
                }
                Err(error) => self.load(Err(error.into()), room, replica),
            }
        }
        Ok(None)
    }

    /// Whether all jobs that it may load or deliver are in the tail cache.
    pub(crate) fn reads_only_cache<E: LogEnv>(&self, replica: &Replica<E>) -> bool {
        // A change of the policy loads the jobs from `touched_end` on again.
        let first = self.next_job_from(Offset(0)).min(self.touched_end);
        self.timetables.all().is_empty() && self.census.reads_left == 0 && replica.has_cached(first)
    }

    /// The number of further jobs that fit. Each list of parked jobs keeps a place, so its first job can always return.
    pub(super) fn free_places(&self, room: Room) -> usize {
        room.jobs
            .saturating_sub(self.jobs.all().len() + self.timetables.parked().len())
    }

    /// Whether too few further jobs fit to be worth a read.
    pub(super) fn is_nearly_full(&self, room: Room) -> bool {
        self.free_places(room) < self.limits.jobs_guaranteed / 4
    }

    pub(super) fn has_room_for_job(&self, room: Room) -> bool {
        self.free_places(room) > 0 && self.jobs.deliverable().len() < self.deliverable_max()
    }

    fn plan_read<E: LogEnv>(
        &mut self,
        room: Room,
        replica: &Replica<E>,
    ) -> Result<Option<Source<E>>, FetchError> {
        self.intake.stall = None;
        let unblocked = self
            .jobs
            .next_unblocked()
            .map(|first| self.timetables.parked()[&first]);
        if let Some(index) = unblocked.filter(|index| replica.is_visible(*index)) {
            return self.plan_timetable(index, replica);
        }
        let deliverable = self.jobs.deliverable().len();
        let due_timetable = self.timetables.first().filter(|(due_ms, index)| {
            *due_ms <= self.now.wall_ms
                && replica.is_visible(*index)
                && deliverable < self.deliverable_max()
        });
        let wants_records = self.cursor < replica.visible_end(self.policy.isolation)
            && deliverable < self.refill_level();
        match due_timetable {
            None if !wants_records => Ok(None),
            _ if self.is_nearly_full(room) => {
                self.intake.stall = Some(room.cause);
                Ok(None)
            }
            Some((_, index)) => self.plan_timetable(index, replica),
            None => self.plan_records(room, replica),
        }
    }

    pub(super) fn plan_timetable<E: LogEnv>(
        &mut self,
        index: LogIndex,
        replica: &Replica<E>,
    ) -> Result<Option<Source<E>>, FetchError> {
        let plan = replica.plan_outcomes(index)?;
        self.intake.has_lost_timetable |= plan.is_none();
        Ok(plan.map(|plan| Source::Timetable(index, plan)))
    }

    fn plan_records<E: LogEnv>(
        &mut self,
        room: Room,
        replica: &Replica<E>,
    ) -> Result<Option<Source<E>>, FetchError> {
        // Without a further timetable, delayed jobs stay in memory. They must leave half of it for timetables that become due.
        if self.timetables.all().len() >= room.timetables
            && self.jobs.delayed().len() >= room.jobs / 2
        {
            self.intake.stall = Some(Stall::TooManyDelayed);
            return Ok(None);
        }
        let jobs_max = self
            .free_places(room)
            .div_ceil(2)
            .min(self.limits.ready_max);
        let scan = Scan {
            from: self.cursor,
            rules: ScanRules::of(&self.policy),
            jobs_max,
        };
        let source = scan.plan(
            SCAN_BYTES_MAX.min(jobs_max as u64 * SCAN_BYTES_PER_JOB),
            replica,
        )?;
        if source.is_none() {
            self.skip_to(replica.visible_end(self.policy.isolation));
        }
        Ok(source)
    }

    /// Takes the result of a read.
    pub(super) fn load<E: LogEnv>(
        &mut self,
        found: Result<Found, ScanError>,
        room: Room,
        replica: &mut Replica<E>,
    ) {
        self.intake.is_reading = false;
        self.intake.stall = None;
        match found {
            Ok(Found::Records(scanned)) => self.load_records(&scanned, room),
            Ok(Found::Timetable(index, jobs)) => self.load_timetable(index, &jobs, room),
            Err(error) => {
                tracing::debug!(group = ?self.group, %error, "cannot read the jobs of a share group, retrying");
                if let ScanError::Fetch(FetchError::Read(error)) = &error
                    && let Some(found) = Corruption::of(error)
                {
                    replica.report_corruption(found);
                }
                self.intake.stall = Some(match error {
                    ScanError::Download(_) => Stall::Tier,
                    _ => Stall::Unreadable,
                });
                self.intake.retry_at = Some(self.now.steady + READ_RETRY);
            }
        }
    }

    fn load_records(&mut self, scanned: &Scanned, room: Room) {
        // The cursor or the policy may have changed during the read.
        if (scanned.scan.from, scanned.scan.rules) != (self.cursor, ScanRules::of(&self.policy)) {
            return;
        }
        self.demand.bytes_per_job = scanned.bytes_per_job;
        self.cursor = scanned.end;
        for &job in &scanned.jobs {
            if !self.has_room_for_job(room) {
                self.cursor = job.offset;
                break;
            }
            self.census.leave(job.offset);
            if let Some(job) = self.as_noted(job) {
                self.add(job);
            }
        }
        self.drop_notes(scanned.scan.from..self.cursor);
    }

    /// Applies the decision of an operator to an unread job. `None`: the job is cancelled.
    pub(super) fn as_noted(&self, job: NewJob) -> Option<NewJob> {
        match self.notes.all().get(&job.offset) {
            Some(Note::Cancelled) => None,
            Some(Note::Expedited) => Some(NewJob {
                due_ms: None,
                timestamp: 0,
                ..job
            }),
            Some(Note::Reason(_) | Note::Detailed(..)) | None => Some(job),
        }
    }

    /// Drops the notes of records that the cursor has just passed. The same update stores a cursor beyond them.
    fn drop_notes(&mut self, passed: Range<Offset>) {
        while let Some((&offset, _)) = self.notes.all().range(passed.clone()).next() {
            self.notes.remove(offset);
            self.touch(offset);
        }
    }

    /// Moves the cursor forward without loading jobs.
    pub(super) fn skip_to(&mut self, offset: Offset) {
        if self.cursor < offset {
            self.drop_notes(self.cursor..offset);
            self.cursor = offset;
            self.census.restart();
        }
    }

    pub(super) fn add(&mut self, new: NewJob) {
        let job = Job {
            stage: new.due_ms.map_or(Stage::Ready, Stage::Delayed),
            deliveries: 0,
            key: new.key,
        };
        let mut tracked = Tracked::new(job, Recorded::Nothing, self.now);
        tracked.ready_ms = tracked.ready_ms.max(new.timestamp);
        self.jobs.set(new.offset, tracked);
    }

    /// Drops the jobs that a later read finds again as they are now.
    pub(super) fn forget_read_ahead(&mut self) {
        self.cursor = self.touched_end;
        self.census.restart();
        for offset in self.jobs.offsets(self.cursor..).collect::<Vec<_>>() {
            self.jobs.remove(offset);
        }
    }
}
