//! Hands the records of one partition to the workers of one group, for one leadership.
//!
//! ```text
//!  as in the ledger, apart from `changed` │ to be stored │ read ahead │ unread
//!                                  stored_cursor     touched_end    cursor
//! ```

mod census;
mod delivery;
mod demand;
mod intake;
mod lookup;
mod outcomes;
mod overflow;
mod progress;
mod read_state;
mod removal;
mod replacement;
mod search;
mod single_jobs;
mod standing;

use super::budget::{Room, Usage};
use super::endings::EndingTable;
use super::job_table::{JobTable, Recorded, Tracked};
use super::limits::QueueLimits;
use super::notes::Notes;
use super::pacer::Pacer;
use super::read::{Purpose, ReadDone, ReadJob, ScanRules, Source};
use super::request::{Acquire, Answer, Hold, Listing, QueueTime, Request, Totals};
use super::timetables::Timetables;
use super::waiters::Waiters;
use crate::queues::limits::ID_SWEEP_MS;
use laminarmq::{LogEnv, ReadPlan};
use laminarmq_replica::queues::{
    Amendment, Change, DueJob, Fate, IdHash, Job, Ledger, Stage, Timetable, Update,
};
use laminarmq_replica::{FetchError, LogIndex, Offset, ProposeError, Replica};
use laminarmq_types::queues::{Policy, ids};
pub(crate) use lookup::Step;
use read_state::{Census, Demand, Intake, Lookup};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct Dispatcher {
    group: Arc<str>,
    policy: Policy,
    limits: QueueLimits,
    now: QueueTime,
    jobs: JobTable,
    timetables: Timetables,
    notes: Notes,
    endings: EndingTable,
    /// Failed jobs with their details, which the next update stores.
    details: Vec<(Offset, Arc<str>)>,
    pacer: Pacer,
    /// When this leadership began, the partition knew all ids of the jobs from this offset on.
    ids_listed_from: Offset,
    last_found_id: Option<IdHash>,
    /// The number of ids that the partition could have at the last description.
    pub(crate) ids_max: usize,
    /// The start of the log at the last intake.
    log_start: Offset,
    stored_cursor: Offset,
    touched_end: Offset,
    cursor: Offset,
    /// Jobs that were added, changed or removed since the last update. It may have duplicates.
    changed: Vec<Offset>,
    /// An update is due even if no job has changed.
    needs_update: bool,
    /// The entry of the last update.
    updated: LogIndex,
    intake: Intake,
    demand: Demand,
    census: Census,
    lookup: Lookup,
    /// The last jobs whose replacement was prepared.
    replaceable: VecDeque<Offset>,
    waiters: Waiters,
    /// No jobs are delivered, because the leadership is about to end.
    pub(crate) is_draining: bool,
    has_new_failures: bool,
    /// Where the next list of failed jobs begins.
    next_failed: Offset,
    /// The steady time at which a job was last delivered, or none was waiting for that.
    served_at: Duration,
    totals: Totals,
}

/// When an answer may be sent.
pub(crate) enum Served<E: LogEnv> {
    Now(Answer<E>),
    /// Once the entry that the next [`Dispatcher::store`] returns is committed.
    AfterCommit(Answer<E>),
}

