//! Replaces one job or one dead letter.

use super::send::due_time;
use super::single_jobs::selector;
use crate::api::append::Records;
use crate::api::append::encoding::Encoded;
use crate::api::call::Call;
use crate::api::operation::{Input, JSON, Json};
use crate::api::problem::Problem;
use crate::api::seconds::Seconds;
use axum::extract::Request;
use laminarmq_broker_services::queues::declared::{self, Due, Revision};
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_control::queues::{JobId, JobSelector};
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Replacing {
    /// For a dead letter: the queue in which it has failed.
    queue: String,
    /// The partition and offset of the job or the letter, as in `0-17`. To change only the due time of a job, also `id:` and its id.
    job: String,
    /// Seconds until the new job is delivered. Without this and `due`, it keeps the due time.
    delay: Option<Seconds>,
    /// The time at which it is delivered.
    due: Option<i64>,
    encode: Option<Encoded>,
    /// The message of the value, for Protobuf; by default the first of the schema.
    schema_message: Option<String>,
}

pub(in crate::api) struct NewContent(Records);

impl Input for NewContent {
    fn describe(operation: &mut Value, _: &mut SchemaGenerator) {
        operation["requestBody"] = json!({
            "description": "The key, value and headers of the new job, as in a line of records. Without a body, they stay.",
            "content": { JSON: {} },
        });
    }

    async fn read(call: &Call, request: Request) -> Result<Self, Problem> {
        Records::read(call, request).await.map(Self)
    }
}

/// The job that a request has stored.
#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct NewJob {
    /// Its partition and offset.
    job: String,
    partition: i32,
    offset: i64,
}

impl From<JobId> for NewJob {
    fn from(job: JobId) -> Self {
        Self {
            job: job.to_string(),
            partition: job.partition,
            offset: job.offset,
        }
    }
}

impl Replacing {
    async fn revision(&self, call: &Call, body: &Records) -> Result<Revision, Problem> {
        call.context().permit(op::Write, Topic(&self.queue))?;
        let queue = declared::find(&call.node().image(), &self.queue)?;
        let due = match due_time(call, &queue, self.delay, self.due)? {
            Some(due_ms) => Due::At(due_ms),
            None if self.delay.is_some() => Due::Now,
            None => Due::Unchanged,
        };
        let message = self.schema_message.as_deref();
        let content = body.single(call, &self.queue, self.encode, message).await?;
        Ok(Revision { content, due })
    }
}

pub(in crate::api) async fn replace_job(
    call: Call,
    replacing: Replacing,
    NewContent(body): NewContent,
) -> Result<Json<NewJob>, Problem> {
    let revision = replacing.revision(&call, &body).await?;
    let context = call.checked_context()?;
    let queue = &replacing.queue;
    let new = match selector(&replacing.job)? {
        JobSelector::At(job) => declared::replace_job(context, queue, job, revision).await?,
        by_id @ JobSelector::SentAs(_) => {
            declared::move_job(context, queue, &by_id, time_of_move(&call, &revision)?).await?
        }
    };
    Ok(Json(new.into()))
}

/// In milliseconds since the Unix epoch. Fails unless the due time is all that changes.
fn time_of_move(call: &Call, revision: &Revision) -> Result<i64, Problem> {
    match (&revision.content, revision.due) {
        (None, Due::At(due_ms)) => Ok(due_ms),
        (None, Due::Now) => Ok(call.node().time.for_queues().wall_ms),
        (None, Due::Unchanged) => Err(Problem::invalid(
            "the job has no new time; send delay or due",
        )),
        (Some(_), _) => Err(Problem::invalid(
            "an id can only move a job; to change its content, name its partition and its offset, such as 0-17",
        )),
    }
}

pub(in crate::api) async fn replace_letter(
    call: Call,
    replacing: Replacing,
    NewContent(body): NewContent,
) -> Result<Json<NewJob>, Problem> {
    let revision = replacing.revision(&call, &body).await?;
    let letter = replacing.job.parse::<JobId>();
    let letter = letter.map_err(|error| Problem::invalid(error.to_string()))?;
    let context = call.checked_context()?;
    let new = declared::replace_letter(context, &replacing.queue, letter, revision).await?;
    Ok(Json(new.into()))
}
