//! Brings jobs into memory, from new records and from timetables that are due, and moves delayed ones out of it.

use super::Dispatcher;
use crate::queues::budget::Room;
use crate::queues::job_table::{Recorded, Tracked};
use crate::queues::limits::{
    IDLE_TIMEOUT, READ_AHEAD_BYTES_MAX, READ_RETRY, SCAN_BYTES_MAX, SCAN_BYTES_PER_JOB,
    TIMETABLE_HORIZON_MS,
};
use crate::queues::policy::Kind;
use crate::queues::read::{
    Found, NewJob, ReadDone, ReadJob, Scan, ScanError, ScanRules, Scanned, Source,
};
use crate::queues::request::{Listing, Request, Stall};
use laminarmq::LogEnv;
use laminarmq_replica::outcomes::{DueJob, Job, Stage, Timetable};
use laminarmq_replica::{
    Corruption, FetchError, FetchQuery, LogIndex, Offset, ProposeError, Replica,
};
use std::sync::Arc;
use std::time::Duration;

#[derive(Debug, Default)]
pub(super) struct Intake {
    is_reading: bool,
    /// The most jobs that a request has wanted since the group was last idle, and the steady time of the last request.
    demand: Option<(usize, Duration)>,
    bytes_per_job: u64,
    /// Set after a failed read, until the next attempt.
    pub(super) retry_at: Option<Duration>,
    pub(super) stall: Option<Stall>,
    has_lost_timetable: bool,
}

fn jobs_wanted(request: &Request) -> Option<usize> {
    match request {
        Request::Acquire(acquire) => Some(acquire.amount.records_max),
        Request::List(Listing::Unfinished, amount) => Some(amount.records_max),
        Request::Wait(_) => Some(0),
        _ => None,
    }
}

impl Dispatcher {
    /// Lets the dispatcher read far enough ahead for such requests.
    pub(crate) fn expect(&mut self, request: &Request) {
        if let Some(wanted) = jobs_wanted(request) {
            let before = self.intake.demand.map_or(0, |(jobs, _)| jobs);
            self.intake.demand = Some((wanted.max(before), self.now.steady));
        }
    }

    /// Whether the read in progress may change the answer.
    pub(crate) fn is_reading_for(&self, request: &Request) -> bool {
        let lacks = |wanted: usize| {
            self.jobs.deliverable().len() < wanted.min(self.ready_wanted().div_ceil(2))
        };
        self.intake.is_reading
            && (matches!(request, Request::Describe) || jobs_wanted(request).is_some_and(lacks))
    }

    /// Set if the entry of a timetable is gone. The group must start again at this offset, to find those jobs in their records.
    pub(crate) fn must_restart_at(&self) -> Option<Offset> {
        self.intake.has_lost_timetable.then(|| self.start_offset())
    }

    /// Takes up what is at hand, and returns the read for more. After an error, drop the dispatcher.
    pub(crate) fn take_up<E: LogEnv>(
        &mut self,
        room: Room,
        replica: &mut Replica<E>,
    ) -> Result<Option<ReadJob<E>>, ProposeError> {
        self.forget_trimmed(replica.start_offset());
        self.intake.retry_at.take_if(|at| *at <= self.now.steady);
        while !self.intake.is_reading && self.intake.retry_at.is_none() {
            self.schedule(room, replica)?;
            match self.plan_read(room, replica) {
                Ok(None) => break,
                Ok(Some(source)) if source.is_quick() => {
                    self.take_found(source.read(), room, replica);
                }
                Ok(Some(source)) => {
                    self.intake.is_reading = true;
                    return Ok(Some(ReadJob {
                        group: Arc::clone(&self.group),
                        source,
                    }));
                }
                Err(error) => self.take_found(Err(error.into()), room, replica),
            }
        }
        Ok(None)
    }

    pub(crate) fn read_done<E: LogEnv>(
        &mut self,
        done: ReadDone,
        room: Room,
        replica: &mut Replica<E>,
    ) {
        self.intake.is_reading = false;
        self.take_found(done.found, room, replica);
    }

    /// It reads while fewer jobs are deliverable. A queue does so without workers too, so that it knows what is delayed.
    fn ready_wanted(&self) -> usize {
        let least = self.limits.jobs_guaranteed / 2;
        let wanted = match self.intake.demand {
            Some((jobs, _)) => jobs.saturating_mul(2).max(2 * least),
            None if self.policy.kind == Kind::Queue => least,
            None => 0,
        };
        let cached = READ_AHEAD_BYTES_MAX.div_ceil(self.intake.bytes_per_job.max(1));
        wanted
            .min(self.limits.ready_max)
            .min(usize::try_from(cached).unwrap_or(usize::MAX))
    }

