//! Purges and deletes queues.

use crate::api::body;
use crate::api::call::Call;
use crate::api::operation::{Input, JSON, Json, parse_object};
use crate::api::problem::Problem;
use axum::extract::Request;
use laminarmq_admin::{plan, queues};
use laminarmq_broker_node::limits::api::JSON_BYTES_MAX;
use laminarmq_broker_services::queues::declared;
use laminarmq_control::queues::{DeadLetters, PurgeBounds, RemovedIds};
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Deletion {
    queue: String,
    keep_dead_letters: Option<bool>,
    /// Only shows what would be deleted.
    #[serde(default)]
    dry_run: bool,
    /// From a dry run. Nothing is deleted if jobs or dead letters have arrived since.
    plan: Option<String>,
}

/// A number is null if it is unknown.
#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct PlannedQueueDeletion {
    unfinished: Option<u64>,
    /// The dead letters that would be deleted too.
    dead: Option<u64>,
    /// The queues that need this one for their dead letters.
    dead_letters_of: Vec<String>,
    plan: String,
}

pub(in crate::api) async fn delete(
    call: Call,
    deletion: Deletion,
    (): (),
) -> Result<Option<Json<PlannedQueueDeletion>>, Problem> {
    let context = call.checked_context()?;
    let name = &deletion.queue;
    let dead_letters = match deletion.keep_dead_letters {
        Some(true) => DeadLetters::Keep,
        Some(false) | None => DeadLetters::Delete,
    };
    let change = ("delete queue", name);
    if deletion.dry_run {
        let planned = queues::plan_deletion(&call.admin(), name, dead_letters).await?;
        return Ok(Some(Json(PlannedQueueDeletion {
            unfinished: planned.unfinished(),
            dead: planned.dead,
            plan: plan::encode(&change, &planned.bounds),
            dead_letters_of: planned.queue.sources,
        })));
    }
    if let Some(text) = &deletion.plan {
        let mut bounds: queues::DeletionBounds = plan::decode(&change, text)?;
        if dead_letters == DeadLetters::Keep {
            bounds.dead_letters = dead_letters;
        }
        bounds.apply(&call.admin(), name).await?;
    } else {
        declared::delete(context, name, dead_letters).await?;
    }
    Ok(None)
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct Purge {
    queue: String,
    /// Lets new jobs have the ids of the removed ones at once, also of those that were cancelled or purged before.
    #[serde(default)]
    free_ids: bool,
}

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct PurgeScope {
    /// Only shows what would be removed.
    #[serde(default)]
    dry_run: bool,
    /// From a dry run. Jobs that have arrived since then stay.
    plan: Option<String>,
}

impl Input for PurgeScope {
    fn describe(operation: &mut Value, generator: &mut SchemaGenerator) {
        let schema = generator.subschema_for::<Self>();
        operation["requestBody"] = json!({ "content": { JSON: { "schema": schema } } });
    }

    async fn read(call: &Call, request: Request) -> Result<Self, Problem> {
        let body = body::receive(call, request.into_body(), JSON_BYTES_MAX).await?;
        match body.text().trim_ascii() {
            b"" | b"null" => Ok(Self::default()),
            text => parse_object(text).map_err(|why| {
                Problem::malformed(format!(
                    "invalid body: {why}; send the other parameters in the URL"
                ))
            }),
        }
    }
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct Purged {
    /// The number of jobs that were unfinished just before.
    removed: u64,
    /// Present if that number is an estimate.
    #[serde(skip_serializing_if = "Option::is_none")]
    estimated: Option<bool>,
    /// The number of ids of removed jobs that stay taken. Until the `id_window` ends, a job with such an id is a duplicate.
    taken_ids: u64,
    freed_ids: u64,
    /// Present after a dry run, which does not count the ids.
    #[serde(skip_serializing_if = "Option::is_none")]
    plan: Option<String>,
}

pub(in crate::api) async fn purge(
    call: Call,
    Purge { queue, free_ids }: Purge,
    scope: PurgeScope,
) -> Result<Json<Purged>, Problem> {
    let context = call.checked_context()?;
    let change = ("purge", &queue);
    let (jobs, id_count, plan) = if scope.dry_run {
        let planned = queues::plan_purge(&call.admin(), &queue).await?;
        let jobs = planned.queue.counts.ok_or_else(|| {
            Problem::unavailable("the jobs cannot be counted, because a leader does not respond")
        })?;
        (jobs, 0, Some(plan::encode(&change, &planned.bounds)))
    } else {
        let decode = |text: &str| plan::decode::<PurgeBounds>(&change, text);
        let bounds = scope.plan.as_deref().map(decode).transpose()?;
        let ids = RemovedIds::free_if(free_ids);
        let purged = declared::purge(context, &queue, bounds.as_ref(), ids).await?;
        (purged.jobs, purged.id_count, None)
    };
    Ok(Json(Purged {
        removed: jobs.unfinished(),
        estimated: jobs.is_estimate.then_some(true),
        taken_ids: if free_ids { 0 } else { id_count },
        freed_ids: if free_ids { id_count } else { 0 },
        plan,
    }))
}
