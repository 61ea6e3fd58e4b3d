//! What happens to a job after its delivery.

use super::Dispatcher;
use crate::queues::job_table::{Recorded, Tracked, deadline};
use crate::queues::notes::RETRY_REASONS_MAX;
use crate::queues::request::{Acknowledgement, Atomicity, Stale};
use laminarmq_replica::Offset;
use laminarmq_replica::queues::{Failure, Fate, Grace, Holder, Job, REASONS_MAX, Stage};
use laminarmq_types::queues::detail::abridge;
use laminarmq_types::queues::limits::LEASE_MAX;
use laminarmq_types::queues::{OnFailure, Outcome};
use std::time::Duration;

/// The reason of a delivery without an outcome.
const NO_OUTCOME: &str = "its lock or lease has ended without an outcome";

impl Dispatcher {
    pub(super) fn acknowledge(
        &mut self,
        list: &[Acknowledgement],
        atomicity: Atomicity,
    ) -> Vec<Result<(), Stale>> {
        match atomicity {
            Atomicity::Each => list
                .iter()
                .map(|acknowledgement| {
                    self.check(acknowledgement, Offset(0))
                        .map(|()| self.apply(acknowledgement))
                })
                .collect(),
            Atomicity::AllOrNone => {
                let checked = list
                    .iter()
                    .try_for_each(|it| self.check(it, self.log_start));
                list.iter()
                    .map(|acknowledgement| checked.map(|()| self.apply(acknowledgement)))
                    .collect()
            }
        }
    }

    /// Checks that the holder has all of its jobs from `first` on, or was the last to have them.
    fn check(&self, acknowledgement: &Acknowledgement, first: Offset) -> Result<(), Stale> {
        let Acknowledgement {
            holder,
            offsets,
            outcome,
            ..
        } = acknowledgement;
        if matches!(outcome, Outcome::Gap | Outcome::Undelivered) {
            return Ok(());
        }
        // A job that is held again counts against the limit.
        let may_be_late = !matches!(outcome, Outcome::Extend { .. })
            || self.jobs.held().len() < self.policy.held_max;
        let mut offsets = (offsets.start.max(first).get()..offsets.end.get()).map(Offset);
        offsets.try_for_each(|offset| {
            match self
                .jobs
                .all()
                .get(&offset)
                .map(|tracked| tracked.job.stage)
            {
                Some(Stage::Held(by, ..)) if by == *holder => Ok(()),
                Some(Stage::Lapsed(by)) if by == *holder && may_be_late => Ok(()),
                Some(Stage::Held(..)) => Err(Stale::HeldByOther),
                Some(Stage::Failed(_)) => Err(Stale::Failed),
                None if offset < self.cursor => Err(Stale::Finished),
                Some(Stage::Ready | Stage::Lapsed(_) | Stage::Delayed(_) | Stage::Retry(_))
                | None => Err(Stale::NotHeld),
            }
        })
    }

    fn apply(&mut self, acknowledgement: &Acknowledgement) {
        let Acknowledgement {
            holder,
            offsets,
            outcome,
            ..
        } = acknowledgement;
        let jobs = self
            .jobs
            .all()
            .range(offsets.start..)
            .take_while(|(offset, _)| **offset < offsets.end);
        let held: Vec<_> = jobs
            .filter(|(_, tracked)| tracked.takes_outcome_of(*holder))
            .map(|(offset, _)| *offset)
            .collect();
        for offset in held {
            match *outcome {
                Outcome::Accept => {
                    self.totals.accepted += 1;
                    self.finish(offset, Fate::Accepted);
                }
                Outcome::Release { delay_ms } => {
                    self.totals.released += 1;
                    self.release(offset, delay_ms.map(Duration::from_millis));
                    self.note_failure(offset, acknowledgement);
                }
                Outcome::Postpone { delay_ms } => {
                    self.take_back(offset);
                    self.retry(offset, delay_ms.map(Duration::from_millis));
                }
                Outcome::Reject => {
                    self.totals.rejected += 1;
                    self.fail(offset, Failure::Rejected);
                    self.note_failure(offset, acknowledgement);
                }
                Outcome::Extend { lease_ms } => self.extend(
                    offset,
                    *holder,
                    lease_ms.map_or(self.policy.lock_duration, Duration::from_millis),
                ),
                Outcome::Gap => self.remove(offset),
                Outcome::Undelivered => self.take_back(offset),
            }
        }
    }

    /// Only a dead letter has a detail, so a job that is retried keeps none.
    fn note_failure(&mut self, offset: Offset, acknowledgement: &Acknowledgement) {
        self.note_reason(offset, acknowledgement.reason.as_deref());
        if let Some(detail) = &acknowledgement.detail
            && self.policy.is_queue()
            && self.jobs.failed().contains(&offset)
        {
            self.details.push((offset, abridge(detail).into()));
        }
    }

    /// Keeps the reason for the failure that a job has just had, unless the job was dropped.
    fn note_reason(&mut self, offset: Offset, reason: Option<&str>) {
        let reasons_max = match self
            .jobs
            .all()
            .get(&offset)
            .map(|tracked| tracked.job.stage)
        {
            Some(Stage::Failed(_)) if self.policy.is_queue() => REASONS_MAX,
            Some(_) if self.policy.is_queue() => RETRY_REASONS_MAX,
            _ => 0,
        };
        self.notes.set_reason(offset, reason, reasons_max);
    }