    /// Of what it has read, it keeps up to so many deliverable jobs.
    fn ready_kept(&self) -> usize {
        match self.intake.demand {
            Some(_) => self.limits.ready_max,
            None => self.ready_wanted(),
        }
    }

    /// The number of further jobs that fit. It is zero unless they are worth a read.
    fn free(&self, room: Room) -> usize {
        let free = room.jobs.saturating_sub(self.jobs.all().len());
        if free < self.limits.jobs_guaranteed / 4 {
            0
        } else {
            free
        }
    }

    fn plan_read<E: LogEnv>(
        &mut self,
        room: Room,
        replica: &Replica<E>,
    ) -> Result<Option<Source<E>>, FetchError> {
        let (ready, end) = (
            self.jobs.deliverable().len(),
            replica.visible_end(self.policy.isolation),
        );
        let due = self
            .timetables
            .first()
            .filter(|(due_ms, index)| *due_ms <= self.now.wall_ms && replica.is_visible(*index));
        let due = due.filter(|_| ready < self.ready_kept());
        let wants_records = self.cursor < end && ready < self.ready_wanted();
        self.intake.stall = None;
        if due.is_none() && !wants_records {
            return Ok(None);
        }
        if self.free(room) == 0 {
            self.intake.stall = Some(room.cause);
            return Ok(None);
        }
        if let Some((_, index)) = due {
            let plan = replica.plan_outcomes(index)?;
            self.intake.has_lost_timetable |= plan.is_none();
            return Ok(plan.map(|plan| Source::Timetable(index, plan)));
        }
        // Timetables that become due need the other half.
        if self.timetables.all().len() >= room.timetables
            && self.jobs.delayed().len() >= room.jobs / 2
        {
            self.intake.stall = Some(Stall::TooManyDelayed);
            return Ok(None);
        }
        let jobs_max = self.free(room).div_ceil(2).min(self.limits.ready_max);
        let plan = replica.fetch(FetchQuery {
            offset: self.cursor,
            max_bytes: SCAN_BYTES_MAX.min(jobs_max as u64 * SCAN_BYTES_PER_JOB),
            at_least_one: true,
            isolation: self.policy.isolation,
        })?;
        if plan.pieces.is_empty() && !replica.is_damaged() {
            // Compaction or an operator has removed the last batches.
            self.cursor = end;
            return Ok(None);
        }
        let scan = Scan {
            from: self.cursor,
            rules: ScanRules::of(&self.policy),
            jobs_max,
        };
        Ok(Some(Source::Records(scan, plan)))
    }

    fn take_found<E: LogEnv>(
        &mut self,
        found: Result<Found, ScanError>,
        room: Room,
        replica: &mut Replica<E>,
    ) {
        match found {
            Ok(Found::Records(scanned)) => self.take_records(&scanned, room),
            Ok(Found::Timetable(index, jobs)) => self.take_due(index, &jobs, room),
            Err(error) => {
                tracing::debug!(group = ?self.group, %error, "cannot read the jobs of a share group, retrying");
                if let ScanError::Fetch(FetchError::Read(error)) = &error
                    && let Some(found) = Corruption::of(error)
                {
                    replica.report_corruption(found);
                }
                self.intake.stall = Some(Stall::Unreadable);
                self.intake.retry_at = Some(self.now.steady + READ_RETRY);
            }
        }
    }

    fn has_room_for_job(&self, room: Room) -> bool {
        self.jobs.all().len() < room.jobs && self.jobs.deliverable().len() < self.ready_kept()
    }

    fn take_records(&mut self, scanned: &Scanned, room: Room) {
        if (scanned.scan.from, scanned.scan.rules) != (self.cursor, ScanRules::of(&self.policy)) {
            return;
        }
        self.intake.bytes_per_job = scanned.bytes_per_job;
        self.cursor = scanned.end;
        for job in &scanned.jobs {
            if !self.has_room_for_job(room) {
                self.cursor = job.offset;
                break;
            }
            self.add(job);
        }
    }

    fn add(&mut self, new: &NewJob) {
        let job = Job {
            stage: new.due_ms.map_or(Stage::Ready, Stage::Delayed),
            deliveries: 0,
            key: new.key,
        };
        self.jobs
            .set(new.offset, Tracked::new(job, Recorded::Nothing, self.now));
    }

