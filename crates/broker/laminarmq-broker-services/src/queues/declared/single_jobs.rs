//! Shows a job, cancels it or lets it run now. A cancellation by an id takes all jobs with that id.

use super::id_search::{self, Matches};
use super::queue::Queue;
use crate::RequestContext;
use crate::security::access::{Topic, op};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::{
    Cancellation, JobAction, JobId, JobRefusal, JobReport, JobSelector, JobState, QueueError,
};

/// It needs the rights of a worker. The audit log has each change.
pub async fn act_on_job(
    context: RequestContext<'_>,
    name: &str,
    job: &JobSelector,
    action: JobAction,
) -> Result<JobReport, QueueError> {
    let queue = Queue::open(context, op::Read, name)?;
    let record_change =
        |job: JobId| context.record_use(op::Read, &Topic(name), &format!("job {job}"));
    match job {
        JobSelector::At(job) => {
            let report = act(&queue, *job, action).await?;
            if action != JobAction::Show {
                record_change(*job);
            }
            Ok(report)
        }
        JobSelector::SentAs(id) if action.removed_ids().is_some() => {
            check(&queue, action)?;
            cancel_all(&queue, all_with(&queue, id).await?, action, record_change).await
        }
        JobSelector::SentAs(id) => {
            check(&queue, action)?;
            let job = JobSelector::At(one_with(&queue, id).await?);
            Box::pin(act_on_job(context, name, &job, action)).await
        }
    }
}

fn check(queue: &Queue<'_, op::Read>, action: JobAction) -> Result<(), QueueError> {
    queue.check_job_control()?;
    if action != JobAction::Show {
        queue.check_not_mirror()?;
    }
    action
        .removed_ids()
        .map_or(Ok(()), |ids| queue.check_removed_ids(ids))
}

pub(super) async fn act(
    queue: &Queue<'_, op::Read>,
    JobId { partition, offset }: JobId,
    action: JobAction,
) -> Result<JobReport, QueueError> {
    check(queue, action)?;
    if offset < 0 || queue.topic.topic.partition(partition).is_none() {
        return Err(JobRefusal::Unknown.into());
    }
    let deadline = queue.node.env.monotonic() + LEADER_WAIT_MAX;
    queue
        .partition(partition, deadline)
        .act_on_job(queue.name(), offset, action)
        .await
}

/// Tells a sender which job has its id. From feature level 25, the response to its batch says that.
pub async fn find_sent(
    context: RequestContext<'_>,
    name: &str,
    partition: i32,
    id: &str,
) -> Result<JobId, QueueError> {
    context.permit(op::Write, Topic(name))?;
    let queue = Queue::<op::Write>::authorized(context.node, &context.node.image(), name)?;
    queue.check_job_control()?;
    id_search::recent(&queue, vec![partition], id).await?.only()
}

/// Prefers an unfinished job to a finished one, and among those the job that has the id now.
async fn one_with(queue: &Queue<'_, op::Read>, id: &str) -> Result<JobId, QueueError> {
    let began = queue.node.env.monotonic();
    let recent = id_search::recent(queue, queue.partitions(), id).await?;
    if !queue.policy.notes_removals {
        return recent.only();
    }
    if let [job] = Vec::from_iter(&recent.jobs)[..]
        && act(queue, *job, JobAction::Show).await?.job.state != JobState::Finished
    {
        return Ok(*job);
    }
    let unfinished = id_search::unfinished(queue, id, began).await;
    if unfinished.jobs.is_empty() {
        recent.join(unfinished).only()
    } else {
        unfinished.only()
    }
}

/// The unfinished jobs with the id, and those that have it now.
async fn all_with(queue: &Queue<'_, op::Read>, id: &str) -> Result<Matches, QueueError> {
    let began = queue.node.env.monotonic();
    let recent = id_search::recent(queue, queue.partitions(), id).await?;
    if !queue.policy.notes_removals {
        return Ok(recent);
    }
    Ok(recent.join(id_search::unfinished(queue, id, began).await))
}

/// A job that cannot be cancelled does not save the others.
async fn cancel_all(
    queue: &Queue<'_, op::Read>,
    matches: Matches,
    action: JobAction,
    record_change: impl Fn(JobId),
) -> Result<JobReport, QueueError> {
    let mut all = Cancellation::default();
    let mut last_report = None;
    let mut failure = None;
    for &job in &matches.jobs {
        match act(queue, job, action).await {
            Ok(mut report) => {
                record_change(job);
                let cancellation = report.cancellation.take();
                all.has_id |= cancellation.as_ref().is_some_and(|one| one.has_id);
                all.jobs
                    .extend(cancellation.map_or(vec![job], |one| one.jobs));
                last_report = Some(report);
            }
            Err(QueueError::Job(JobRefusal::Finished)) => {}
            Err(error) => failure = Some((job, error)),
        }
    }
    match (failure, last_report, matches.error) {
        (Some((job, error)), Some(_), _) => Err(QueueError::Unconfirmed(format!(
            "cancelled {} of the jobs with this id, but not job {job}: {error}",
            all.jobs.len()
        ))),
        (Some((_, error)), None, _) | (None, None, Some(error)) => Err(error),
        (None, None, None) if matches.jobs.is_empty() => Err(JobRefusal::Unknown.into()),
        (None, None, None) => Err(JobRefusal::Finished.into()),
        (None, Some(report), search_error) => {
            all.search_error = search_error.map(|error| error.to_string());
            let cancellation = Some(all);
            Ok(JobReport {
                cancellation,
                ..report
            })
        }
    }
}
