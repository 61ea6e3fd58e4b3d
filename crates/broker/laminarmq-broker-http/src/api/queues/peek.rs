//! Shows the oldest unfinished jobs.

use super::letters::DeadLetter;
use crate::api::budget::hold;
use crate::api::call::Call;
use crate::api::operation::{JSON, encode, json_response};
use crate::api::problem::Problem;
use crate::api::read::listed::with_schemas;
use crate::api::read::{Form, Read, RecordView};
use laminarmq_broker_services::queues::declared;
use laminarmq_broker_services::queues::limits::JOBS_BYTES_MAX;
use laminarmq_control::queues::JobState;
use laminarmq_metadata::QuotaKey;
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::num::NonZeroU32;

const PEEK_LIMIT_DEFAULT: usize = 10;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Peeking {
    queue: String,
    /// The most jobs: by default 10, and never more than 500.
    limit: Option<NonZeroU32>,
    /// Adds keys and values as JSON, if they name a schema.
    #[serde(default)]
    decode: bool,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct PeekedJobs<'a> {
    /// Oldest first. Where thousands are delayed, most of those are left out.
    jobs: Vec<PeekedJob<'a>>,
    /// Their leaders have not responded.
    unavailable_partitions: &'a [i32],
}

#[derive(Serialize, JsonSchema)]
struct PeekedJob<'a> {
    /// `ready`, `held`, `delayed`, or `failed` while it moves to the dead letters.
    #[schemars(with = "String")]
    state: JobState,
    /// When a delayed job becomes ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    due: Option<i64>,
    /// Why its last delivery has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dead_letter: Option<DeadLetter<'a>>,
    deliveries: u16,
    #[serde(flatten)]
    record: RecordView<'a>,
}

impl Form for PeekedJobs<'static> {
    fn describe(generator: &mut SchemaGenerator) -> Value {
        json!({ "200": json_response::<Self>(generator) })
    }
}

pub(in crate::api) async fn peek(
    call: Call,
    peeking: Peeking,
    (): (),
) -> Result<Read<PeekedJobs<'static>>, Problem> {
    let quota = call.quota(QuotaKey::Consume);
    quota.admit(0).await?;
    let memory = call.reserve(JOBS_BYTES_MAX).await?;
    let queue = declared::Inspection::open(call.checked_context()?, &peeking.queue)?;
    let jobs_max = (peeking.limit).map_or(PEEK_LIMIT_DEFAULT, |limit| limit.get() as usize);
    let asking = declared::peek(&queue, jobs_max);
    let peeked = call.accounts.responses.depending_on(asking).await;
    let records = Vec::from_iter(peeked.jobs.iter().map(|job| job.record.clone()));
    let records = with_schemas(&call, records, peeking.decode).await?;
    call.check_login()?;
    let jobs = peeked.jobs.iter().zip(&records);
    let jobs = jobs.map(|(job, record)| PeekedJob {
        state: job.state,
        due: job.due_ms,
        last_error: job.last_error.as_deref(),
        dead_letter: DeadLetter::of(&job.record),
        deliveries: job.deliveries,
        record: RecordView::of(job.partition, record),
    });
    let body = encode(&PeekedJobs {
        jobs: jobs.collect(),
        unavailable_partitions: &peeked.unavailable_partitions,
    });
    quota.charge(body.len());
    Ok(Read::new(JSON, hold(body, memory)))
}
