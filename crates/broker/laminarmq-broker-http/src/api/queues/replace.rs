//! Replaces one job or one dead letter.

use super::send::due_time;
use crate::api::append::Records;
use crate::api::append::encoding::Encoded;
use crate::api::call::Call;
use crate::api::operation::{Input, JSON, Json};
use crate::api::problem::Problem;
use crate::api::seconds::Seconds;
use axum::extract::Request;
use laminarmq_broker_services::queues::declared::{self, Due, Revision};
use laminarmq_broker_services::security::access::{Topic, op};
use laminarmq_control::queues::JobId;
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Replacing {
    /// For a dead letter: the queue in which it has failed.
    queue: String,
    /// The partition and offset of the job or the letter, as in `0-17`.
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

/// The new job. The old one is gone.
#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct Replacement {
    /// Its partition and offset.
    job: String,
    partition: i32,
    offset: i64,
}

impl From<JobId> for Replacement {
    fn from(job: JobId) -> Self {
        Self {
            job: job.to_string(),
            partition: job.partition,
            offset: job.offset,
        }
    }
}

impl Replacing {
    async fn parse(&self, call: &Call, body: &Records) -> Result<(JobId, Revision), Problem> {
        call.context().permit(op::Write, Topic(&self.queue))?;
        let job = self.job.parse::<JobId>();
        let job = job.map_err(|error| Problem::invalid(error.to_string()))?;
        let queue = declared::find(&call.node().image(), &self.queue)?;
        let due = match due_time(call, &queue, self.delay, self.due)? {
            Some(due_ms) => Due::At(due_ms),
            None if self.delay.is_some() => Due::Now,
            None => Due::Unchanged,
        };
        let message = self.schema_message.as_deref();
        let content = body.single(call, &self.queue, self.encode, message).await?;
        Ok((job, Revision { content, due }))
    }
}

pub(in crate::api) async fn replace_job(
    call: Call,
    replacing: Replacing,
    NewContent(body): NewContent,
) -> Result<Json<Replacement>, Problem> {
    let (job, revision) = replacing.parse(&call, &body).await?;
    let context = call.checked_context()?;
    let new = declared::replace_job(context, &replacing.queue, job, revision).await?;
    Ok(Json(new.into()))
}

pub(in crate::api) async fn replace_letter(
    call: Call,
    replacing: Replacing,
    NewContent(body): NewContent,
) -> Result<Json<Replacement>, Problem> {
    let (letter, revision) = replacing.parse(&call, &body).await?;
    let context = call.checked_context()?;
    let new = declared::replace_letter(context, &replacing.queue, letter, revision).await?;
    Ok(Json(new.into()))
}
