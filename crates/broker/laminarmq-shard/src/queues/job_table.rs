//! The jobs that a dispatcher has in memory, indexed by what they wait for.

use super::request::QueueTime;
use laminarmq_replica::Offset;
use laminarmq_replica::queues::{Deadline, DueJob, Holder, Job, KeyHash, Stage};
use laminarmq_types::queues::JobState;
use laminarmq_types::queues::limits::RETRY_DELAY_MAX;
use laminarmq_types::time::millis;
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
    /// The time from which a job waits for its first delivery, in milliseconds since the Unix epoch. It is 0 if that is unknown.
    pub(super) ready_ms: i64,
    /// For a job that is held.
    pub(super) recorded: Recorded,
}

impl Tracked {
    /// Converts its deadline to the steady clock, so that later jumps of the wall clock have no effect. A job that is due is ready.
    pub(super) fn new(job: Job, recorded: Recorded, now: QueueTime) -> Self {
        let left_ms = match job.stage {
            Stage::Retry(deadline) | Stage::Held(_, deadline, _) => deadline
                .at_ms
                .saturating_sub(now.wall_ms)
                .clamp(0, deadline.duration_ms.into()),
            Stage::Ready | Stage::Lapsed(_) | Stage::Delayed(_) | Stage::Failed(_) => 0,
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
            ready_ms: was_due_ms.unwrap_or(0),
            recorded,
        }
    }

    pub(super) fn is_held_by(&self, holder: Holder) -> bool {
        matches!(self.job.stage, Stage::Held(by, ..) if by == holder)
    }

    pub(super) fn takes_outcome_of(&self, holder: Holder) -> bool {
        self.is_held_by(holder) || self.job.stage == Stage::Lapsed(holder)
    }

