//! Shows queues and their jobs. A partition whose leader does not respond is reported, and never counted as empty.

use super::queue::{Queue, destination};
use crate::RequestContext;
use crate::monitoring::search::matches;
use crate::queues::leaders::concurrently;
use crate::queues::limits::{CONCURRENT_PEEKS_MAX, JOBS_BYTES_MAX, JOBS_MAX, LISTED_PARTITIONS};
use crate::security::access::{Topic, op};
use futures_util::{StreamExt, stream};
use laminarmq_broker_node::limits::api::NODE_WAIT_MAX;
use laminarmq_control::queues::shares::LeaderError;
use laminarmq_control::queues::{
    Counts, Job, PartitionProgress, Peeked, QueueDescription, QueueError, QueuePage, QueuePolicy,
};
use laminarmq_metadata::access::Op;
use laminarmq_types::queues::dead_letter;
use laminarmq_types::queues::partitioning::Knowledge;
use laminarmq_types::time::millis;
use std::collections::BTreeMap;
use std::time::Duration;

const SOURCES_MAX: usize = 100;

type Reports = Vec<Result<PartitionProgress, LeaderError>>;

pub async fn list(
    context: RequestContext<'_>,
    search: &str,
    after: Option<&str>,
) -> Result<QueuePage, QueueError> {
    let image = context.node.image();
    let visible = |name: &str| Queue::if_visible(context, op::Describe, name);
    let is_part_of_other = |name: &str| {
        let owner = name
            .strip_prefix(dead_letter::TOPIC_PREFIX)
            .and_then(visible);
        owner.is_some_and(|owner| destination(&image, &owner.topic).as_deref() == Some(name))
    };
    let mut names = Vec::from_iter(
        image
            .topics()
            .filter(|topic| topic.settings.queue.is_declared)
            .map(|topic| topic.topic.name.as_str()),
    );
    names.retain(|name| Some(*name) > after && matches(name, search) && !is_part_of_other(name));
    names.sort_unstable();
    let mut page = Vec::<Queue<'_, _>>::new();
    let mut partitions = 0;
    let mut next = None;
    for queue in names.into_iter().filter_map(visible) {
        if partitions >= LISTED_PARTITIONS {
            next = page.last().map(|last| last.name().to_owned());
            break;
        }
        partitions += queue.topic.topic.partitions.len();
        page.push(queue);
    }
    let deadline = context.node.env.monotonic() + NODE_WAIT_MAX;
    let requests = Vec::from_iter(
        page.iter()
            .map(|queue| describe_until(context, queue, deadline)),
    );
    Ok(QueuePage {
        queues: concurrently(requests).await,
        next,
    })
}

pub async fn describe(
    context: RequestContext<'_>,
    name: &str,
) -> Result<QueueDescription, QueueError> {
    let queue = Queue::open(context, op::Describe, name)?;
    let deadline = context.node.env.monotonic() + NODE_WAIT_MAX;
    let mut described = describe_until(context, &queue, deadline).await;
    if described.policy.dead_letter_topic.is_none() {
        described.sources = sources(context, name);
    }
    Ok(described)
}

/// The queues whose failed jobs move to the queue `letters`.
fn sources(context: RequestContext<'_>, letters: &str) -> Vec<String> {
    let image = context.node.image();
    let queues = image.topics().filter(|topic| {
        let name = topic.topic.name.as_str();
        topic.settings.queue.is_declared
            && destination(&image, topic).as_deref() == Some(letters)
            && context.may(op::Describe, Topic(name)).is_some()
    });
    let mut names = Vec::from_iter(queues.map(|topic| topic.topic.name.clone()));
    names.sort_unstable();
    names.truncate(SOURCES_MAX);
    names
}

async fn describe_until(
    context: RequestContext<'_>,
    queue: &Queue<'_, op::Describe>,
    deadline: Duration,
) -> QueueDescription {
    let own = progress(queue, deadline).await;
    let mut problems = problems_of(&own);
    let policy = policy(queue);
    let mut dead = None;
    // They are counted last, so that a job that moves there is not missed.
    if let Some(name) = &policy.dead_letter_topic {
        problems.extend(flaw_of_destination(context, name));
        if let Some(letters) = Queue::if_visible(context, op::Describe, name) {
            let reports = progress(&letters, deadline).await;
            dead = total(&reports).ok().map(Counts::unfinished);
            problems.extend(
                problems_of(&reports)
                    .iter()
                    .map(|problem| format!("{name}, {problem}")),
            );
        }
    }
    let oldest_ms = own
        .iter()
        .flatten()
        .filter_map(|partition| partition.oldest_timestamp_ms)
        .min();
    let now_ms = queue.node.env.now_ms();
    QueueDescription {
        name: queue.name().to_owned(),
        id: queue.id().0,
        replicas: queue.topic.topic.partitions[0].replication(),
        policy,
        counts: total(&own).ok(),
        dead,
        oldest_age_ms: oldest_ms.map(|oldest_ms| now_ms.abs_diff(oldest_ms.min(now_ms))),
        partitions: own.into_iter().map(Result::ok).collect(),
        problems,
        sources: Vec::new(),
        schedules: (queue.node.image().schedules().of(queue.id())).map_or(0, |all| all.count()),
    }
}

