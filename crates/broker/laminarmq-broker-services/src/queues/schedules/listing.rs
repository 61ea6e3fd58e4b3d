//! Describes schedules. One whose leader does not respond has no progress.

use super::authors::is_denied;
use super::changes::catch_up;
use crate::RequestContext;
use crate::queues::declared::find;
use crate::queues::leaders::{SharePartition, concurrently};
use crate::queues::limits::{JOBS_BYTES_MAX, LISTED_PARTITIONS, SCHEDULES_PER_REQUEST};
use crate::security::access::{Topic, op};
use laminarmq_broker_node::limits::api::NODE_WAIT_MAX;
use laminarmq_control::queues::QueueError;
use laminarmq_control::queues::schedules::{
    NEXT_TIMES, ScheduleCursor, ScheduleDescription, SchedulePage, ScheduleProgress,
};
use laminarmq_control::queues::shares::ScheduleState;
use laminarmq_metadata::TopicImage;
use laminarmq_types::queues::schedules::{Calendar, PARTITION, Schedule};
use std::sync::Arc;

/// Maximum number of schedules of a page.
const PAGE_SCHEDULES_MAX: usize = 1000;
/// An estimate of the size of a description as JSON without its job, and an upper bound for a byte of its job. Both are in bytes.
const DESCRIPTION_BYTES: usize = 1024;
const ESCAPED_BYTES: usize = 6;

/// Some schedules of one queue.
type Named = Vec<(Arc<str>, Arc<Schedule>)>;

pub async fn describe(
    context: RequestContext<'_>,
    queue: &str,
    name: &str,
) -> Result<ScheduleDescription, QueueError> {
    context.permit(op::Describe, Topic(queue))?;
    let topic = find(&context.node.image(), queue)?;
    if (context.node.image().schedules().get(topic.topic.id, name)).is_none() {
        catch_up(context.node).await?;
    }
    describe_one(context, &topic, name).await
}

pub(super) async fn describe_one(
    context: RequestContext<'_>,
    queue: &TopicImage,
    name: &str,
) -> Result<ScheduleDescription, QueueError> {
    let schedule = (context.node.image().schedules().get(queue.topic.id, name)).cloned();
    let named = vec![(name.into(), schedule.ok_or(QueueError::UnknownSchedule)?)];
    Ok(describe_all(context, queue, named).await.swap_remove(0))
}

/// Lists those of one queue, or of all queues that the caller may describe.
pub async fn list(
    context: RequestContext<'_>,
    queue: Option<&str>,
    after: Option<&ScheduleCursor>,
) -> Result<SchedulePage, QueueError> {
    let image = context.node.image();
    let mut queues = Vec::new();
    if let Some(name) = queue {
        context.permit(op::Describe, Topic(name))?;
        queues.push(find(&image, name)?);
    } else {
        let topics = image.schedules().topics();
        queues.extend(topics.filter_map(|(id, _)| image.topic_by_id(*id).cloned()));
        queues.retain(|queue| {
            context
                .may(op::Describe, Topic(&queue.topic.name))
                .is_some()
        });
        queues.sort_unstable_by(|one, other| one.topic.name.cmp(&other.topic.name));
    }
    queues.retain(|queue| after.is_none_or(|after| queue.topic.name >= after.queue));
    let mut parts = Vec::<(&TopicImage, Named)>::new();
    let mut count = 0;
    let mut bytes = 0;
    let mut has_more = false;
    'queues: for queue in &queues {
        let after = after.filter(|after| after.queue == queue.topic.name);
        let of_queue = image.schedules().of(queue.topic.id).into_iter();
        for (name, schedule) in of_queue.flat_map(|all| all.after(after.map_or("", |it| &it.name)))
        {
            has_more = count == PAGE_SCHEDULES_MAX
                || bytes >= JOBS_BYTES_MAX
                || parts.len() >= LISTED_PARTITIONS;
            if has_more {
                break 'queues;
            }
            count += 1;
            bytes += DESCRIPTION_BYTES + ESCAPED_BYTES * schedule.spec.job_bytes();
            add_to_parts(&mut parts, queue, (Arc::clone(name), Arc::clone(schedule)));
        }
    }
    let requests = (parts.into_iter()).map(|(queue, named)| describe_all(context, queue, named));
    let schedules = concurrently(requests.collect()).await.concat();
    let next = (schedules.last().filter(|_| has_more)).map(|last| ScheduleCursor {
        queue: last.queue.clone(),
        name: last.name.clone(),
    });
    Ok(SchedulePage { schedules, next })
}

/// Each part is one request to a leader.
fn add_to_parts<'a>(
    parts: &mut Vec<(&'a TopicImage, Named)>,
    queue: &'a TopicImage,
    schedule: (Arc<str>, Arc<Schedule>),
) {
    match parts.last_mut() {
        Some((last, named))
            if last.topic.id == queue.topic.id && named.len() < SCHEDULES_PER_REQUEST =>
        {
            named.push(schedule);
        }
        _ => parts.push((queue, vec![schedule])),
    }
}

async fn describe_all(
    context: RequestContext<'_>,
    queue: &TopicImage,
    named: Named,
) -> Vec<ScheduleDescription> {
    let leader = SharePartition {
        node: context.node,
        topic: queue.topic.id,
        partition: PARTITION,
        wait: NODE_WAIT_MAX,
    };
    let names = named.iter().map(|(name, _)| name.to_string()).collect();
    let states = leader.read_schedules(&queue.topic.name, names).await;
    let mut states = states.unwrap_or_default().into_iter();
    let described = |(name, schedule): &(Arc<str>, Arc<Schedule>)| {
        description(context, queue, name, schedule, states.next())
    };
    named.iter().map(described).collect()
}

fn description(
    context: RequestContext<'_>,
    queue: &TopicImage,
    name: &str,
    schedule: &Schedule,
    state: Option<ScheduleState>,
) -> ScheduleDescription {
    let node = context.node;
    let topic = queue.topic.name.as_str();
    let stored = state.as_ref().and_then(ScheduleState::position);
    let calendar = Calendar::new(&schedule.spec.timing);
    let mut coming = schedule.position(stored);
    coming.done_ms = coming.done_ms.max(node.time.for_queues().wall_ms);
    let next_ms = (calendar.iter()).flat_map(|calendar| schedule.due_times(calendar, Some(coming)));
    let has_job = context.may(op::Write, Topic(topic)).is_some()
        || context.may(op::Read, Topic(topic)).is_some();
    let mut shown = schedule.clone();
    if !has_job {
        shown.spec.value.clear();
        shown.spec.headers.clear();
    }
    let problem = if is_denied(node, &node.image(), topic, schedule) {
        Some("its author may not write to the queue".to_owned())
    } else {
        state.as_ref().and_then(|state| state.problem.clone())
    };
    ScheduleDescription {
        queue: topic.to_owned(),
        name: name.to_owned(),
        schedule: shown,
        has_job,
        next_ms: next_ms.take(NEXT_TIMES).collect(),
        progress: state.map(|state| ScheduleProgress {
            done_ms: schedule.position(stored).done_ms,
            ..state.progress
        }),
        problem,
    }
}
