//! Plans of purges and deletions. Their bounds are end offsets, so no job is removed that has arrived since the plan was made.

use laminarmq_control::queues::{
    Counts, DEAD_LETTER_PREFIX, DeadLetters, PurgeBounds, Purged, QueueAction, QueueDescription,
    QueueError, RemovedIds,
};
use serde::{Deserialize, Serialize};

use super::{change, describe};
use crate::Admin;

#[derive(Debug, Clone)]
pub struct PurgePlan {
    /// Its counts are those of the jobs that go.
    pub queue: QueueDescription,
    pub bounds: PurgeBounds,
}

pub async fn plan_purge(admin: &Admin, name: &str) -> Result<PurgePlan, QueueError> {
    describe(admin, name).await.map(PurgePlan::of)
}

impl PurgePlan {
    /// A partition whose leader has not responded loses all of its jobs, whose number the plan shows as unknown.
    pub fn of(queue: QueueDescription) -> Self {
        let ends = queue.partitions.iter().map(|progress| match progress {
            Some(progress) => progress.end_offset,
            None => i64::MAX,
        });
        let bounds = PurgeBounds {
            id: queue.id,
            ends: ends.collect(),
        };
        Self { queue, bounds }
    }
}

/// Without the bounds of a plan, it removes all jobs that the queue has now.
pub async fn purge(
    admin: &Admin,
    name: &str,
    bounds: Option<PurgeBounds>,
    ids: RemovedIds,
) -> Result<Purged, QueueError> {
    let action = match bounds {
        Some(bounds) => QueueAction::PurgeBefore(bounds, ids),
        None => QueueAction::PurgeWith(ids),
    };
    change(admin, name, action).await
}

#[derive(Debug, Clone)]
pub struct DeletionPlan {
    pub queue: QueueDescription,
    /// The number of dead letters that go with it. `None`: it is unknown.
    pub dead: Option<u64>,
    pub bounds: DeletionBounds,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct DeletionBounds {
    id: [u8; 16],
    pub dead_letters: DeadLetters,
    /// The sum of the end offsets, which grows with each job. `None`: the plan has shown the number of jobs as unknown.
    jobs_end: Option<i64>,
    letters_end: Option<i64>,
    #[serde(default)]
    schedules: usize,
}

pub async fn plan_deletion(
    admin: &Admin,
    name: &str,
    dead_letters: DeadLetters,
) -> Result<DeletionPlan, QueueError> {
    let queue = describe(admin, name).await?;
    let own_letters = format!("{DEAD_LETTER_PREFIX}{name}");
    if dead_letters == DeadLetters::Keep
        || queue.policy.dead_letter_topic.as_ref() != Some(&own_letters)
    {
        return Ok(DeletionPlan::of(queue, DeadLetters::Keep, None));
    }
    // They are counted last, so that a job that moves there is not missed.
    let letters = match describe(admin, &own_letters).await {
        Ok(letters) => Some(letters),
        Err(QueueError::Unknown | QueueError::NotAQueue | QueueError::Denied(_)) => None,
        Err(error) => return Err(error),
    };
    let mut sources = letters.iter().flat_map(|letters| &letters.sources);
    if sources.any(|source| source != name) {
        return Ok(DeletionPlan::of(queue, DeadLetters::Keep, None));
    }
    Ok(DeletionPlan::of(queue, dead_letters, letters.as_ref()))
}

impl DeletionPlan {
    /// `letters` is the queue of the dead letters, if it goes too and the user may describe it.
    pub fn of(
        queue: QueueDescription,
        dead_letters: DeadLetters,
        letters: Option<&QueueDescription>,
    ) -> Self {
        let dead = match dead_letters {
            DeadLetters::Keep => Some(0),
            DeadLetters::Delete => letters.and_then(unfinished),
        };
        let bounds = DeletionBounds {
            id: queue.id,
            dead_letters,
            jobs_end: end_of(&queue),
            letters_end: letters.and_then(end_of),
            schedules: queue.schedules,
        };
        Self {
            queue,
            dead,
            bounds,
        }
    }

    /// The number of jobs that go. `None`: it is unknown.
    pub fn unfinished(&self) -> Option<u64> {
        unfinished(&self.queue)
    }
}

impl DeletionBounds {
    /// Deletes the queue, unless it may have jobs, letters or schedules that the plan has not shown.
    pub async fn apply(&self, admin: &Admin, name: &str) -> Result<(), QueueError> {
        let present = plan_deletion(admin, name, self.dead_letters).await?;
        let bounds = present.bounds;
        if bounds.id != self.id {
            return Err(QueueError::recreated());
        }
        if bounds.schedules > self.schedules {
            let why = "new schedules were set".to_owned();
            return Err(QueueError::PlanOutdated(why));
        }
        check_growth(self.jobs_end, bounds.jobs_end, present.unfinished(), "jobs")?;
        check_growth(
            self.letters_end,
            bounds.letters_end,
            present.dead,
            "dead letters",
        )?;
        change(admin, name, QueueAction::Delete(bounds.dead_letters)).await
    }
}

fn check_growth(
    planned_end: Option<i64>,
    present_end: Option<i64>,
    present_count: Option<u64>,
    noun: &str,
) -> Result<(), QueueError> {
    if planned_end.is_none() || planned_end == present_end || present_count == Some(0) {
        return Ok(());
    }
    Err(match present_end {
        Some(_) => QueueError::PlanOutdated(format!("new {noun} have arrived")),
        None => QueueError::Unavailable(format!(
            "nothing was deleted, because the {noun} cannot be counted now; try again"
        )),
    })
}

fn unfinished(queue: &QueueDescription) -> Option<u64> {
    queue.counts.map(Counts::unfinished)
}

fn end_of(queue: &QueueDescription) -> Option<i64> {
    let mut partitions = queue.partitions.iter();
    partitions.try_fold(0, |sum: i64, progress| {
        Some(sum.saturating_add(progress.as_ref()?.end_offset))
    })
}
