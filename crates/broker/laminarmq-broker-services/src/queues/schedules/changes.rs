//! Changes the schedules in the metadata. Each change is decided again if another one was first.

use super::authors::{author_of, is_denied};
use super::listing::describe_one;
use crate::backup;
use crate::queues::declared::find;
use crate::queues::leaders::{SharePartition, concurrently};
use crate::security::access::{Cluster, Permit, Topic, op};
use crate::{ChangeError, NodeContext, RequestContext};
use laminarmq_broker_node::limits::PROPOSE_WAIT_MAX;
use laminarmq_broker_node::limits::api::LEADER_WAIT_MAX;
use laminarmq_control::queues::schedules::ScheduleChange;
use laminarmq_control::queues::{JobId, QueueError};
use laminarmq_kafka::Uuid;
use laminarmq_kafka::batch::{BatchBuilder, Compression};
use laminarmq_metadata::queues::schedules::{ScheduleCommand, ScheduleRejection};
use laminarmq_metadata::topics::settings::SchemaValidation;
use laminarmq_metadata::{Applied, Command, TopicImage};
use laminarmq_types::ShardError;
use laminarmq_types::backup::BackupCommand;
use laminarmq_types::queues::schedules::{PARTITION, Pause, Schedule, ScheduleSpec, check_name};
use std::fmt::Display;
use std::sync::Arc;
use tokio::time::timeout;

/// Maximum number of times that a change is decided.
const ATTEMPTS_MAX: usize = 8;

/// The schedule that takes the place of the present one, given that. `None` stands for no schedule.
type Decision = Result<Option<Schedule>, QueueError>;

fn invalid(reason: impl Display) -> QueueError {
    QueueError::Invalid(reason.to_string())
}

fn unconfirmed(error: ShardError) -> QueueError {
    ChangeError::from(error).into()
}

/// Creates or replaces a schedule, and keeps its pause.
pub async fn set(
    context: RequestContext<'_>,
    queue: &str,
    name: &str,
    spec: ScheduleSpec,
) -> Result<ScheduleChange, QueueError> {
    let spec = validate(context, queue, name, spec)?;
    let now_ms = context.node.time.for_queues().wall_ms;
    let decide = |present: Option<&Schedule>| {
        if let Some(present) = present.filter(|present| present.spec == spec) {
            return Ok(Some(present.clone()));
        }
        let same_timing = present.filter(|present| present.spec.timing == spec.timing);
        Ok(Some(Schedule {
            spec: spec.clone(),
            author: author_of(context),
            pause: present.and_then(|present| present.pause),
            since_ms: same_timing.map_or(now_ms, |present| present.since_ms),
        }))
    };
    change_and_describe(context, queue, name, decide).await
}

/// Stores the copy of a schedule, paused. A schedule that a user has resumed, paused or made here stays as it is.
pub(crate) async fn set_copy(
    context: RequestContext<'_>,
    queue: &str,
    name: &str,
    spec: ScheduleSpec,
) -> Result<ScheduleChange, QueueError> {
    let spec = validate(context, queue, name, spec)?;
    let now_ms = context.node.time.for_queues().wall_ms;
    let decide = |present: Option<&Schedule>| {
        let kept = present
            .filter(|present| present.pause != Some(Pause::Restored) || present.spec == spec);
        Ok(Some(kept.cloned().unwrap_or_else(|| Schedule {
            spec: spec.clone(),
            author: author_of(context),
            pause: Some(Pause::Restored),
            since_ms: now_ms,
        })))
    };
    change_and_describe(context, queue, name, decide).await
}

/// Makes the checks of [`set`], also for a queue that does not exist yet. Returns the form that would be stored.
pub(crate) fn validate(
    context: RequestContext<'_>,
    queue: &str,
    name: &str,
    spec: ScheduleSpec,
) -> Result<ScheduleSpec, QueueError> {
    context.permit(op::Write, Topic(queue))?;
    check_name(name).map_err(invalid)?;
    let now_ms = context.node.time.for_queues().wall_ms;
    let spec = spec.checked(now_ms).map_err(invalid)?;
    let image = context.node.image();
    let mut present = None;
    if let Some(topic) = image.queue(queue) {
        check_changeable(topic)?;
        check_job(topic, name, &spec, now_ms)?;
        present = image.schedules().get(topic.topic.id, name);
    }
    let room = image
        .schedules()
        .check_room_for(present.map(Arc::as_ref), &spec);
    room.map_err(invalid).map(|()| spec)
}