/// Of each partition.
pub(super) async fn progress(queue: &Queue<'_, impl Op>, deadline: Duration) -> Reports {
    let requests = Vec::from_iter(queue.partitions().into_iter().map(|partition| async move {
        let progress = queue
            .partition(partition, deadline)
            .describe(queue.name())
            .await?;
        // Only a leader that has not learned yet that the topic is a queue does not know its group.
        progress.ok_or(LeaderError::NoLeader)
    }));
    concurrently(requests).await
}

fn total(reports: &Reports) -> Result<Counts, LeaderError> {
    reports
        .iter()
        .map(|report| Ok(report.as_ref().map_err(Clone::clone)?.counts))
        .sum()
}

/// Names each problem once, with all partitions that have it.
fn problems_of(reports: &Reports) -> Vec<String> {
    let mut partitions_by_problem = BTreeMap::<String, Vec<String>>::new();
    for (partition, report) in reports.iter().enumerate() {
        let problems = match report {
            Ok(progress) => progress.problems.clone(),
            Err(LeaderError::Unconfirmed) => vec![LeaderError::NoLeader.to_string()],
            Err(error) => vec![error.to_string()],
        };
        for problem in problems {
            partitions_by_problem
                .entry(problem)
                .or_default()
                .push(partition.to_string());
        }
    }
    let sentences = partitions_by_problem
        .into_iter()
        .map(|(problem, partitions)| match partitions.as_slice() {
            [only] => format!("partition {only}: {problem}"),
            several => format!("partitions {}: {problem}", several.join(", ")),
        });
    sentences.collect()
}

fn flaw_of_destination(context: RequestContext<'_>, name: &str) -> Option<String> {
    context.may(op::Describe, Topic(name))?;
    match context.node.image().topic(name) {
        Some(topic) if !topic.settings.queue.is_declared => Some(format!(
            "failed jobs stay in the queue, because {name} lacks the config queue.enable=true"
        )),
        Some(topic) if topic.settings.queue.takes_dead_letters => None,
        Some(_) => Some(format!(
            "failed jobs stay in the queue, because {name} lacks the config errors.deadletterqueue.group.enable=true"
        )),
        None => Some(format!(
            "failed jobs stay in the queue, because {name} does not exist; create it as a queue"
        )),
    }
}

fn policy(queue: &Queue<'_, op::Describe>) -> QueuePolicy {
    let Queue { policy, topic, .. } = queue;
    let dead_letter_topic = destination(&queue.node.image(), topic);
    let now_ms = queue.node.time.for_queues().wall_ms;
    let rate = Some(topic.settings.queue.rate).filter(|rate| rate.is_limit());
    QueuePolicy {
        deliveries_max: dead_letter_topic.is_some().then_some(policy.deliveries_max),
        backoff_ms: millis(policy.backoff.first),
        backoff_max_ms: millis(policy.backoff.max.max(policy.backoff.first)),
        lease_ms: millis(policy.lock_duration),
        order: policy.order,
        held_max: (topic.settings.queue.held_max > 0)
            .then(|| (policy.held_max * topic.topic.partitions.len()) as u64),
        id_window_ms: dead_letter_topic
            .is_some()
            .then(|| millis(policy.id_window)),
        partitioner: Knowledge::of(&topic.topic.settings).map(|known| {
            known
                .candidates
                .first()
                .map_or("custom", |partitioner| partitioner.name())
                .to_owned()
        }),
        is_paused: policy.is_paused_at(now_ms),
        paused_until_ms: policy.end_of_pause(now_ms),
        rate,
        burst: rate.map(|_| topic.settings.queue.burst()),
        delay_max_ms: topic.settings.queue.delay_max().map(millis),
        bytes_max: topic.settings.retention.bytes,
        dead_letter_topic,
    }
}

/// Returns the oldest unfinished jobs, and takes none.
pub async fn peek(super::Inspection(queue): &super::Inspection<'_>, jobs_max: usize) -> Peeked {
    let jobs_max = jobs_max.clamp(1, JOBS_MAX);
    let deadline = queue.node.env.monotonic() + NODE_WAIT_MAX;
    let requests = Vec::from_iter(queue.partitions().into_iter().map(|partition| async move {
        (
            partition,
            queue
                .partition(partition, deadline)
                .peek(queue.name(), jobs_max)
                .await,
        )
    }));
    let mut responses = stream::iter(requests).buffered(CONCURRENT_PEEKS_MAX);
    let mut peeked = Peeked::default();
    while let Some((partition, response)) = responses.next().await {
        match response {
            Ok(jobs) => peeked.jobs.extend(jobs),
            Err(_) => peeked.unavailable_partitions.push(partition),
        }
        keep_oldest(&mut peeked.jobs, jobs_max);
    }
    peeked
}

fn keep_oldest(jobs: &mut Vec<Job>, jobs_max: usize) {
    jobs.sort_by_key(|job| job.record.timestamp);
    let mut bytes = 0;
    let fitting = jobs.iter().take_while(|job| {
        bytes += job.json_bytes();
        bytes <= JOBS_BYTES_MAX
    });
    jobs.truncate(fitting.count().clamp(1, jobs_max));
}
