//! Shows a job, cancels it, moves it or lets it run now. A cancellation by an id takes all jobs with that id.

use super::id_search::{self, Matches};
use super::queue::Queue;
use super::replace::{Due, Revision, replace_job};
use crate::RequestContext;
use crate::queues::limits::CANCEL_TIME_MAX;
use crate::security::access::{Topic, op};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::{
    Cancellation, JobAction, JobId, JobRefusal, JobReport, JobSelector, JobState, QueueError,
    RemovedIds,
};
use laminarmq_metadata::access::Op;
use laminarmq_types::queues::replacement::producer_for_job;
use std::collections::BTreeSet;
use std::time::Duration;

/// A change needs the rights of a worker, and the audit log has it.
pub async fn act_on_job(
    context: RequestContext<'_>,
    name: &str,
    job: &JobSelector,
    action: JobAction,
) -> Result<JobReport, QueueError> {
    if action == JobAction::Show {
        return show(&super::Inspection::open(context, name)?, job).await;
    }
    let queue = Queue::open(context, op::Read, name)?;
    let record_change =
        |job: JobId| context.record_use(op::Read, &Topic(name), &format!("job {job}"));
    match job {
        JobSelector::At(job) => {
            let report = act(&queue, *job, action).await?;
            record_change(*job);
            Ok(report)
        }
        JobSelector::SentAs(id) if action.removed_ids().is_some() => {
            check(&queue, action)?;
            cancel_all(&queue, id, action, record_change).await
        }
        JobSelector::SentAs(id) => {
            check(&queue, action)?;
            let job = JobSelector::At(one_with(&queue, id).await?);
            Box::pin(act_on_job(context, name, &job, action)).await
        }
    }
}

async fn show(
    super::Inspection(queue): &super::Inspection<'_>,
    job: &JobSelector,
) -> Result<JobReport, QueueError> {
    let job = match job {
        JobSelector::At(job) => *job,
        JobSelector::SentAs(id) => one_with(queue, id).await?,
    };
    let mut report = ask_leader(queue, job, JobAction::Show).await?;
    if report.job.state == JobState::Finished {
        let producer = producer_for_job(job.offset);
        report.replaced_by = find_replacement(queue, job.partition, producer).await?;
    }
    Ok(report)
}

/// Replaces a job that waits with one that is due at this time, in milliseconds since the Unix epoch. Returns that job.
pub async fn move_job(
    context: RequestContext<'_>,
    name: &str,
    job: &JobSelector,
    due_ms: i64,
) -> Result<JobId, QueueError> {
    let job = match job {
        JobSelector::At(job) => *job,
        JobSelector::SentAs(id) => one_with(&Queue::open(context, op::Read, name)?, id).await?,
    };
    let is_due = due_ms <= context.node.time.for_queues().wall_ms;
    let revision = Revision {
        content: None,
        due: if is_due { Due::Now } else { Due::At(due_ms) },
    };
    replace_job(context, name, job, revision).await
}

fn check(queue: &Queue<'_, op::Read>, action: JobAction) -> Result<(), QueueError> {
    if action != JobAction::Show {
        queue.check_not_mirror()?;
    }
    Ok(())
}

pub(super) async fn act(
    queue: &Queue<'_, op::Read>,
    job: JobId,
    action: JobAction,
) -> Result<JobReport, QueueError> {
    check(queue, action)?;
    ask_leader(queue, job, action).await
}

async fn ask_leader(
    queue: &Queue<'_, impl Op>,
    JobId { partition, offset }: JobId,
    action: JobAction,
) -> Result<JobReport, QueueError> {
    if offset < 0 || queue.topic.topic.partition(partition).is_none() {
        return Err(JobRefusal::Unknown.into());
    }
    let deadline = queue.node.env.monotonic() + LEADER_WAIT_MAX;
    queue
        .partition(partition, deadline)
        .act_on_job(queue.name(), offset, action)
        .await
}

/// The job that a replacing producer has stored in this partition.
pub(super) async fn find_replacement(
    queue: &Queue<'_, impl Op>,
    partition: i32,
    producer: i64,
) -> Result<Option<JobId>, QueueError> {
    let leader = queue.partition(partition, queue.node.env.monotonic() + LEADER_WAIT_MAX);
    let offset = leader.find_replacement(queue.name(), producer).await?;
    Ok(offset.map(|offset| JobId { partition, offset }))
}