fn check_changeable(queue: &TopicImage) -> Result<(), QueueError> {
    if queue.settings.is_mirror() {
        return Err(invalid(
            "the queue is a mirror, whose schedules follow those of its source; change them there, or promote it first",
        ));
    }
    if queue.settings.restore.is_some() {
        return Err(QueueError::Unavailable(
            ShardError::RestoreInProgress.to_string(),
        ));
    }
    Ok(())
}

/// Rejects a schedule whose jobs the queue would reject.
fn check_job(
    queue: &TopicImage,
    name: &str,
    spec: &ScheduleSpec,
    now_ms: i64,
) -> Result<(), QueueError> {
    let settings = &queue.settings;
    if !settings.queue.sends_dead_letters() {
        return Err(invalid(
            "this is a queue of dead letters; set the schedule in the queue whose workers run its jobs",
        ));
    }
    if settings.schema_validation != SchemaValidation::None {
        return Err(invalid(
            "the queue takes only records with a schema, and the value of a schedule is plain text; use another queue",
        ));
    }
    let mut batch = BatchBuilder::new(Compression::None);
    let pushed = spec.push_job(&mut batch, name, now_ms, now_ms);
    pushed.map_err(invalid)?;
    match batch.estimated_size() {
        bytes if bytes > settings.max_message_bytes as usize => Err(invalid(format_args!(
            "the job has {bytes} bytes, which is more than max.message.bytes of the queue; shorten it, or raise that config"
        ))),
        _ => Ok(()),
    }
}

/// A user's request replaces another cause of the pause, and so ends its finding.
pub async fn pause(
    context: RequestContext<'_>,
    queue: &str,
    name: &str,
    cause: Pause,
) -> Result<ScheduleChange, QueueError> {
    let decide = |present: Option<&Schedule>| {
        let mut paused = present.ok_or(QueueError::UnknownSchedule)?.clone();
        if paused.pause.is_none() || cause == Pause::Requested {
            paused.pause = Some(cause);
        }
        Ok(Some(paused))
    };
    change_and_describe(context, queue, name, decide).await
}

/// The times of the pause give no job.
pub async fn resume(
    context: RequestContext<'_>,
    queue: &str,
    name: &str,
) -> Result<ScheduleChange, QueueError> {
    let node = context.node;
    let decide = |present: Option<&Schedule>| {
        let present = present.ok_or(QueueError::UnknownSchedule)?;
        if present.pause.is_none() && !is_denied(node, &node.image(), queue, present) {
            return Ok(Some(present.clone()));
        }
        Ok(Some(Schedule {
            spec: present.spec.clone(),
            author: author_of(context),
            pause: None,
            since_ms: node.time.for_queues().wall_ms,
        }))
    };
    change_and_describe(context, queue, name, decide).await
}

/// Its jobs stay.
pub async fn delete(
    context: RequestContext<'_>,
    queue: &str,
    name: &str,
) -> Result<(), QueueError> {
    let topic = open(context, queue).await?;
    let decide =
        |present: Option<&Schedule>| present.map(|_| None).ok_or(QueueError::UnknownSchedule);
    change(context.node, topic.topic.id, name, decide).await?;
    context.record_use(op::Write, &Topic(queue), &format!("schedule {name}"));
    Ok(())
}

/// Adds a job now, also during a pause or an overlap.
pub async fn run(
    context: RequestContext<'_>,
    queue: &str,
    name: &str,
) -> Result<JobId, QueueError> {
    let node = context.node;
    let topic = open(context, queue).await?.topic.id;
    if node.image().schedules().get(topic, name).is_none() {
        catch_up(node).await?;
    }
    let schedule = node.image().schedules().get(topic, name).cloned();
    let leader = SharePartition {
        node,
        topic,
        partition: PARTITION,
        wait: LEADER_WAIT_MAX,
    };
    let schedule = schedule.ok_or(QueueError::UnknownSchedule)?;
    let offset = leader.run_schedule(queue, name, &schedule).await?;
    context.record_use(op::Write, &Topic(queue), &format!("schedule {name}"));
    Ok(JobId {
        partition: PARTITION,
        offset,
    })
}

