//! Finds one job, and shows it, cancels it or lets it run now.

use super::queue::Queue;
use crate::RequestContext;
use crate::queues::leaders::concurrently;
use crate::security::access::{Topic, op};
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::{JobAction, JobId, JobRefusal, JobReport, JobSelector, QueueError};
use laminarmq_metadata::access::Op;
use laminarmq_types::queues::ids;

/// It needs the rights of a worker. The audit log has each change.
pub async fn act_on_job(
    context: RequestContext<'_>,
    name: &str,
    job: &JobSelector,
    action: JobAction,
) -> Result<JobReport, QueueError> {
    let report = act(&Queue::open(context, op::Read, name)?, job, action).await?;
    if action != JobAction::Show {
        context.record_use(op::Read, &Topic(name), &format!("job {}", report.job.id()));
    }
    Ok(report)
}

pub(super) async fn act(
    queue: &Queue<'_, op::Read>,
    job: &JobSelector,
    action: JobAction,
) -> Result<JobReport, QueueError> {
    queue.check_job_control()?;
    if action != JobAction::Show {
        queue.check_not_mirror()?;
    }
    let JobId { partition, offset } = match job {
        JobSelector::At(id) => *id,
        JobSelector::SentAs(id) => find_in(queue, queue.partitions(), id).await?,
    };
    if offset < 0 || queue.topic.topic.partition(partition).is_none() {
        return Err(JobRefusal::Unknown.into());
    }
    let deadline = queue.node.env.monotonic() + LEADER_WAIT_MAX;
    queue
        .partition(partition, deadline)
        .act_on_job(queue.name(), offset, action)
        .await
}

/// Tells a sender which job has its id.
pub async fn find_sent(
    context: RequestContext<'_>,
    name: &str,
    partition: i32,
    id: &str,
) -> Result<JobId, QueueError> {
    context.permit(op::Write, Topic(name))?;
    let queue = Queue::<op::Write>::authorized(context.node, &context.node.image(), name)?;
    queue.check_job_control()?;
    find_in(&queue, vec![partition], id).await
}

async fn find_in(
    queue: &Queue<'_, impl Op>,
    partitions: Vec<i32>,
    id: &str,
) -> Result<JobId, QueueError> {
    ids::checked(id.as_bytes()).map_err(|error| QueueError::Invalid(error.to_string()))?;
    let deadline = queue.node.env.monotonic() + LEADER_WAIT_MAX;
    let requests = Vec::from_iter(partitions.into_iter().map(|partition| async move {
        let offset = queue
            .partition(partition, deadline)
            .find_id(queue.name(), id)
            .await?;
        Ok(offset.map(|offset| JobId { partition, offset }))
    }));
    let results: Vec<Result<_, QueueError>> = concurrently(requests).await;
    match Vec::from_iter(results.iter().flatten().flatten().copied())[..] {
        [job] => Ok(job),
        [] => Err(results
            .into_iter()
            .find_map(Result::err)
            .unwrap_or(JobRefusal::Unknown.into())),
        [first, second, ..] => Err(QueueError::Invalid(format!(
            "the jobs {first} and {second} both have this id; name one of them"
        ))),
    }
}
