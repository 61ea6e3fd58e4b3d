//! Shows one job, cancels it or lets it run now.

use super::explanation::JobExplanation;
use super::letters::DeadLetter;
use crate::api::budget::hold;
use crate::api::call::Call;
use crate::api::operation::{EmptyBody, JSON, Output, Reply, encode, json_response};
use crate::api::problem::Problem;
use crate::api::read::listed::with_schemas;
use crate::api::read::{Form, Read, RecordView};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use laminarmq_broker_services::queues::declared;
use laminarmq_broker_services::queues::limits::JOBS_BYTES_MAX;
use laminarmq_control::queues::{
    Cancellation, JobAction, JobId, JobReport, JobSelector, JobState, RemovedIds,
};
use laminarmq_metadata::QuotaKey;
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct OfJob {
    queue: String,
    /// Its partition and offset, as in `0-17`; or `id:` and the id that its sender has chosen.
    job: String,
}

/// Parses the parameter `job`.
pub(super) fn selector(job: &str) -> Result<JobSelector, Problem> {
    match (job.strip_prefix("id:"), job.parse::<JobId>()) {
        (Some(id), _) => Ok(JobSelector::SentAs(id.to_owned())),
        (None, Ok(id)) => Ok(JobSelector::At(id)),
        (None, Err(error)) => Err(Problem::invalid(format!(
            "{error}, or by `id:` and the id of its sender"
        ))),
    }
}

impl OfJob {
    async fn act(self, call: &Call, action: JobAction) -> Result<JobReport, Problem> {
        let job = selector(&self.job)?;
        Ok(declared::act_on_job(call.checked_context()?, &self.queue, &job, action).await?)
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Showing {
    queue: String,
    /// Its partition and offset, as in `0-17`; or `id:` and the id that its sender has chosen.
    job: String,
    /// Adds the key and the value as JSON, if they name a schema.
    #[serde(default)]
    decode: bool,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct ShownJob<'a> {
    /// Its partition and offset.
    job: String,
    /// `ready`, `held`, `delayed`, `failed` or `finished`.
    #[schemars(with = "String")]
    state: JobState,
    /// Null once it is finished.
    deliveries: Option<u16>,
    /// When a delayed job becomes ready.
    due: Option<i64>,
    /// Why its last delivery has failed.
    last_error: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dead_letter: Option<DeadLetter<'a>>,
    /// The job that has taken the place of this finished one.
    #[serde(skip_serializing_if = "Option::is_none")]
    replaced_by: Option<String>,
    #[serde(flatten)]
    explanation: JobExplanation<'a>,
    /// Null if it is deleted, or too large.
    record: Option<RecordView<'a>>,
}

impl Form for ShownJob<'static> {
    fn describe(generator: &mut SchemaGenerator) -> Value {
        json!({ "200": json_response::<Self>(generator) })
    }
}

pub(in crate::api) async fn show(
    call: Call,
    Showing { queue, job, decode }: Showing,
    (): (),
) -> Result<Read<ShownJob<'static>>, Problem> {
    let quota = call.quota(QuotaKey::Consume);
    quota.admit(0).await?;
    let memory = call.reserve(JOBS_BYTES_MAX).await?;
    let asking = OfJob { queue, job }.act(&call, JobAction::Show);
    let JobReport {
        job,
        has_record,
        replaced_by,
        explanation,
        ..
    } = call.accounts.responses.depending_on(asking).await?;
    let records = with_schemas(&call, vec![job.record.clone()], decode).await?;
    call.check_login()?;
    let body = encode(&ShownJob {
        job: job.id().to_string(),
        state: job.state,
        deliveries: (job.state != JobState::Finished).then_some(job.deliveries),
        due: job.due_ms,
        last_error: job.last_error.as_deref(),
        dead_letter: DeadLetter::of(&job.record),
        replaced_by: replaced_by.map(|job| job.to_string()),
        explanation: JobExplanation::of(explanation, &job.record),
        record: has_record.then(|| RecordView::of(job.partition, &records[0])),
    });
    quota.charge(body.len());
    Ok(Read::new(JSON, hold(body, memory)))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Cancelling {
    queue: String,
    /// Its partition and offset, as in `0-17`; or `id:` and an id, which cancels all unfinished jobs that have it.
    job: String,
    /// Lets a new job have its id at once, also if the job was cancelled or purged before.
    #[serde(default)]
    free_id: bool,
}

/// The response has always had status 204, so its numbers are in headers.
pub(in crate::api) struct Cancelled(Option<Cancellation>);

const ID_KEPT_BY: &str = "laminarmq-id-kept-by";
const CANCELLED_JOBS: &str = "laminarmq-cancelled-jobs";
const SEARCH_COMPLETE: &str = "laminarmq-search-complete";

impl Output for Cancelled {
    fn describe(_: &mut SchemaGenerator) -> Value {
        let headers = json!({
            CANCELLED_JOBS: { "description": "The number of cancelled jobs.", "schema": { "type": "integer" } },
            SEARCH_COMPLETE: { "description": "If false, further jobs with the id may be left.", "schema": { "type": "boolean" } },
            ID_KEPT_BY: { "description": "A finished job that keeps the id despite `free_id`.", "schema": { "type": "string" } },
        });
        json!({ "204": { "description": "Success", "headers": headers } })
    }

    fn respond(self) -> Reply {
        let count = self.0.as_ref().map_or(1, |cancelled| cancelled.jobs.len());
        let kept_by = self.0.as_ref().and_then(|cancelled| cancelled.id_kept_by);
        let kept_by = kept_by.map(|job| [(ID_KEPT_BY, job.to_string())]);
        let is_complete = self
            .0
            .is_none_or(|cancelled| cancelled.search_error.is_none());
        let headers = [
            (CANCELLED_JOBS, count.to_string()),
            (SEARCH_COMPLETE, is_complete.to_string()),
        ];
        Reply::Complete((StatusCode::NO_CONTENT, kept_by, headers).into_response())
    }
}

pub(in crate::api) async fn cancel(
    call: Call,
    Cancelling {
        queue,
        job,
        free_id,
    }: Cancelling,
    (): (),
) -> Result<Cancelled, Problem> {
    let action = RemovedIds::free_if(free_id).cancellation();
    let report = OfJob { queue, job }.act(&call, action).await?;
    if let Some(cancellation) = &report.cancellation
        && let Some((job, refusal)) = cancellation.refused
    {
        let detail = cancellation.except(job, refusal);
        return Err(Problem::of_queue(refusal.into(), detail));
    }
    Ok(Cancelled(report.cancellation))
}

pub(in crate::api) async fn run_now(call: Call, of: OfJob, _: EmptyBody) -> Result<(), Problem> {
    of.act(&call, JobAction::RunNow).await.map(drop)
}
