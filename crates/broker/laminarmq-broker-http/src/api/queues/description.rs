//! Lists and describes queues.

use crate::api::call::Call;
use crate::api::operation::Json;
use crate::api::parameters::OfQueue;
use crate::api::problem::Problem;
use crate::api::seconds::Seconds;
use crate::api::topics::traits::TopicMirror;
use laminarmq_broker_services::queues::declared;
use laminarmq_control::queues::{Counts, Order, QueueDescription};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// With `key`, a job is delivered once all earlier ones with its key are finished.
#[derive(Clone, Copy, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum JobOrder {
    None,
    Key,
}

/// Durations are seconds. A number of jobs is null if a leader has not responded.
#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct Queue {
    name: String,
    #[serde(flatten)]
    counts: JobCounts,
    /// Also null if it has no queue of dead letters that the user may describe.
    dead: Option<u64>,
    /// Of the oldest unfinished job.
    oldest_age: Option<Seconds>,
    problems: Vec<String>,
    partitions: usize,
    replication_factor: usize,
    /// Null in a queue of dead letters.
    max_deliveries: Option<u16>,
    backoff: Seconds,
    max_backoff: Seconds,
    lease: Seconds,
    order: JobOrder,
    max_delay: Seconds,
    max_bytes: Option<u64>,
    dead_letter_queue: Option<String>,
    /// The first 100 queues whose dead letters it takes, of those that the user may describe. Only the description of one queue
    /// of dead letters has this.
    #[serde(skip_serializing_if = "Option::is_none")]
    dead_letters_of: Option<Vec<String>>,
    max_held: Option<u64>,
    id_window: Option<Seconds>,
    /// The hash of keys that senders must use, once the queue has one.
    partitioner: Option<String>,
    /// The most deliveries in a time, such as `10/s`. Null, like `burst`, if there is no limit.
    rate: Option<String>,
    burst: Option<u32>,
    paused: bool,
    /// When the pause ends by itself.
    paused_until: Option<i64>,
    /// The number of its schedules.
    schedules: usize,
    /// Whether it follows another cluster. It then delivers no jobs.
    mirrored: bool,
    /// Null if it is no mirror, or the user may not describe the cluster.
    mirror: Option<TopicMirror>,
    partition_states: Vec<QueuePartition>,
}

#[derive(Serialize, JsonSchema)]
struct JobCounts {
    /// Whether the numbers include offsets that may be no jobs, or jobs in another state.
    estimated: bool,
    ready: Option<u64>,
    held: Option<u64>,
    /// They wait for their due time, or for a retry.
    delayed: Option<u64>,
    /// They are moving to the dead letters.
    failed: Option<u64>,
}

impl JobCounts {
    fn of(counts: Option<Counts>) -> Self {
        Self {
            estimated: counts.is_some_and(|counts| counts.is_estimate),
            ready: counts.map(|counts| counts.ready),
            held: counts.map(|counts| counts.held),
            delayed: counts.map(|counts| counts.delayed),
            failed: counts.map(|counts| counts.failed),
        }
    }
}

#[derive(Serialize, JsonSchema)]
struct QueuePartition {
    partition: i32,
    /// That of the oldest unfinished job, or of the next one.
    start_offset: Option<i64>,
    #[serde(flatten)]
    counts: JobCounts,
}

impl Queue {
    fn of(call: &Call, queue: QueueDescription) -> Self {
        let image = call.node().image();
        let topic = image.topic(&queue.name);
        let states = (0..)
            .zip(&queue.partitions)
            .map(|(partition, progress)| QueuePartition {
                partition,
                start_offset: progress.as_ref().map(|progress| progress.start_offset),
                counts: JobCounts::of(progress.as_ref().map(|progress| progress.counts)),
            });
        let policy = queue.policy;
        Self {
            name: queue.name,
            counts: JobCounts::of(queue.counts),
            dead: queue.dead,
            oldest_age: queue.oldest_age_ms.map(Seconds::from_millis),
            problems: queue.problems,
            partitions: queue.partitions.len(),
            replication_factor: queue.replicas,
            max_deliveries: policy.deliveries_max,
            backoff: Seconds::from_millis(policy.backoff_ms),
            max_backoff: Seconds::from_millis(policy.backoff_max_ms),
            lease: Seconds::from_millis(policy.lease_ms),
            order: match policy.order {
                Order::None => JobOrder::None,
                Order::Key => JobOrder::Key,
            },
            max_delay: Seconds::from_millis(policy.delay_max_ms.unwrap_or(0)),
            max_bytes: policy.bytes_max,
            max_held: policy.held_max,
            id_window: policy.id_window_ms.map(Seconds::from_millis),
            partitioner: policy.partitioner,
            rate: policy.rate.map(String::from),
            burst: policy.burst,
            paused: policy.is_paused,
            paused_until: policy.paused_until_ms,
            schedules: queue.schedules,
            mirrored: topic.is_some_and(|topic| topic.settings.is_mirror()),
            mirror: topic.and_then(|topic| TopicMirror::of(call.context(), topic)),
            dead_letter_queue: policy.dead_letter_topic,
            dead_letters_of: None,
            partition_states: states.collect(),
        }
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct QueueListing {
    /// Only names with this text, in either case.
    #[serde(default)]
    search: String,
    /// The field `next` of the previous page.
    after: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct QueuePage {
    /// In the order of their names, without the queues of their dead letters.
    queues: Vec<Queue>,
    next: Option<String>,
}

pub(in crate::api) async fn list(
    call: Call,
    listing: QueueListing,
    (): (),
) -> Result<Json<QueuePage>, Problem> {
    let page = declared::list(
        call.checked_context()?,
        &listing.search,
        listing.after.as_deref(),
    )
    .await?;
    Ok(Json(QueuePage {
        queues: page
            .queues
            .into_iter()
            .map(|queue| Queue::of(&call, queue))
            .collect(),
        next: page.next,
    }))
}

pub(in crate::api) async fn describe(
    call: Call,
    OfQueue { queue }: OfQueue,
    (): (),
) -> Result<Json<Queue>, Problem> {
    let mut described = declared::describe(call.checked_context()?, &queue).await?;
    let has_dead_letters = described.policy.dead_letter_topic.is_none();
    let sources = std::mem::take(&mut described.sources);
    Ok(Json(Queue {
        dead_letters_of: has_dead_letters.then_some(sources),
        ..Queue::of(&call, described)
    }))
}
