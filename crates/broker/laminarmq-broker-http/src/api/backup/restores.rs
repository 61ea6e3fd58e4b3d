//! Plans, starts and follows the restores of topics.

use super::parse_history;
use crate::api::call::Call;
use crate::api::operation::{Budgeted, Json, NoParameters};
use crate::api::parameters::OfTopic;
use crate::api::problem::Problem;
use axum::http::StatusCode;
use futures_util::future::join_all;
use laminarmq_broker_services::backup::{HistoryId, is_being_restored, is_suspended};
use laminarmq_broker_services::security::access::{Cluster, Topic, op};
use laminarmq_broker_services::topic_restore::permit_to_read;
use laminarmq_control::messages::Request;
use laminarmq_control::restores::{
    GroupMove, NewRestore, RestorePlan, RestoreProgress, RestoreRequest,
};
use laminarmq_control::topic_parts::TopicPart;
use laminarmq_kafka::ErrorCode;
use laminarmq_metadata::TopicImage;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Maximum number of restores in their list.
const RESTORES_MAX: usize = 100;

/// Maximum number of these that have their progress. Each takes a request to all nodes.
const FOLLOWED_MAX: usize = 10;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct WantedRestore {
    /// The name of the topic or the queue in the backup.
    source: String,
    /// The name of the new topic, which must not exist. By default the same.
    topic: Option<String>,
    /// Another history in the same store. By default that of the cluster.
    history: Option<String>,
    /// By default the newest point that has the topic, unless an earlier one has another topic of that name. Send the point and the history of a plan to restore exactly that.
    point: Option<u64>,
    /// Instead of `point`: the last point up to this time.
    at_ms: Option<i64>,
    /// Also uses a point in which partitions are older or missing.
    #[serde(default)]
    allow_partial: bool,
    /// Whether consumer groups get their offsets. By default they do if the topic keeps its name. Those that have members, or have
    /// committed in the new topic, are skipped, and the progress names them.
    groups: Option<bool>,
    /// Goes on if a schema cannot be restored, although records may then be misread.
    #[serde(default)]
    without_schemas: bool,
    /// Goes on if the queue of dead letters exists already, and so does not get those of the point.
    #[serde(default)]
    without_dead_letters: bool,
    /// Only returns the plan.
    #[serde(default)]
    dry_run: bool,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct PlannedRestore {
    topic: String,
    source: String,
    /// Whether an earlier request has started this restore. Repeating it ends a pause after a failure.
    continues: bool,
    history: String,
    point: u64,
    time_ms: i64,
    partitions: usize,
    /// Those that end before the time of a partial point.
    incomplete_partitions: usize,
    replicas: usize,
    /// About the size of one replica of each partition.
    bytes: u64,
    /// The size of the tiered records, which stay in the store.
    tier_bytes: u64,
    /// The number of versions that the schema registry gets.
    schemas: usize,
    /// The topics of dead letters that are restored with a queue. Each has its own progress, and is complete when the queue is.
    dead_letters: Vec<String>,
    warnings: Vec<String>,
}

pub(in crate::api) async fn start(
    call: Call,
    _: NoParameters,
    Budgeted(Json(wanted)): Budgeted<Json<WantedRestore>>,
) -> Result<Json<PlannedRestore>, Problem> {
    if wanted.point.is_some() && wanted.at_ms.is_some() {
        return Err(Problem::invalid("send point or at_ms, not both"));
    }
    let topic = wanted.topic.unwrap_or_else(|| wanted.source.clone());
    let without = [
        wanted.without_schemas.then_some(TopicPart::Schemas),
        wanted
            .without_dead_letters
            .then_some(TopicPart::DeadLetters),
    ];
    let request = Request::Restore(RestoreRequest::Start(NewRestore {
        source: wanted.source.clone(),
        target: topic.clone(),
        history: parse_history(wanted.history.as_deref())?.map(|id| id.0),
        point: wanted.point,
        at_ms: wanted.at_ms,
        allows_partial: wanted.allow_partial,
        with_groups: wanted.groups.unwrap_or(topic == wanted.source),
        without: without.into_iter().flatten().collect(),
        dry_run: wanted.dry_run,
    }));
    let admin = call.admin();
    let planned = call
        .wait_for(admin.control_any::<RestorePlan>(&request))
        .await?;
    let plan = planned.map_err(|error| explain_timeout(error.into()))?;
    Ok(Json(PlannedRestore {
        topic,
        source: wanted.source,
        continues: plan.continues,
        history: plan.history,
        point: plan.point,
        time_ms: plan.time_ms,
        partitions: plan.partitions,
        incomplete_partitions: plan.incomplete_partitions,
        replicas: plan.replicas,
        bytes: plan.bytes,
        tier_bytes: plan.tier_bytes,
        schemas: plan.schemas,
        dead_letters: plan
            .dead_letters
            .into_iter()
            .map(|letters| letters.topic)
            .collect(),
        warnings: plan.warnings,
    }))
}

fn explain_timeout(problem: Problem) -> Problem {
    if !problem.is_kafka(ErrorCode::REQUEST_TIMED_OUT) {
        return problem;
    }
    let detail = "the restore was not planned in time; check the store with `laminarmq backup check`, and repeat the request";
    Problem::kafka(ErrorCode::REQUEST_TIMED_OUT, Some(detail.to_owned()))
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct Restores {
    /// At most 100. The unfinished ones are first, and then the newest.
    restores: Vec<Restore>,
    total: usize,
}

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct Restore {
    topic: String,
    /// Whether the topic takes records. Nothing in it expires until its config `expiry.suspended` is removed.
    restored: bool,
    partitions: usize,
    /// In the list, only the first ten have it, and only for a user with Alter on the cluster.
    progress: Option<Copying>,
}

#[derive(Serialize, JsonSchema)]
struct Copying {
    /// Null once the topic is restored.
    origin: Option<RestoreOrigin>,
    copied_partitions: usize,
    /// The size of the leaders' logs.
    bytes: u64,
    /// Why a node has paused. It tries again later, or when the restore is started again.
    failure: Option<String>,
    /// Some or all of the groups that did not get their offsets, with the reasons. A node forgets them when it restarts.
    skipped_groups: BTreeMap<String, String>,
}

#[derive(Serialize, JsonSchema)]
struct RestoreOrigin {
    source: String,
    history: String,
    point: u64,
}

impl Restore {
    fn new(topic: &TopicImage, progress: Option<RestoreProgress>) -> Self {
        let partitions = topic.topic.partitions.len();
        // Producers may ask any node, so all must know that the restore has ended.
        let restored = progress
            .as_ref()
            .map_or(!is_being_restored(topic), |progress| progress.is_complete);
        let origin = topic.settings.restore.as_ref().filter(|_| !restored);
        Self {
            topic: topic.topic.name.clone(),
            restored,
            partitions,
            progress: progress.map(|progress| Copying {
                origin: origin.map(|origin| RestoreOrigin {
                    source: origin.topic.clone(),
                    history: HistoryId(origin.history).to_string(),
                    point: origin.point,
                }),
                copied_partitions: if restored {
                    partitions
                } else {
                    progress.copied.len()
                },
                bytes: progress.bytes,
                failure: progress.failure.filter(|_| !restored),
                skipped_groups: progress.skipped_groups,
            }),
        }
    }
}

fn is_listed(topic: &TopicImage) -> bool {
    is_being_restored(topic) || is_suspended(topic)
}

async fn progress_of(call: &Call, topic: &TopicImage) -> Result<RestoreProgress, Problem> {
    let request = Request::Restore(RestoreRequest::Progress(topic.topic.id.0));
    Ok(call.admin().control_any(&request).await?)
}

pub(in crate::api) async fn list(
    call: Call,
    _: NoParameters,
    (): (),
) -> Result<Json<Restores>, Problem> {
    let context = call.checked_context()?;
    let image = call.node().image();
    context.permit(op::Describe, Cluster)?;
    let mut topics = Vec::from_iter(image.topics().filter(|topic| {
        is_listed(topic)
            && context
                .may_in(&image, op::Describe, Topic(&topic.topic.name))
                .is_some()
    }));
    let total = topics.len();
    // A later topic has higher numbers of groups.
    topics.sort_by_key(|topic| {
        let first_group = topic.topic.partitions.first().map(|state| state.group);
        Reverse((is_being_restored(topic), first_group))
    });
    topics.truncate(RESTORES_MAX);
    let followed = context.may(op::Alter, Cluster).map_or(0, |_| FOLLOWED_MAX);
    let requests = topics
        .iter()
        .take(followed)
        .map(|topic| progress_of(&call, topic));
    let mut progresses = join_all(Vec::from_iter(requests)).await.into_iter();
    call.check_login()?;
    let restores = topics
        .iter()
        .map(|topic| Restore::new(topic, progresses.next().and_then(Result::ok)));
    Ok(Json(Restores {
        restores: restores.collect(),
        total,
    }))
}

fn find(call: &Call, topic: &str) -> Result<Arc<TopicImage>, Problem> {
    permit_to_read(call.checked_context()?)?;
    let image = call.node().image();
    let found = image.topic(topic).filter(|topic| is_listed(topic));
    found.cloned().ok_or_else(|| {
        Problem::new(
            StatusCode::NOT_FOUND,
            "unknown_restore",
            "no topic of this name is being restored, or has a suspended expiry",
        )
    })
}

pub(in crate::api) async fn describe(
    call: Call,
    OfTopic { topic }: OfTopic,
    (): (),
) -> Result<Json<Restore>, Problem> {
    let topic = find(&call, &topic)?;
    let progress = progress_of(&call, &topic).await?;
    Ok(Json(Restore::new(&topic, Some(progress))))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(in crate::api) struct SkippedGroup {
    /// It must have no members. It loses the offsets that it has committed in the new topic.
    group: String,
}

pub(in crate::api) async fn move_group(
    call: Call,
    OfTopic { topic }: OfTopic,
    Json(SkippedGroup { group }): Json<SkippedGroup>,
) -> Result<Json<Restore>, Problem> {
    let topic = find(&call, &topic)?;
    let request = Request::Restore(RestoreRequest::MoveGroup(GroupMove {
        topic_id: topic.topic.id.0,
        group: group.clone(),
    }));
    let admin = call.admin();
    let moving = admin.control_any::<RestoreProgress>(&request);
    let progress = call.wait_for(moving).await??;
    if let Some(reason) = progress.skipped_groups.get(&group) {
        return Err(Problem::invalid(format!(
            "the group {group:?} did not get its offsets: {reason}; stop its consumers, and try again"
        )));
    }
    Ok(Json(Restore::new(&topic, Some(progress))))
}
