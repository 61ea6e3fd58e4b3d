//! Reads, commits and resets the offsets of groups.

use super::call::{Call, check_partition};
use super::operation::Json;
use super::parameters::OfGroup;
use super::positions::{GivenPosition, OffsetChange};
use super::problem::Problem;
use laminarmq_admin::groups::{self, Remark, ResetError, Target};
use laminarmq_admin::{Committer, Coordinator, TopicOffsets, plan};
use laminarmq_kafka::ErrorCode;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Offsets {
    offsets: Vec<Offset>,
}

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Offset {
    topic: String,
    partition: i32,
    /// Of the next record to read.
    offset: i64,
}

impl Call {
    pub(super) async fn committed(&self, group: &str) -> Result<TopicOffsets, Problem> {
        Ok(Coordinator::of(&self.admin(), group)
            .committed(None)
            .await?)
    }
}

pub(super) async fn list(
    call: Call,
    OfGroup { group }: OfGroup,
    (): (),
) -> Result<Json<Offsets>, Problem> {
    let mut offsets = Vec::new();
    for (topic, partitions) in call.committed(&group).await? {
        offsets.extend(partitions.into_iter().map(|(partition, offset)| Offset {
            topic: topic.clone(),
            partition,
            offset,
        }));
    }
    Ok(Json(Offsets { offsets }))
}

pub(super) async fn commit(
    call: Call,
    OfGroup { group }: OfGroup,
    Json(given): Json<Offsets>,
) -> Result<(), Problem> {
    let mut offsets = TopicOffsets::new();
    for Offset {
        topic,
        partition,
        offset,
    } in given.offsets
    {
        check_partition(&*call.topic(&topic)?, partition)?;
        if offset < 0 {
            return Err(Problem::invalid(format!("the offset {offset} is negative")));
        }
        offsets.entry(topic).or_default().insert(partition, offset);
    }
    let coordinator = Coordinator::of(&call.admin(), &group);
    match coordinator.commit(&Committer::Outsider, &offsets).await {
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => {
            Err(ResetError::ShareGroup(group).into())
        }
        result => Ok(result?),
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Reset {
    topic: String,
    /// Without it, all.
    partition: Option<i32>,
    to: GivenPosition,
    /// Only says what would change.
    #[serde(default)]
    dry_run: bool,
    /// From a dry run. Its offsets are set, unless the group has committed since.
    plan: Option<String>,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct ResetOffsets {
    partitions: Vec<OffsetChange>,
    /// The unread records that the group passes over.
    skipped: i64,
    /// The records that it reads again.
    repeated: i64,
    /// Null unless this is a dry run.
    plan: Option<String>,
}

pub(super) async fn reset(
    call: Call,
    OfGroup { group }: OfGroup,
    Json(reset): Json<Reset>,
) -> Result<Json<ResetOffsets>, Problem> {
    call.topic(&reset.topic)?;
    let admin = call.admin();
    let request = groups::Reset {
        group: &group,
        topics: std::slice::from_ref(&reset.topic),
        partitions: reset.partition.as_slice(),
        target: Target::To(reset.to.0),
    };
    let mut planned = groups::plan_reset(&admin, &call, request).await?;
    if let Some(error) = planned
        .missing
        .values()
        .find_map(|errors| errors.values().next())
    {
        return Err(error.clone().into());
    }
    for (_, remark) in &planned.remarks {
        if let Remark::Mistaken(partition, mistake) = remark {
            return Err(Problem::mistake(*partition, mistake).about("no offset was changed"));
        }
    }
    let change = ("reset", &group, &reset.topic, reset.partition, reset.to.0);
    if let Some(shown) = &reset.plan {
        planned.keep_to(&plan::decode(&change, shown)?)?;
    }
    if !reset.dry_run {
        planned.apply(&admin).await?;
    }
    let shown = planned.shown();
    let changes = shown
        .offsets
        .iter()
        .map(|(&partition, &(from, to))| OffsetChange {
            partition,
            from,
            to,
        });
    Ok(Json(ResetOffsets {
        partitions: changes.collect(),
        skipped: planned.skipped(),
        repeated: planned.repeated(),
        plan: reset.dry_run.then(|| plan::encode(&change, &shown)),
    }))
}

impl From<ResetError> for Problem {
    fn from(error: ResetError) -> Self {
        match error {
            ResetError::Client(error) => error.into(),
            error => Self::invalid(error.to_string()),
        }
    }
}