    fn extend(&mut self, offset: Offset, holder: Holder, duration: Duration) {
        let before = self.jobs.all()[&offset];
        let end = deadline(duration.min(LEASE_MAX), self.now);
        self.set_stage(offset, Stage::Held(holder, end, Grace::Unused));
        if before.recorded == Recorded::Lease || !before.is_held_by(holder) {
            self.record(offset);
        }
    }

    /// Starts the leases of the previous leader again, because their workers may have had no leader to report to.
    pub(super) fn grant_grace(&mut self) {
        if !self.policy.is_queue() {
            return;
        }
        for offset in Vec::from_iter(self.jobs.held()) {
            if let Stage::Held(holder, end, Grace::Unused) = self.job(offset).stage {
                let end = deadline(Duration::from_millis(end.duration_ms.into()), self.now);
                self.set_stage(offset, Stage::Held(holder, end, Grace::Used));
                self.record(offset);
            }
        }
    }

    fn take_back(&mut self, offset: Offset) {
        let Job {
            deliveries, key, ..
        } = self.job(offset);
        let job = Job {
            stage: Stage::Ready,
            deliveries: deliveries.saturating_sub(1),
            key,
        };
        self.jobs
            .set(offset, Tracked::new(job, Recorded::Nothing, self.now));
        self.record(offset);
    }

    pub(super) fn disconnect(&mut self, holder: Holder) {
        self.end_holds(|tracked| tracked.is_held_by(holder) && tracked.recorded != Recorded::Lease);
    }

    pub(super) fn close(&mut self, holder: Holder) {
        self.end_holds(|tracked| tracked.is_held_by(holder));
    }

    fn end_holds(&mut self, is_ended: impl Fn(&Tracked) -> bool) {
        let locked: Vec<_> = self
            .jobs
            .held()
            .filter(|offset| is_ended(&self.jobs.all()[offset]))
            .collect();
        for offset in locked {
            self.expire(offset, None);
        }
    }

    /// Ends a hold whose time is over. The job is ready at once, unless that was its last delivery.
    pub(super) fn lapse(&mut self, offset: Offset, holder: Holder) {
        let takes_outcome = self.policy.is_queue() && !self.is_exhausted(offset);
        self.expire(offset, Some(Duration::ZERO));
        if takes_outcome {
            self.set_stage(offset, Stage::Lapsed(holder));
        }
    }

    /// Ends a hold without an outcome.
    fn expire(&mut self, offset: Offset, wait: Option<Duration>) {
        self.totals.expired += 1;
        self.release(offset, wait);
        self.note_reason(offset, Some(NO_OUTCOME));
    }

    fn release(&mut self, offset: Offset, wait: Option<Duration>) {
        if self.is_exhausted(offset) {
            self.fail(offset, Failure::Exhausted);
        } else {
            self.retry(offset, wait);
        }
    }

    fn is_exhausted(&self, offset: Offset) -> bool {
        self.policy.on_failure != OnFailure::Retry
            && self.job(offset).deliveries >= self.policy.deliveries_max
    }

    /// `None`: after its backoff.
    fn retry(&mut self, offset: Offset, wait: Option<Duration>) {
        let backoff = || {
            self.policy
                .backoff
                .after(self.job(offset).deliveries, offset.get())
        };
        let stage = match wait.unwrap_or_else(backoff) {
            Duration::ZERO => Stage::Ready,
            wait => Stage::Retry(deadline(wait, self.now)),
        };
        self.set_stage(offset, stage);
        self.record(offset);
    }

    fn fail(&mut self, offset: Offset, failure: Failure) {
        match self.policy.on_failure {
            OnFailure::Drop => {
                self.totals.dropped += 1;
                self.endings.lose_track_before(offset.next());
                self.remove(offset);
            }
            OnFailure::DeadLetter => {
                self.set_stage(offset, Stage::Failed(failure));
                self.record(offset);
                self.has_new_failures = true;
            }
            OnFailure::Retry => self.retry(offset, None),
        }
    }

    /// Applies the policy to jobs that have failed under another one, or whose last lock has ended with its leader.
    pub(super) fn review_failures(&mut self) {
        for offset in self.jobs.offsets(..self.touched_end).collect::<Vec<_>>() {
            match self.job(offset).stage {
                Stage::Failed(_) if self.policy.on_failure == OnFailure::DeadLetter => {
                    self.has_new_failures = true;
                }
                Stage::Failed(failure) => self.fail(offset, failure),
                Stage::Ready | Stage::Lapsed(_) if self.is_exhausted(offset) => {
                    self.fail(offset, Failure::Exhausted);
                }
                Stage::Ready
                | Stage::Lapsed(_)
                | Stage::Delayed(_)
                | Stage::Retry(_)
                | Stage::Held(..) => {}
            }
        }
    }

    pub(super) fn archive(&mut self, offsets: &[Offset], (partition, letter): (u32, Offset)) {
        let first = Fate::Dead { partition, letter };
        for (index, offset) in (0..).zip(offsets) {
            if self.jobs.failed().contains(offset) {
                self.totals.dead_lettered += 1;
                self.finish(*offset, first.later_by(index));
            }
        }
    }
}