    pub(super) fn state(&self) -> JobState {
        match self.job.stage {
            Stage::Ready | Stage::Lapsed(_) => JobState::Ready,
            Stage::Delayed(_) | Stage::Retry(_) => JobState::Delayed,
            Stage::Held(..) => JobState::Held,
            Stage::Failed(_) => JobState::Failed,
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

/// Debug builds compare each index with the jobs while a table has at most this number of them.
const FULLY_CHECKED_JOBS_MAX: usize = 128;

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
    /// The jobs with keys, and the first job of each list of parked ones, which is not in memory.
    by_key: BTreeSet<(KeyHash, Offset)>,
    /// Those parked jobs that are the first of their keys.
    unblocked: BTreeSet<Offset>,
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

    /// Adds or changes a job. A job keeps its key.
    pub(super) fn set(&mut self, offset: Offset, tracked: Tracked) {
        match self.all.insert(offset, tracked) {
            Some(before) => {
                assert_eq!(before.job.key, tracked.job.key);
                self.unindex(offset, &before);
            }
            None => {
                if let Some(key) = tracked.job.key {
                    self.join_key(key, offset);
                }
            }
        }
        match tracked.job.stage {
            Stage::Ready | Stage::Lapsed(_) => {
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
            self.leave_key(key, offset);
        }
    }

    /// Gives a job its place among those with its key. For a list of parked jobs, the first one stands for all.
    pub(super) fn join_key(&mut self, key: KeyHash, offset: Offset) {
        let former_first = self.first_with(key);
        assert!(self.by_key.insert((key, offset)), "a job is in one place");
        if let Some(later) = former_first.filter(|first| *first > offset) {
            self.deliverable.remove(&later);
            self.unblocked.remove(&later);
        }
        self.unblock_first(key);
    }

    /// Reverts [`Self::join_key`].
    pub(super) fn leave_key(&mut self, key: KeyHash, offset: Offset) {
        assert!(
            self.by_key.remove(&(key, offset)),
            "the job has joined its key"
        );
        self.unblocked.remove(&offset);
        self.unblock_first(key);
    }

    fn unblock_first(&mut self, key: KeyHash) {
        if let Some(first) = self.first_with(key) {
            match self.all.get(&first) {
                None => self.unblocked.insert(first),
                Some(tracked) => tracked.job.stage.is_ready() && self.deliverable.insert(first),
            };
        }
    }

    /// The oldest parked job that no earlier job with its key blocks.
    pub(super) fn next_unblocked(&self) -> Option<Offset> {
        self.unblocked.first().copied()
    }

    /// The longest series of jobs that follow each other in the order of one key, and wait only for an earlier one.
    pub(super) fn longest_blocked_series(&self) -> Vec<DueJob> {
        let is_blocked = |offset: &Offset| {
            let is_untried = |tracked: &Tracked| {
                tracked.job.stage == Stage::Ready && tracked.job.deliveries == 0
            };
            self.all.get(offset).is_some_and(is_untried) && !self.deliverable.contains(offset)
        };
        // The first job of each key is not blocked, so no series has two keys.
        let in_order = Vec::from_iter(&self.by_key);
        let longest = in_order
            .split(|(_, offset)| !is_blocked(offset))
            .max_by_key(|series| series.len());
        longest
            .into_iter()
            .flatten()
            .map(|(key, offset)| DueJob::parked(*key, *offset))
            .collect()
    }

    /// Checks that the indexes agree with the jobs. It takes constant time, except for small tables in debug builds.
    pub(super) fn assert_invariants(&self, parked_lists: usize) {
        let indexed = self.deliverable.len()
            + self.delayed.len()
            + self.retries.len()
            + self.held.len()
            + self.failed.len();
        assert!(indexed <= self.all.len(), "a job waits for one thing");
        assert!(
            self.all.len() - indexed + parked_lists <= self.by_key.len(),
            "only a key keeps a ready job from being deliverable"
        );
        assert!(self.unblocked.len() <= parked_lists);
        if cfg!(debug_assertions) && self.all.len() <= FULLY_CHECKED_JOBS_MAX {
            let expected = self
                .all
                .iter()
                .filter(|(offset, tracked)| self.assert_indexed(**offset, tracked));
            assert_eq!(expected.count(), indexed, "no index has a job that is gone");
            let keyed = self
                .all
                .values()
                .filter(|tracked| tracked.job.key.is_some());
            assert_eq!(keyed.count() + parked_lists, self.by_key.len());
        }
    }

    /// Returns whether the job belongs in the index of its stage. A job that its key blocks does not.
    fn assert_indexed(&self, offset: Offset, tracked: &Tracked) -> bool {
        let key = tracked.job.key;
        assert!(key.is_none_or(|key| self.by_key.contains(&(key, offset))));
        let is_indexed = match tracked.job.stage {
            Stage::Ready | Stage::Lapsed(_)
                if key.is_some_and(|key| self.first_with(key) != Some(offset)) =>
            {
                return false;
            }
            Stage::Ready | Stage::Lapsed(_) => self.deliverable.contains(&offset),
            Stage::Delayed(due_ms) => self.delayed.contains(&DueJob { due_ms, offset }),
            Stage::Retry(_) => self.retries.contains(&(tracked.ends_ms, offset)),
            Stage::Held(..) => self.held.contains(&(tracked.ends_ms, offset)),
            Stage::Failed(_) => self.failed.contains(&offset),
        };
        assert!(is_indexed, "job {offset} is not in its index: {tracked:?}");
        true
    }

    fn unindex(&mut self, offset: Offset, tracked: &Tracked) {
        match tracked.job.stage {
            Stage::Ready | Stage::Lapsed(_) => self.deliverable.remove(&offset),
            Stage::Delayed(due_ms) => self.delayed.remove(&DueJob { due_ms, offset }),
            Stage::Retry(_) => self.retries.remove(&(tracked.ends_ms, offset)),
            Stage::Held(..) => self.held.remove(&(tracked.ends_ms, offset)),
            Stage::Failed(_) => self.failed.remove(&offset),
        };
    }

    pub(super) fn first_with(&self, key: KeyHash) -> Option<Offset> {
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