impl Dispatcher {
    pub(crate) fn new(
        group: Arc<str>,
        ledger: &Ledger,
        policy: Policy,
        limits: QueueLimits,
        now: QueueTime,
    ) -> Self {
        let mut dispatcher = Self {
            group,
            policy,
            limits,
            now,
            jobs: JobTable::default(),
            timetables: Timetables::default(),
            log_start: Offset(0),
            stored_cursor: ledger.cursor,
            touched_end: ledger.cursor,
            cursor: ledger.cursor,
            changed: Vec::new(),
            needs_update: false,
            updated: ledger.updated,
            intake: Intake::default(),
            demand: Demand::default(),
            census: Census::default(),
            lookup: Lookup::default(),
            replaceable: VecDeque::new(),
            notes: Notes::new(&ledger.notes),
            endings: EndingTable::new(&ledger.endings),
            details: Vec::new(),
            pacer: Pacer::new(now.steady),
            ids_listed_from: Offset(0),
            last_found_id: None,
            ids_max: 0,
            waiters: Waiters::default(),
            is_draining: false,
            has_new_failures: false,
            next_failed: Offset(0),
            served_at: now.steady,
            totals: Totals::default(),
        };
        for (offset, job) in &ledger.jobs {
            dispatcher
                .jobs
                .set(*offset, Tracked::new(*job, Recorded::Lease, now));
        }
        for (index, timetable) in &ledger.timetables {
            dispatcher
                .timetables
                .add(*index, timetable.clone(), &mut dispatcher.jobs);
        }
        dispatcher.keep_endings();
        dispatcher.grant_grace();
        dispatcher.review_failures();
        dispatcher
    }

    pub(crate) fn usage(&self) -> Usage {
        Usage::of_dispatcher(self.jobs.all().len(), self.timetables.all().len())
            .with_notes(self.notes.all().len())
            .with_endings(self.endings.all().runs.len())
    }

    /// Whether a worker holds a job, or waits for one.
    pub(crate) fn has_workers(&self) -> bool {
        self.waiters.has_present_worker() || self.jobs.held().next().is_some()
    }

    /// Whether workers hold jobs that the next leader would deliver again.
    pub(crate) fn has_locks(&self) -> bool {
        self.jobs
            .held()
            .any(|offset| self.jobs.all()[&offset].recorded != Recorded::Lease)
    }

    pub(crate) fn set_policy(&mut self, policy: Policy) {
        let before = std::mem::replace(&mut self.policy, policy);
        if ScanRules::of(&before) != ScanRules::of(&policy) {
            self.forget_read_ahead();
        }
        if before.pace.is_none() != policy.pace.is_none() {
            self.pacer = Pacer::new(self.now.steady);
        }
        if before != policy {
            self.keep_endings();
            self.review_failures();
        }
    }

    /// Once a ledger has endings, it gets all further ones, whatever a node with older metadata takes for the policy.
    fn keep_endings(&mut self) {
        if self.policy.is_queue() && !self.endings.all().are_kept() {
            // Unread jobs may have been cancelled already.
            let noted = self.notes.all().last_key_value();
            let noted_end = noted.map_or_default(|(offset, _)| offset.next());
            self.endings.begin(self.touched_end.max(noted_end));
        }
    }

    /// Ends the waits and the holds whose time has come.
    pub(crate) fn set_time(&mut self, now: QueueTime) {
        // Threads read the clock before their requests reach the shard, so times arrive slightly out of order.
        if now.steady < self.now.steady {
            return;
        }
        if std::mem::replace(&mut self.now, now).wall_ms > now.wall_ms {
            self.delay_again();
        }
        if let Some(pace) = self.policy.pace {
            self.pacer.set_time(pace, now.steady);
        }
        while let Some((Duration::ZERO, offset)) = self.jobs.next_timer(now) {
            match self.job(offset).stage {
                Stage::Held(holder, ..) => self.lapse(offset, holder),
                // The next leader draws the same conclusions from the ledger.
                due @ Stage::Delayed(_) => self.set_stage(offset, due),
                _ => self.set_stage(offset, Stage::Ready),
            }
        }
    }

    /// The wall clock was set back.
    fn delay_again(&mut self) {
        let due = self
            .jobs
            .all()
            .iter()
            .filter_map(|(offset, it)| Some((*offset, it.was_due_ms?)));
        for (offset, due_ms) in due
            .filter(|(_, due_ms)| *due_ms > self.now.wall_ms)
            .collect::<Vec<_>>()
        {
            self.set_stage(offset, Stage::Delayed(due_ms));
        }
    }

