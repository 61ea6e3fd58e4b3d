//! Deletes the records before a position.

use laminarmq_admin::losses::JobLoss;
use laminarmq_admin::trim::{self, TrimError, plan_trim};
use laminarmq_admin::{Compacted, Missing, plan};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::call::Call;
use super::operation::Json;
use super::parameters::OfTopic;
use super::positions::{GivenPosition, OffsetChange};
use super::problem::Problem;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Trim {
    /// The first record that stays.
    before: GivenPosition,
    /// Without it, all.
    partition: Option<i32>,
    /// Only says what would be deleted.
    #[serde(default)]
    dry_run: bool,
    /// From a dry run. Records that the dry run has not counted are kept.
    plan: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Trimmed {
    /// The deleted offsets, without large gaps such as that of a restore.
    records: u64,
    partitions: Vec<OffsetChange>,
    /// Their leaders do not know their ends, as on full disks. They are trimmed too, but their records are not counted.
    blocked_partitions: Vec<i32>,
    /// Null unless the topic is a queue.
    unfinished_jobs: Option<JobLoss>,
    /// Null unless it is a dry run.
    plan: Option<String>,
}

pub(super) async fn handle(
    call: Call,
    OfTopic { topic }: OfTopic,
    Json(given): Json<Trim>,
) -> Result<Json<Trimmed>, Problem> {
    call.topic(&topic)?;
    let admin = call.admin();
    let topic = admin.topic(&topic, Missing::Refuse).await?;
    let request = trim::Trim {
        partitions: given.partition.as_slice(),
        to: given.before.0,
        compacted: Compacted::Reject,
    };
    let planned = plan_trim(&admin, &call, &topic, request).await;
    let mut planned = planned.map_err(problem)?;
    if let Some((_, error)) = planned.missing.pop_first() {
        return Err(error.into());
    }
    let change = ("trim", &topic.name, given.partition, given.before.0);
    if let Some(text) = &given.plan {
        planned.limit_to(&plan::decode(&change, text)?)?;
    }
    let partitions = if given.dry_run {
        planned.partitions.clone()
    } else {
        let trimmed = planned.apply(&admin).await.map_err(problem)?;
        trimmed.complete()?.into_values().collect()
    };
    let changes = partitions.iter().map(|trim| OffsetChange {
        partition: trim.partition,
        from: Some(trim.before.start),
        to: trim.start,
    });
    Ok(Json(Trimmed {
        records: trim::deleted(&partitions),
        partitions: changes.collect(),
        blocked_partitions: planned.blocked.keys().copied().collect(),
        unfinished_jobs: planned.jobs,
        plan: given
            .dry_run
            .then(|| plan::encode(&change, &planned.extent())),
    }))
}

fn problem(error: TrimError) -> Problem {
    match error {
        TrimError::Client(error) => error.into(),
        TrimError::Mistake { partition, mistake } => {
            Problem::mistake(partition, &mistake).about("nothing was deleted")
        }
        TrimError::StillBlocked(error) => Problem::unavailable(format!(
            "{error}; its leader waits for a majority with free space, or for its tier; see /v1/cluster, and try again"
        )),
    }
}
