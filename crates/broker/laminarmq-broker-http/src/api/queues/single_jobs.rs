//! Shows one job, cancels it or lets it run now.

use super::letters::DeadLetter;
use crate::api::budget::hold;
use crate::api::call::Call;
use crate::api::operation::{EmptyBody, JSON, encode, json_response};
use crate::api::problem::Problem;
use crate::api::read::{Form, Read, RecordView};
use laminarmq_broker_services::queues::declared;
use laminarmq_broker_services::queues::limits::JOBS_BYTES_MAX;
use laminarmq_control::queues::{JobAction, JobId, JobReport, JobSelector, JobState};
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

impl OfJob {
    async fn act(self, call: &Call, action: JobAction) -> Result<JobReport, Problem> {
        let job = match (self.job.strip_prefix("id:"), self.job.parse::<JobId>()) {
            (Some(id), _) => JobSelector::SentAs(id.to_owned()),
            (None, Ok(id)) => JobSelector::At(id),
            (None, Err(error)) => {
                return Err(Problem::invalid(format!(
                    "{error}, or by `id:` and the id of its sender"
                )));
            }
        };
        Ok(declared::act_on_job(call.checked_context()?, &self.queue, &job, action).await?)
    }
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
    of: OfJob,
    (): (),
) -> Result<Read<ShownJob<'static>>, Problem> {
    let quota = call.quota(QuotaKey::Consume);
    quota.admit(0).await?;
    let memory = call.reserve(JOBS_BYTES_MAX).await?;
    let asking = of.act(&call, JobAction::Show);
    let JobReport { job, has_record } = call.accounts.responses.depending_on(asking).await?;
    call.check_login()?;
    let body = encode(&ShownJob {
        job: job.id().to_string(),
        state: job.state,
        deliveries: (job.state != JobState::Finished).then_some(job.deliveries),
        due: job.due_ms,
        last_error: job.last_error.as_deref(),
        dead_letter: DeadLetter::of(&job.record),
        record: has_record.then(|| RecordView::plain(job.partition, &job.record)),
    });
    quota.charge(body.len());
    Ok(Read::new(JSON, hold(body, memory)))
}

pub(in crate::api) async fn cancel(call: Call, of: OfJob, (): ()) -> Result<(), Problem> {
    of.act(&call, JobAction::Cancel).await.map(drop)
}

pub(in crate::api) async fn run_now(call: Call, of: OfJob, _: EmptyBody) -> Result<(), Problem> {
    of.act(&call, JobAction::RunNow).await.map(drop)
}