    /// Serves a request that concerns jobs, not the ledger as a whole.
    pub(crate) fn serve<E: LogEnv>(
        &mut self,
        request: Request,
        replica: &mut Replica<E>,
    ) -> Result<Served<E>, FetchError> {
        use Served::{AfterCommit, Now};
        Ok(match request {
            Request::Acquire(acquire) => self.deliver(acquire, replica)?,
            Request::Wait(waiter) => {
                self.waiters.add(waiter, 1);
                Now(Answer::Done)
            }
            Request::Acknowledge(list, atomicity) => {
                let results = self.acknowledge(&list, atomicity);
                // A leader that was replaced does not know the leases of its successor, so a refusal needs a commit too.
                self.needs_update |= results.iter().any(Result::is_err);
                AfterCommit(Answer::Acknowledged(results))
            }
            Request::Disconnect(holder) => {
                self.disconnect(holder);
                AfterCommit(Answer::Done)
            }
            Request::Close(holder) => {
                self.close(holder);
                AfterCommit(Answer::Done)
            }
            Request::FindId(id) => {
                self.last_found_id = Some(id);
                let stored = replica.job_ids().find(id, self.id_horizon_ms());
                Now(Answer::Found(stored.map(|stored| stored.offset)))
            }
            Request::FindReplacement(producer) => {
                Now(Answer::Found(replica.committed_offset_of(producer)))
            }
            Request::Candidates(from, scope) => {
                Now(Answer::Candidates(self.plan_search(from, scope, replica)?))
            }
            Request::Details(entries) => Now(Answer::Details(plan_details(entries, replica))),
            Request::Purge(..) | Request::PrepareTrim(_) | Request::Job(..) => {
                unreachable!("these are served in steps")
            }
            Request::Describe => {
                self.tidy();
                self.sweep_ids(replica);
                Now(Answer::Progress(Some(self.progress(replica))))
            }
            Request::List(Listing::Unfinished, amount) => {
                Now(Answer::Jobs(self.list_unfinished(amount, replica)?))
            }
            Request::List(Listing::Failed, amount) => {
                AfterCommit(Answer::Jobs(self.list_failed(amount, replica)?))
            }
            Request::Archive(offsets, first_letter) => {
                self.archive(&offsets, first_letter);
                AfterCommit(Answer::Done)
            }
            // The group has started before, but that may not be committed yet.
            Request::Start(_) => AfterCommit(Answer::Done),
            Request::Reset(_) | Request::Delete => unreachable!("these replace the dispatcher"),
        })
    }

    fn deliver<E: LogEnv>(
        &mut self,
        acquire: Acquire,
        replica: &Replica<E>,
    ) -> Result<Served<E>, FetchError> {
        // The commit also proves that this is still the leader, so a job that was accepted elsewhere does not return.
        let is_stored = self.policy.is_queue() || acquire.hold != Hold::Lock;
        Ok(match self.acquire(acquire, replica)? {
            jobs if is_stored && !jobs.runs.is_empty() => Served::AfterCommit(Answer::Jobs(jobs)),
            jobs => Served::Now(Answer::Jobs(jobs)),
        })
    }

    pub(crate) fn read_done<E: LogEnv>(
        &mut self,
        done: ReadDone,
        room: Room,
        replica: &mut Replica<E>,
    ) {
        match done.purpose {
            Purpose::Intake => self.load(done.found, room, replica),
            Purpose::Census => self.count(done.found.ok()),
            Purpose::Lookup => self.lookup.read_done(done.found),
        }
    }

    fn read_job<E: LogEnv>(&self, purpose: Purpose, source: Source<E>) -> ReadJob<E> {
        ReadJob {
            group: Arc::clone(&self.group),
            purpose,
            source,
        }
    }