    /// Takes the due jobs of a timetable. It also takes a few that are due soon, or its last few, which can then join another one.
    fn take_due(&mut self, index: LogIndex, listed: &[DueJob], room: Room) {
        let Some(timetable) = self.timetables.all().get(&index) else {
            return;
        };
        let Some(taken) = listed.len().checked_sub(timetable.remaining as usize) else {
            self.intake.has_lost_timetable = true;
            return;
        };
        let (mut rest, few) = (&listed[taken..], self.limits.jobs_guaranteed / 2);
        let horizon_ms = self.now.wall_ms.saturating_add(TIMETABLE_HORIZON_MS);
        let near = self
            .jobs
            .delayed()
            .iter()
            .take_while(|job| job.due_ms <= horizon_ms)
            .count();
        let early = (self.limits.timetable_jobs.min(room.jobs / 2) / 2)
            .saturating_sub(near)
            .min(few);
        let delayed_max = self.jobs.delayed().len() + early;
        while let Some((&DueJob { due_ms, offset }, after)) = rest.split_first() {
            let is_near = due_ms <= horizon_ms || rest.len() <= few;
            let is_wanted =
                due_ms <= self.now.wall_ms || is_near && self.jobs.delayed().len() < delayed_max;
            if offset < self.log_start {
                self.totals.dropped += 1;
            } else if is_wanted && self.has_room_for_job(room) {
                self.add(&NewJob {
                    offset,
                    due_ms: Some(due_ms),
                    key: None,
                });
                self.record(offset);
            } else {
                break;
            }
            rest = after;
        }
        self.timetables.shorten(index, Timetable::of(rest));
    }

    /// Moves the delayed jobs to a new timetable if they are many, or fill the room. The next few stay, so that they can be listed.
    fn schedule<E: LogEnv>(
        &mut self,
        room: Room,
        replica: &mut Replica<E>,
    ) -> Result<(), ProposeError> {
        let least = match self.free(room) {
            0 => self.limits.timetable_jobs.min(room.jobs / 2),
            _ => self.limits.timetable_jobs,
        };
        if self.jobs.delayed().len() < least || self.timetables.all().len() >= room.timetables {
            return Ok(());
        }
        let kept = least.min(self.limits.jobs_guaranteed) / 4;
        let scheduled: Vec<_> = self.jobs.delayed().iter().skip(kept).copied().collect();
        for job in &scheduled {
            self.remove(job.offset);
        }
        self.propose(scheduled, replica)
    }

    /// Retention has removed jobs of a plain group, or an operator has trimmed the log.
    fn forget_trimmed(&mut self, start: Offset) {
        if std::mem::replace(&mut self.log_start, start) == start {
            return;
        }
        if self.cursor < start {
            self.totals.dropped += start.get() - self.cursor.get();
            self.cursor = start;
        }
        self.touched_end = self.touched_end.max(start);
        self.needs_update |= self.stored_cursor < start;
        for offset in self.jobs.offsets(..start).collect::<Vec<_>>() {
            self.totals.dropped += 1;
            self.remove(offset);
        }
        let trimmed = self
            .timetables
            .all()
            .iter()
            .filter(|(_, it)| it.offsets.end <= start);
        for (index, jobs) in trimmed
            .map(|(index, it)| (*index, it.remaining))
            .collect::<Vec<_>>()
        {
            self.totals.dropped += u64::from(jobs);
            self.timetables.shorten(index, None);
        }
    }

    pub(super) fn forget_read_ahead(&mut self) {
        self.cursor = self.touched_end;
        for offset in self.jobs.offsets(self.cursor..).collect::<Vec<_>>() {
            self.jobs.remove(offset);
        }
    }

    /// What can wait for the periodic description of the group.
    pub(super) fn tidy(&mut self) {
        self.waiters.prune();
        // Markers and aborted records get no outcome, and would hold back trims.
        self.needs_update |= self.next_job_from(self.stored_cursor) > self.stored_cursor;
        let is_idle = |(_, at): &mut (usize, Duration)| {
            self.waiters.is_empty() && self.now.steady >= *at + IDLE_TIMEOUT
        };
        if self.intake.demand.take_if(is_idle).is_some()
            && self.jobs.deliverable().len() > self.ready_kept()
        {
            self.forget_read_ahead();
        }
    }
}
