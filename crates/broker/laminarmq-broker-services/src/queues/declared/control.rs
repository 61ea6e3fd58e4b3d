//! The control requests of the command line about queues.

use super::{
    Queue, acknowledge, act_on_job, alter, create, delete, describe, find, list, peek, purge,
    receive, redrive, redrive_letter, wait,
};
use crate::RequestContext;
use crate::partitions::learn_partitioner;
use crate::queues::limits::JOB_WAIT_MAX;
use crate::security::access::{Topic, op};
use crate::security::throttles::{Exceeded, Quota};
use laminarmq_broker_node::cluster::control::ControlError;
use laminarmq_control::queues::{Job, JobAction, JobReport, QueueAction, QueueError, QueueRequest};
use laminarmq_kafka::partitioner::Partitioner;
use laminarmq_metadata::QuotaKey;
use laminarmq_types::queues::partitioning::partitioner_in;
use laminarmq_types::time::millis;
use serde_json::{Value, json};
use std::time::Duration;

/// Its name in the audit log.
pub(crate) fn name(request: &QueueRequest) -> &'static str {
    let QueueRequest::On(_, action) = request else {
        return "ListQueues";
    };
    match action {
        QueueAction::Create(_) => "CreateQueue",
        QueueAction::Alter(_) => "AlterQueue",
        QueueAction::Describe => "DescribeQueue",
        QueueAction::Find | QueueAction::Partitioner | QueueAction::Time => "FindQueue",
        QueueAction::Wait { .. } => "WaitForJobs",
        QueueAction::Receive { .. } => "ReceiveJobs",
        QueueAction::Job(_, JobAction::Show) => "DescribeJob",
        QueueAction::Job(_, JobAction::Cancel | JobAction::CancelAndFreeId) => "CancelJob",
        QueueAction::Job(_, JobAction::RunNow) => "RunJob",
        QueueAction::Job(_, JobAction::PrepareReplacement) => "ReplaceJob",
        QueueAction::Report(_) => "AcknowledgeJobs",
        QueueAction::Peek { .. } => "PeekJobs",
        QueueAction::PurgeWith(_) | QueueAction::PurgeBefore(..) => "PurgeQueue",
        QueueAction::Redrive { .. } | QueueAction::RedriveLetter(_) => "RedriveQueue",
        QueueAction::Delete(_) => "DeleteQueue",
    }
}

pub(crate) async fn handle(
    context: RequestContext<'_>,
    request: QueueRequest,
) -> Result<Value, ControlError> {
    let result = match request {
        QueueRequest::List { after } => list(context, "", after.as_deref())
            .await
            .map(|page| json!(page)),
        QueueRequest::On(name, action) => act(context, &name, action).await,
    };
    match result {
        Err(QueueError::Denied(reason)) => Err(ControlError::Denied(reason)),
        other => Ok(json!(other)),
    }
}

async fn act(
    context: RequestContext<'_>,
    name: &str,
    action: QueueAction,
) -> Result<Value, QueueError> {
    let as_worker = || Queue::open(context, op::Read, name);
    let quota = Quota::of(context, QuotaKey::Consume);
    let throttled = |exceeded: Exceeded| QueueError::Unavailable(exceeded.to_string());
    Ok(match action {
        QueueAction::Create(new) => json!(create(context, name, &new).await?),
        QueueAction::Alter(options) => json!(alter(context, name, &options).await?),
        QueueAction::Describe => json!(describe(context, name).await?),
        QueueAction::Find => {
            context.permit(op::Describe, Topic(name))?;
            let queue = find(&context.node.image(), name)?;
            json!(queue.settings.queue.delay_max().map(millis))
        }
        QueueAction::Wait { wait_ms } => {
            let ready = wait(
                &as_worker()?,
                Duration::from_millis(wait_ms).min(JOB_WAIT_MAX),
            )
            .await;
            json!(!ready.is_empty())
        }
        QueueAction::Receive { jobs_max, lease_ms } => {
            quota.admit(0).await.map_err(throttled)?;
            let queue = as_worker()?;
            let received = receive(&queue, None, jobs_max, lease_ms).await?;
            quota.charge(
                received
                    .jobs
                    .iter()
                    .map(|leased| leased.job.json_bytes())
                    .sum(),
            );
            json!(received)
        }
        QueueAction::Report(verdicts) => json!(acknowledge(&as_worker()?, &verdicts).await?),
        QueueAction::Job(job, action) => {
            quota.admit(0).await.map_err(throttled)?;
            let report = act_on_job(context, name, &job, action).await?;
            quota.charge(report.job.json_bytes());
            check_not_refused(&report)?;
            json!(report)
        }
        QueueAction::RedriveLetter(letter) => json!(redrive_letter(context, name, letter).await?),
        QueueAction::Partitioner => json!(partitioner(context, name).await?.map(Partitioner::name)),
        QueueAction::Peek { jobs_max } => {
            quota.admit(0).await.map_err(throttled)?;
            let peeked = peek(&as_worker()?, jobs_max).await;
            quota.charge(peeked.jobs.iter().map(Job::json_bytes).sum());
            json!(peeked)
        }
        QueueAction::PurgeWith(ids) => json!(purge(context, name, None, ids).await?),
        QueueAction::PurgeBefore(bounds, ids) => {
            json!(purge(context, name, Some(&bounds), ids).await?)
        }
        QueueAction::Time => {
            context.permit(op::Describe, Topic(name))?;
            json!(context.node.time.for_queues().wall_ms)
        }
        QueueAction::Redrive { cursor } => json!(redrive(context, name, cursor.as_deref()).await?),
        QueueAction::Delete(dead_letters) => json!(delete(context, name, dead_letters).await?),
    })
}

async fn partitioner(
    context: RequestContext<'_>,
    name: &str,
) -> Result<Option<Partitioner>, QueueError> {
    context.permit(op::Describe, Topic(name))?;
    let queue = find(&context.node.image(), name)?;
    learn_partitioner(context.node, &queue).await;
    let queue = find(&context.node.image(), name)?;
    Ok(partitioner_in(&queue.topic.settings))
}

/// The error has no variant of its own, because earlier clients must decode it.
fn check_not_refused(report: &JobReport) -> Result<(), QueueError> {
    if let Some(cancellation) = &report.cancellation
        && let Some((job, refusal)) = cancellation.refused
    {
        return Err(QueueError::Invalid(cancellation.except(job, refusal)));
    }
    Ok(())
}
