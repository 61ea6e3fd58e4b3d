//! Creates, alters, pauses and redrives queues.

use super::description::JobOrder;
use crate::api::call::Call;
use crate::api::configs::Configs;
use crate::api::operation::{Created, EmptyBody, Json, NoParameters};
use crate::api::parameters::OfQueue;
use crate::api::problem::Problem;
use crate::api::seconds::Seconds;
use laminarmq_broker_services::queues::declared;
use laminarmq_control::queues::{self as messages, JobId, Order, Rate};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::num::{NonZeroU16, NonZeroU32, NonZeroU64};

/// Durations are seconds.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct NewQueue {
    name: String,
    partitions: Option<NonZeroU16>,
    replication_factor: Option<NonZeroU16>,
    /// The number of deliveries after which a job moves to the dead letters; by default 5.
    max_deliveries: Option<NonZeroU32>,
    /// The wait before the second delivery, by default 1. It doubles with each further one.
    backoff: Option<Seconds>,
    /// Where that doubling ends; by default 900.
    max_backoff: Option<Seconds>,
    /// How long a worker holds a job, unless it asks for another time; by default 30.
    lease: Option<Seconds>,
    order: Option<JobOrder>,
    /// By default seven days, and 0 with an order.
    max_delay: Option<Seconds>,
    /// The size of a partition from which it rejects new jobs.
    max_bytes: Option<NonZeroU64>,
    /// The most jobs that workers hold at once; 0 for no limit.
    max_held: Option<u64>,
    /// For how long the id of a job keeps out its duplicates; by default 300.
    id_window: Option<Seconds>,
    /// The most deliveries in a time, such as `10/s` or `100/m`; `0` for no limit. A rate needs a queue of one partition.
    rate: Option<String>,
    /// The number of deliveries that a queue with a rate saves up; by default 1.
    burst: Option<NonZeroU32>,
    /// Further configs of its topic.
    #[serde(default)]
    configs: Configs,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct CreatedQueue {
    name: String,
}

pub(in crate::api) async fn create(
    call: Call,
    _: NoParameters,
    Json(new): Json<NewQueue>,
) -> Result<Created<CreatedQueue>, Problem> {
    let NewQueue {
        max_deliveries,
        backoff,
        max_backoff,
        lease,
        max_delay,
        max_bytes,
        max_held,
        id_window,
        rate,
        burst,
        ..
    } = new;
    let options = QueueChange {
        max_deliveries,
        backoff,
        max_backoff,
        lease,
        max_delay,
        max_bytes,
        max_held,
        id_window,
        rate,
        burst,
    }
    .options()?;
    let queue = messages::NewQueue {
        partitions: new.partitions.map(|count| count.get().into()),
        replicas: new
            .replication_factor
            .map(|count| count.get().try_into().unwrap_or(i16::MAX)),
        order: match new.order {
            None | Some(JobOrder::None) => Order::None,
            Some(JobOrder::Key) => Order::Key,
        },
        options,
        configs: new
            .configs
            .texts()
            .filter_map(|(name, value)| Some((name, value?)))
            .collect(),
    };
    declared::create(call.checked_context()?, &new.name, &queue).await?;
    Ok(Created(CreatedQueue { name: new.name }))
}

/// The fields are those of a new queue. What is left out stays as it is.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct QueueChange {
    max_deliveries: Option<NonZeroU32>,
    backoff: Option<Seconds>,
    max_backoff: Option<Seconds>,
    lease: Option<Seconds>,
    max_delay: Option<Seconds>,
    max_bytes: Option<NonZeroU64>,
    max_held: Option<u64>,
    id_window: Option<Seconds>,
    rate: Option<String>,
    burst: Option<NonZeroU32>,
}

impl QueueChange {
    fn options(self) -> Result<messages::QueueOptions, Problem> {
        let rate = self.rate.map(Rate::try_from).transpose();
        Ok(messages::QueueOptions {
            deliveries_max: self.max_deliveries.map(NonZeroU32::get),
            backoff_ms: self.backoff.map(Seconds::millis),
            backoff_max_ms: self.max_backoff.map(Seconds::millis),
            lease_ms: self.lease.map(Seconds::millis),
            delay_max_ms: self.max_delay.map(Seconds::millis),
            bytes_max: self.max_bytes.map(NonZeroU64::get),
            held_max: self.max_held,
            id_window_ms: self.id_window.map(Seconds::millis),
            is_paused: None,
            pause_ms: None,
            rate: rate.map_err(|error| Problem::invalid(error.to_string()))?,
            burst: self.burst.map(NonZeroU32::get),
        })
    }
}

pub(in crate::api) async fn alter(
    call: Call,
    OfQueue { queue }: OfQueue,
    Json(change): Json<QueueChange>,
) -> Result<(), Problem> {
    Ok(declared::alter(call.checked_context()?, &queue, &change.options()?).await?)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Pausing {
    queue: String,
    /// Seconds after which the pause ends by itself. Without it, the pause lasts until the queue is resumed.
    #[serde(rename = "for")]
    duration: Option<Seconds>,
}

pub(in crate::api) async fn pause(
    call: Call,
    Pausing { queue, duration }: Pausing,
    _: EmptyBody,
) -> Result<(), Problem> {
    let options = messages::QueueOptions {
        pause_ms: duration.map(Seconds::millis),
        ..messages::QueueOptions::pause()
    };
    Ok(declared::alter(call.checked_context()?, &queue, &options).await?)
}

pub(in crate::api) async fn resume(
    call: Call,
    OfQueue { queue }: OfQueue,
    _: EmptyBody,
) -> Result<(), Problem> {
    Ok(declared::alter(
        call.checked_context()?,
        &queue,
        &messages::QueueOptions::resume(),
    )
    .await?)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Redrive {
    queue: String,
    /// The field `next` of the previous step.
    cursor: Option<String>,
    /// Moves only this letter: its partition and offset among the dead letters, as in `0-17`.
    letter: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct RedriveStep {
    moved: u64,
    /// Letters that stay, because they are of another topic, or the queue rejects them.
    skipped: u64,
    /// Why the last of those stays.
    skip_reason: Option<String>,
    /// Null after the last step.
    next: Option<String>,
}

pub(in crate::api) async fn redrive(
    call: Call,
    Redrive {
        queue,
        cursor,
        letter,
    }: Redrive,
    _: EmptyBody,
) -> Result<Json<RedriveStep>, Problem> {
    let context = call.checked_context()?;
    let step = match letter.map(|text| text.parse::<JobId>()) {
        None => declared::redrive(context, &queue, cursor.as_deref()).await?,
        Some(Ok(letter)) => declared::redrive_letter(context, &queue, letter).await?,
        Some(Err(error)) => return Err(Problem::invalid(error.to_string())),
    };
    Ok(Json(RedriveStep {
        moved: step.moved,
        skipped: step.skipped,
        skip_reason: step.skip_reason,
        next: step.next,
    }))
}
