//! The control requests of the command line about queues.

use super::{
    Queue, QueueChoice, acknowledge, act_on_job, alter, create, delete, describe, find, list,
    move_job, peek, purge, receive, redrive, redrive_letter, wait,
};
use crate::RequestContext;
use crate::partitions::learn_partitioner;
use crate::queues::limits::JOB_WAIT_MAX;
use crate::queues::schedules;
use crate::security::access::{Topic, op};
use crate::security::throttles::Quota;
use laminarmq_broker_node::cluster::control::ControlError;
use laminarmq_control::queues::schedules::{Pause, ScheduleAction};
use laminarmq_control::queues::{
    Job, JobAction, JobReport, Priorities, QueueAction, QueueError, QueueRequest, Received,
};
use laminarmq_kafka::partitioner::Partitioner;
use laminarmq_metadata::QuotaKey;
use laminarmq_types::queues::partitioning::partitioner_in;
use laminarmq_types::time::millis;
use serde_json::{Value, json};
use std::time::Duration;

/// Its name in the audit log.
pub(crate) fn name(request: &QueueRequest) -> &'static str {
    let action = match request {
        QueueRequest::On(_, action) => action,
        QueueRequest::List { .. } => return "ListQueues",
        QueueRequest::Receive { .. } => return "ReceiveJobs",
        QueueRequest::Wait { .. } => return "WaitForJobs",
        QueueRequest::Schedules { .. } => return "ListSchedules",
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
        QueueAction::Job(_, JobAction::PrepareReplacement) | QueueAction::Move(..) => "ReplaceJob",
        QueueAction::Report(_) => "AcknowledgeJobs",
        QueueAction::Peek { .. } => "PeekJobs",
        QueueAction::PurgeWith(_) | QueueAction::PurgeBefore(..) => "PurgeQueue",
        QueueAction::Redrive { .. } | QueueAction::RedriveLetter(_) => "RedriveQueue",
        QueueAction::Delete(_) => "DeleteQueue",
        QueueAction::Schedule(_, action) => match action {
            ScheduleAction::Describe => "DescribeSchedule",
            ScheduleAction::Set(_) | ScheduleAction::Copy(_) | ScheduleAction::Validate(_) => {
                "SetSchedule"
            }
            ScheduleAction::Pause | ScheduleAction::HandOver => "PauseSchedule",
            ScheduleAction::Resume => "ResumeSchedule",
            ScheduleAction::Run => "RunSchedule",
            ScheduleAction::Delete => "DeleteSchedule",
        },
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
        QueueRequest::Receive {
            queues,
            jobs_max,
            lease_ms,
        } => Box::pin(receive_first(context, &queues, jobs_max, lease_ms)).await,
        QueueRequest::Wait { queues, wait_ms } => match QueueChoice::open(context, &queues) {
            Ok(choice) => Ok(json!(
                choice
                    .wait(Duration::from_millis(wait_ms).min(JOB_WAIT_MAX))
                    .await
            )),
            Err(error) => Err(error),
        },
        QueueRequest::Schedules { queue, after } => {
            let listing = schedules::list(context, queue.as_deref(), after.as_ref());
            Box::pin(listing).await.map(|page| json!(page))
        }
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
            admit(&quota).await?;
            let queue = as_worker()?;
            let received = receive(&queue, None, jobs_max, lease_ms).await?;
            quota.charge(json_bytes(&received));
            json!(received)
        }
        QueueAction::Report(verdicts) => json!(acknowledge(&as_worker()?, &verdicts).await?),
        QueueAction::Job(job, action) => {
            admit(&quota).await?;
            let report = act_on_job(context, name, &job, action).await?;
            quota.charge(report.job.json_bytes());
            check_not_refused(&report)?;
            json!(report)
        }
        QueueAction::RedriveLetter(letter) => json!(redrive_letter(context, name, letter).await?),
        QueueAction::Partitioner => json!(partitioner(context, name).await?.map(Partitioner::name)),
        QueueAction::Peek { jobs_max } => {
            admit(&quota).await?;
            let peeked = peek(&super::Inspection::open(context, name)?, jobs_max).await;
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
        QueueAction::Move(job, due_ms) => {
            json!(Box::pin(move_job(context, name, &job, due_ms)).await?)
        }
        QueueAction::Schedule(schedule, action) => {
            Box::pin(act_on_schedule(context, name, &schedule, action)).await?
        }
    })
}

async fn admit(quota: &Quota<'_>) -> Result<(), QueueError> {
    let admitted = quota.admit(0).await;
    admitted.map_err(|exceeded| QueueError::Unavailable(exceeded.to_string()))
}

fn json_bytes(received: &Received) -> usize {
    let jobs = received.jobs.iter();
    jobs.map(|leased| leased.job.json_bytes()).sum()
}

async fn receive_first(
    context: RequestContext<'_>,
    queues: &Priorities,
    jobs_max: usize,
    lease_ms: Option<u64>,
) -> Result<Value, QueueError> {
    let quota = Quota::of(context, QuotaKey::Consume);
    admit(&quota).await?;
    let choice = QueueChoice::open(context, queues)?;
    let first = choice.receive(jobs_max, lease_ms).await?;
    quota.charge(
        first
            .as_ref()
            .map_or(0, |first| json_bytes(&first.received)),
    );
    Ok(json!(first))
}

async fn act_on_schedule(
    context: RequestContext<'_>,
    queue: &str,
    name: &str,
    action: ScheduleAction,
) -> Result<Value, QueueError> {
    let pause = |cause| schedules::pause(context, queue, name, cause);
    Ok(match action {
        ScheduleAction::Describe => json!(schedules::describe(context, queue, name).await?),
        ScheduleAction::Set(spec) => json!(schedules::set(context, queue, name, *spec).await?),
        ScheduleAction::Copy(spec) => {
            json!(schedules::set_copy(context, queue, name, *spec).await?)
        }
        ScheduleAction::Validate(spec) => {
            json!(schedules::validate(context, queue, name, *spec).map(drop)?)
        }
        ScheduleAction::Pause => json!(pause(Pause::Requested).await?),
        ScheduleAction::HandOver => json!(pause(Pause::Moved).await?),
        ScheduleAction::Resume => json!(schedules::resume(context, queue, name).await?),
        ScheduleAction::Run => json!(schedules::run(context, queue, name).await?),
        ScheduleAction::Delete => json!(schedules::delete(context, queue, name).await?),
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