    /// Does the work that can wait for the periodic description of the group.
    fn tidy(&mut self) {
        self.waiters.prune();
        self.endings.expire(self.id_horizon_ms());
        // Markers and aborted records get no outcome, and would hold back trims.
        self.needs_update |= self.next_job_from(self.stored_cursor) > self.stored_cursor;
        self.end_demand_if_idle();
    }

    fn id_horizon_ms(&self) -> i64 {
        ids::horizon_ms(self.now.wall_ms, self.policy.id_window)
    }

    /// Frees the memory of expired ids, which otherwise only the next job with an id would do.
    fn sweep_ids<E: LogEnv>(&self, replica: &mut Replica<E>) {
        let overdue_ms = self.id_horizon_ms().saturating_sub(ID_SWEEP_MS);
        if !replica.is_mirror() && replica.job_ids().expired(overdue_ms).next().is_some() {
            // After an error, the next description tries again.
            let _ = replica.forget_job_ids(self.id_horizon_ms());
        }
    }

    fn assert_invariants(&self) {
        assert!(self.stored_cursor <= self.touched_end && self.touched_end <= self.cursor);
        assert_eq!(
            self.jobs.offsets(self.cursor..).next(),
            None,
            "no unread job is in memory"
        );
        self.jobs.assert_invariants(self.timetables.parked().len());
    }

    /// Wakes workers for the jobs that are available. Returns the steady time at which [`Self::set_time`] has an effect.
    pub(crate) fn wake<E: LogEnv>(&mut self, replica: &Replica<E>) -> Option<Duration> {
        self.pacer.record_commits(|index| replica.is_visible(index));
        let again = self.waiters.wake(self.available(), self.now.steady);
        let job = self.jobs.next_timer(self.now).map(|(left, _)| left);
        // A timetable that is due already waits for a read or for workers, not for the time.
        let timetable = self
            .timetables
            .first()
            .map(|(due_ms, _)| self.now.until(due_ms))
            .filter(|left| !left.is_zero());
        let pause = self.policy.end_of_pause(self.now.wall_ms);
        let timers = job
            .into_iter()
            .chain(timetable)
            .chain(pause.map(|end_ms| self.now.until(end_ms)))
            .map(|left| self.now.steady.saturating_add(left));
        let timers = timers.chain(again).chain(self.credit_timer());
        timers.chain(self.intake.retry_at).min()
    }

    fn credit_timer(&self) -> Option<Duration> {
        let pace = self.policy.pace?;
        let is_needed = !self.waiters.is_empty() && !self.jobs.deliverable().is_empty();
        self.pacer.timer(pace, self.now.steady, is_needed)
    }

    /// Whether jobs have begun to wait for their dead letters since the last call.
    pub(crate) fn take_new_failures(&mut self) -> bool {
        std::mem::take(&mut self.has_new_failures)
    }

    /// Proposes the changes, if there are any. Returns the last entry of the group. After an error, drop the dispatcher.
    pub(crate) fn store<E: LogEnv>(
        &mut self,
        replica: &mut Replica<E>,
    ) -> Result<LogIndex, ProposeError> {
        self.assert_invariants();
        // The ledger of a mirror follows its source. The dispatcher only shows it, until the promotion.
        if replica.is_mirror() {
            return Ok(self.updated);
        }
        if self.needs_update
            || !self.changed.is_empty()
            || self.timetables.has_changes()
            || self.notes.has_changes()
            || self.endings.has_changes()
        {
            self.propose(Vec::new(), replica)?;
        }
        Ok(self.updated)
    }