async fn open(context: RequestContext<'_>, queue: &str) -> Result<Arc<TopicImage>, QueueError> {
    context.permit(op::Write, Topic(queue))?;
    if context.node.image().topic(queue).is_none() {
        catch_up(context.node).await?;
    }
    let topic = find(&context.node.image(), queue)?;
    check_changeable(&topic).map(|()| topic)
}

async fn change_and_describe(
    context: RequestContext<'_>,
    queue: &str,
    name: &str,
    decide: impl Fn(Option<&Schedule>) -> Decision,
) -> Result<ScheduleChange, QueueError> {
    let topic = open(context, queue).await?;
    let is_changed = change(context.node, topic.topic.id, name, decide).await?;
    if is_changed {
        context.record_use(op::Write, &Topic(queue), &format!("schedule {name}"));
    }
    Ok(ScheduleChange {
        is_changed,
        description: describe_one(context, &topic, name).await?,
    })
}

/// Returns whether it has changed the schedule. This node may lack a change of another one, so it catches up before it does nothing.
pub(super) async fn change(
    node: &NodeContext,
    topic_id: Uuid,
    name: &str,
    decide: impl Fn(Option<&Schedule>) -> Decision,
) -> Result<bool, QueueError> {
    for attempt in 0..ATTEMPTS_MAX {
        let expected = node.image().schedules().get(topic_id, name).cloned();
        let new = match decide(expected.as_deref()) {
            Ok(new) if new.as_ref() != expected.as_deref() => new.map(Arc::new),
            _ if attempt == 0 => {
                catch_up(node).await?;
                continue;
            }
            unchanged => return unchanged.map(|_| false),
        };
        let command = ScheduleCommand {
            topic_id,
            name: name.to_owned(),
            expected,
            new,
        };
        if commit(node, command).await? {
            return Ok(true);
        }
    }
    Err(QueueError::Unavailable(
        ScheduleRejection::Changed.to_string(),
    ))
}

/// Returns `false` if the schedule is not the expected one.
pub(crate) async fn commit(
    node: &NodeContext,
    command: ScheduleCommand,
) -> Result<bool, QueueError> {
    let proposing = node.controller.propose(Command::Schedule(command));
    let applied = timeout(PROPOSE_WAIT_MAX, proposing).await;
    match applied.unwrap_or(Err(ShardError::Unconfirmed)) {
        Ok(Applied::Schedule(Ok(()))) => Ok(true),
        Ok(Applied::Schedule(Err(ScheduleRejection::Changed))) => Ok(false),
        Ok(Applied::Schedule(Err(rejection))) => Err(invalid(rejection)),
        Ok(_) => Err(QueueError::Unknown),
        Err(error) => Err(unconfirmed(error)),
    }
}

/// Returns once this node has all changes of the metadata that were committed before.
pub(super) async fn catch_up(node: &NodeContext) -> Result<(), QueueError> {
    if node.cluster.is_alone() {
        return Ok(());
    }
    let barrier = Command::Backup(BackupCommand::Barrier);
    backup::commit(node, barrier).await.map_err(unconfirmed)
}

/// Makes a schedule of a mirror that of its source.
pub(crate) async fn copy(
    node: &NodeContext,
    _: Permit<op::Alter, Cluster>,
    topic: Uuid,
    name: &str,
    schedule: Option<Schedule>,
) -> Result<(), QueueError> {
    check_name(name).map_err(invalid)?;
    if let Some(schedule) = &schedule {
        schedule.check_copy().map_err(invalid)?;
    }
    let decide = |_: Option<&Schedule>| Ok(schedule.clone());
    change(node, topic, name, decide).await.map(drop)
}

/// Pauses the schedules that run, because the data directories are from an earlier time.
pub(crate) async fn pause_after_restore(node: &NodeContext) {
    let image = node.image();
    let decide = |present: Option<&Schedule>| {
        Ok(present.map(|present| Schedule {
            pause: present.pause.or(Some(Pause::Restored)),
            ..present.clone()
        }))
    };
    let mut changes = Vec::new();
    for (topic, of_queue) in image.schedules().topics() {
        let running = (of_queue.iter()).filter(|(_, schedule)| schedule.pause.is_none());
        changes.extend(running.map(|(name, _)| change(node, *topic, name, decide)));
    }
    if let Some(error) = concurrently(changes)
        .await
        .into_iter()
        .find_map(Result::err)
    {
        tracing::error!(%error, "cannot pause the schedules of the restored data directory; check them with `laminarmq queue schedule list`");
    }
}