/// Prefers an unfinished job to a finished one, and among those the job that has the id now.
async fn one_with(queue: &Queue<'_, impl Op>, id: &str) -> Result<JobId, QueueError> {
    let began = queue.node.env.monotonic();
    let recent = id_search::recent(queue, queue.partitions(), id).await?;
    if let [job] = Vec::from_iter(&recent.jobs)[..]
        && ask_leader(queue, *job, JobAction::Show).await?.job.state != JobState::Finished
    {
        return Ok(*job);
    }
    let unfinished = id_search::unfinished(queue, id, began, recent.cover_window()).await;
    if unfinished.jobs.is_empty() {
        recent.join(unfinished).only()
    } else {
        unfinished.only()
    }
}

/// The jobs of the window come first, so that none of them runs during the search for older ones.
async fn cancel_all(
    queue: &Queue<'_, op::Read>,
    id: &str,
    action: JobAction,
    record_change: impl Fn(JobId),
) -> Result<JobReport, QueueError> {
    let began = queue.node.env.monotonic();
    let mut cancelling = Cancelling {
        action,
        deadline: began + CANCEL_TIME_MAX,
        tried: BTreeSet::new(),
        all: Cancellation::default(),
        last_report: None,
        finished: None,
        failure: None,
        search_error: None,
    };
    let recent = id_search::recent(queue, queue.partitions(), id).await?;
    let skips_window = recent.cover_window();
    cancelling.cancel(queue, recent, &record_change).await;
    if action.removed_ids() == Some(RemovedIds::Free) {
        cancelling.all.id_kept_by = cancelling.finished;
    }
    let older = id_search::unfinished(queue, id, began, skips_window).await;
    cancelling.cancel(queue, older, &record_change).await;
    cancelling.report()
}

/// The progress of a cancellation by an id.
struct Cancelling {
    action: JobAction,
    /// Monotonic.
    deadline: Duration,
    tried: BTreeSet<JobId>,
    all: Cancellation,
    last_report: Option<JobReport>,
    /// The last job that was finished already.
    finished: Option<JobId>,
    /// The last job that was not cancelled for another reason.
    failure: Option<(JobId, QueueError)>,
    search_error: Option<QueueError>,
}

impl Cancelling {
    /// A job that cannot be cancelled does not save the others.
    async fn cancel(
        &mut self,
        queue: &Queue<'_, op::Read>,
        matches: Matches,
        record_change: &impl Fn(JobId),
    ) {
        self.search_error = self.search_error.take().or(matches.error);
        for job in matches.jobs {
            if !self.tried.insert(job) {
                continue;
            }
            if queue.node.env.monotonic() >= self.deadline {
                self.search_error = Some(QueueError::Invalid(format!(
                    "the cancellation has reached its limit of {} s at job {job}; repeat it",
                    CANCEL_TIME_MAX.as_secs()
                )));
                return;
            }
            match act(queue, job, self.action).await {
                Ok(mut report) => {
                    record_change(job);
                    let one = report.cancellation.take();
                    self.all.has_id |= one.as_ref().is_some_and(|one| one.has_id);
                    self.all.jobs.extend(one.map_or(vec![job], |one| one.jobs));
                    self.last_report = Some(report);
                }
                Err(QueueError::Job(JobRefusal::Finished)) => self.finished = Some(job),
                Err(error) => self.failure = Some((job, error)),
            }
        }
    }

    fn report(self) -> Result<JobReport, QueueError> {
        let Some(report) = self.last_report else {
            let refusal = self
                .finished
                .map_or(JobRefusal::Unknown, |_| JobRefusal::Finished);
            let error = self.failure.map(|(_, error)| error).or(self.search_error);
            return Err(error.unwrap_or(refusal.into()));
        };
        let mut all = self.all;
        all.jobs.sort_unstable();
        all.search_error = self.search_error.map(|error| error.to_string());
        match self.failure {
            None => {}
            Some((job, QueueError::Job(refusal))) => all.refused = Some((job, refusal)),
            Some((job, QueueError::Unconfirmed(why))) => {
                return Err(QueueError::Unconfirmed(all.except(job, why)));
            }
            Some((job, error)) => all.search_error = Some(format!("job {job}: {error}")),
        }
        Ok(JobReport {
            cancellation: Some(all),
            ..report
        })
    }
}