    fn propose<E: LogEnv>(
        &mut self,
        scheduled: Vec<DueJob>,
        replica: &mut Replica<E>,
    ) -> Result<(), ProposeError> {
        self.propose_details(replica)?;
        self.touched_end = self.next_job_from(self.touched_end);
        let mut changed = std::mem::take(&mut self.changed);
        changed.retain(|offset| *offset < self.stored_cursor);
        changed.sort_unstable();
        changed.dedup();
        changed.extend(self.jobs.offsets(self.stored_cursor..self.touched_end));
        let stored = |offset| (offset, self.jobs.all().get(&offset).map(Tracked::stored));
        let new_timetable = Timetable::of(&scheduled);
        let amendment = Amendment {
            previous: self.updated,
            cursor: self.touched_end,
            jobs: changed.into_iter().map(stored).collect(),
            timetables: self.timetables.take_changes(),
            notes: self.notes.take_changes(),
            endings: self.endings.take_changes(),
            scheduled,
        };
        self.updated = replica.propose_outcomes(&Update {
            group: Arc::clone(&self.group),
            change: Change::Amend(amendment),
        })?;
        self.pacer.record_proposal(self.updated);
        self.stored_cursor = self.touched_end;
        self.needs_update = false;
        if let Some(timetable) = new_timetable {
            self.timetables.add(self.updated, timetable, &mut self.jobs);
        }
        Ok(())
    }

    /// Each detail has an entry of its own, so that the ledger stays small however many jobs fail at once.
    fn propose_details<E: LogEnv>(&mut self, replica: &mut Replica<E>) -> Result<(), ProposeError> {
        for (offset, detail) in std::mem::take(&mut self.details) {
            if self.jobs.failed().contains(&offset) && self.notes.has_room_for_detail(offset) {
                let entry = replica.propose_outcomes(&Update {
                    group: Arc::default(),
                    change: Change::Detail(detail),
                })?;
                self.notes.set_detail(offset, entry);
            }
        }
        Ok(())
    }

    /// The first job in memory from this offset on, or else the first unread record.
    fn next_job_from(&self, offset: Offset) -> Offset {
        self.jobs.offsets(offset..).next().unwrap_or(self.cursor)
    }

    /// The number of jobs that workers can take now.
    fn available(&self) -> usize {
        if self.is_draining || self.is_paused() {
            return 0;
        }
        let may_hold = self.policy.held_max.saturating_sub(self.jobs.held().len());
        (self.jobs.deliverable().len()).min(may_hold.min(self.credit()))
    }

    fn is_paused(&self) -> bool {
        self.policy.is_paused_at(self.now.wall_ms)
    }

    /// The number of deliveries that the rate allows now.
    fn credit(&self) -> usize {
        (self.policy.pace).map_or(usize::MAX, |pace| self.pacer.credit(pace, self.now.steady))
    }

    fn job(&self, offset: Offset) -> Job {
        self.jobs.all()[&offset].job
    }

    fn set_stage(&mut self, offset: Offset, stage: Stage) {
        let Tracked { job, recorded, .. } = self.jobs.all()[&offset];
        self.jobs.set(
            offset,
            Tracked::new(Job { stage, ..job }, recorded, self.now),
        );
    }

    /// The job is no longer what a scan of the log would find.
    fn touch(&mut self, offset: Offset) {
        self.touched_end = self.touched_end.max(offset.next());
    }

    /// Makes the next update store the job, or its absence.
    fn record(&mut self, offset: Offset) {
        self.touch(offset);
        self.changed.push(offset);
    }

    fn remove(&mut self, offset: Offset) {
        self.jobs.remove(offset);
        self.notes.remove(offset);
        self.record(offset);
    }

    fn finish(&mut self, offset: Offset, fate: Fate) {
        self.remove(offset);
        self.note_ending(offset, fate);
    }

    fn note_ending(&mut self, offset: Offset, fate: Fate) {
        (self.endings).record(offset..offset.next(), fate, self.now.wall_ms);
    }
}

/// A detail that cannot be read must not keep its job from the dead letters.
fn plan_details<E: LogEnv>(
    entries: Vec<LogIndex>,
    replica: &Replica<E>,
) -> Vec<(LogIndex, ReadPlan<E>)> {
    let plan = |index| Some((index, replica.plan_outcomes(index).ok()??));
    entries.into_iter().filter_map(plan).collect()
}
