//! The jobs that a dispatcher has in memory, indexed by what they wait for.

use super::limits::RETRY_DELAY_MAX;
use super::request::{JobState, QueueTime};
use crate::time::millis;
use laminarmq_replica::Offset;
use laminarmq_replica::outcomes::{Deadline, DueJob, Holder, Job, KeyHash, Stage};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;
use std::time::Duration;

/// What the ledger learns of a hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Recorded {
    Lease,
    /// It is a lock, and counts as a delivery for the next leader too.
    Delivery,
    Nothing,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Tracked {
    pub(super) job: Job,
    /// The steady time of its deadline, in milliseconds, if it has one.
    ends_ms: u64,
    /// Set from its due time until its first delivery. It waits again if the wall clock turns out to have been ahead.
    pub(super) was_due_ms: Option<i64>,
    /// For a job that is held.
    pub(super) recorded: Recorded,
}

impl Tracked {
    /// Converts its deadline to the steady clock, so that later jumps of the wall clock have no effect. A job that is due is ready.
    pub(super) fn new(job: Job, recorded: Recorded, now: QueueTime) -> Self {
        let left_ms = match job.stage {
            Stage::Retry(deadline) | Stage::Held(_, deadline) => deadline
                .at_ms
                .saturating_sub(now.wall_ms)
                .clamp(0, deadline.duration_ms.into()),
            Stage::Ready | Stage::Delayed(_) | Stage::Failed(_) => 0,
        };
        // The next millisecond, so that no wait is too short.
        let ends_ms = millis(now.steady) + left_ms.unsigned_abs() + u64::from(left_ms > 0);
        let (stage, was_due_ms) = match job.stage {
            Stage::Delayed(due_ms) if due_ms <= now.wall_ms => (Stage::Ready, Some(due_ms)),
            stage => (stage, None),
        };
        Self {
            job: Job { stage, ..job },
            ends_ms,
            was_due_ms,
            recorded,
        }
    }

    pub(super) fn is_held_by(&self, holder: Holder) -> bool {
        matches!(self.job.stage, Stage::Held(by, _) if by == holder)
    }

    pub(super) fn state(&self) -> JobState {
        match self.job.stage {
            Stage::Ready => JobState::Ready,
            Stage::Delayed(_) | Stage::Retry(_) => JobState::Delayed,
            Stage::Held(..) => JobState::Held,
            Stage::Failed(failure) => JobState::Failed(failure),
        }
    }

    /// Its form in the ledger.
    pub(super) fn stored(&self) -> Job {
        if let Some(due_ms) = self.was_due_ms {
            return Job {
                stage: Stage::Delayed(due_ms),
                ..self.job
            };
        }
        let deliveries = match (self.job.stage, self.recorded) {
            (Stage::Held(..), Recorded::Delivery) => self.job.deliveries,
            (Stage::Held(..), Recorded::Nothing) => self.job.deliveries - 1,
            _ => return self.job,
        };
        Job {
            stage: Stage::Ready,
            deliveries,
            key: self.job.key,
        }
    }
}

pub(super) fn deadline(wait: Duration, now: QueueTime) -> Deadline {
    let duration_ms =
        u32::try_from(millis(wait.min(RETRY_DELAY_MAX))).expect("a week has fewer milliseconds");
    Deadline {
        at_ms: now.wall_ms.saturating_add(duration_ms.into()),
        duration_ms,
    }
}

#[derive(Debug, Default)]
pub(super) struct JobTable {
    all: BTreeMap<Offset, Tracked>,
    /// Ready, and the first of their keys.
    deliverable: BTreeSet<Offset>,
    delayed: BTreeSet<DueJob>,
    /// By [`Tracked::ends_ms`].
    retries: BTreeSet<(u64, Offset)>,
    held: BTreeSet<(u64, Offset)>,
    failed: BTreeSet<Offset>,
    by_key: BTreeSet<(KeyHash, Offset)>,
}

impl JobTable {
    pub(super) fn all(&self) -> &BTreeMap<Offset, Tracked> {
        &self.all
    }

    pub(super) fn deliverable(&self) -> &BTreeSet<Offset> {
        &self.deliverable
    }

    pub(super) fn delayed(&self) -> &BTreeSet<DueJob> {
        &self.delayed
    }

    pub(super) fn failed(&self) -> &BTreeSet<Offset> {
        &self.failed
    }

    pub(super) fn held(&self) -> impl ExactSizeIterator<Item = Offset> {
        self.held.iter().map(|(_, offset)| *offset)
    }

    pub(super) fn retry_count(&self) -> usize {
        self.retries.len()
    }

    pub(super) fn offsets(&self, range: impl RangeBounds<Offset>) -> impl Iterator<Item = Offset> {
        self.all.range(range).map(|(offset, _)| *offset)
    }

    /// Adds or changes a job. Jobs with keys are added in the order of their offsets, and keep their keys.
    pub(super) fn set(&mut self, offset: Offset, tracked: Tracked) {
        match self.all.insert(offset, tracked) {
            Some(before) => self.unindex(offset, &before),
            None => self.by_key.extend(tracked.job.key.map(|key| (key, offset))),
        }
        match tracked.job.stage {
            Stage::Ready => {
                let is_first = tracked
                    .job
                    .key
                    .is_none_or(|key| self.first_with(key) == Some(offset));
                is_first && self.deliverable.insert(offset)
            }
            Stage::Delayed(due_ms) => self.delayed.insert(DueJob { due_ms, offset }),
            Stage::Retry(_) => self.retries.insert((tracked.ends_ms, offset)),
            Stage::Held(..) => self.held.insert((tracked.ends_ms, offset)),
            Stage::Failed(_) => self.failed.insert(offset),
        };
    }

    /// Removes a job, which frees its key for the next one.
    pub(super) fn remove(&mut self, offset: Offset) {
        let before = self
            .all
            .remove(&offset)
            .expect("the caller has found the job");
        self.unindex(offset, &before);
        if let Some(key) = before.job.key {
            self.by_key.remove(&(key, offset));
            let next = self
                .first_with(key)
                .filter(|next| self.all[next].job.stage == Stage::Ready);
            self.deliverable.extend(next);
        }
    }

    fn unindex(&mut self, offset: Offset, tracked: &Tracked) {
        match tracked.job.stage {
            Stage::Ready => self.deliverable.remove(&offset),
            Stage::Delayed(due_ms) => self.delayed.remove(&DueJob { due_ms, offset }),
            Stage::Retry(_) => self.retries.remove(&(tracked.ends_ms, offset)),
            Stage::Held(..) => self.held.remove(&(tracked.ends_ms, offset)),
            Stage::Failed(_) => self.failed.remove(&offset),
        };
    }

    fn first_with(&self, key: KeyHash) -> Option<Offset> {
        let (found, offset) = self.by_key.range((key, Offset(0))..).next()?;
        (*found == key).then_some(*offset)
    }

    /// The job whose due time, backoff or hold ends first, and the time until then.
    pub(super) fn next_timer(&self, now: QueueTime) -> Option<(Duration, Offset)> {
        let steady = [self.retries.first(), self.held.first()]
            .into_iter()
            .flatten();
        let steady = steady.map(|(ends_ms, offset)| {
            (
                Duration::from_millis(*ends_ms).saturating_sub(now.steady),
                *offset,
            )
        });
        let due = self
            .delayed
            .first()
            .map(|job| (now.until(job.due_ms), job.offset));
        steady.chain(due).min()
    }
}
