//! Reports the state of the backup, and serves the requests of its operator.

mod limits;
pub mod metrics;
pub mod points;
mod state;
pub mod task;

use crate::monitoring::health;
use crate::security::access::{Cluster, Permit, Topic, op};
use crate::{NodeContext, RequestContext};
pub use laminarmq_backup::HistoryId;
use laminarmq_backup::{Agent, ErrorSubject, Progress, RestartError, Status, Summary, Ticket};
use laminarmq_broker_node::cluster::control::ControlError;
use laminarmq_broker_node::limits::PROPOSE_WAIT_MAX;
use laminarmq_control::backup::{
    BackupReport, BackupRequest, BackupSettings, OtherHistory, PointProgress, PointTicket,
    PointView, RestoredTopics, TopicSample,
};
use laminarmq_control::limits::SAMPLED_TOPICS_MAX;
use laminarmq_metadata::{Command, TopicImage};
use laminarmq_types::ShardError;
use laminarmq_types::backup::BackupCommand;
use laminarmq_types::ids::METADATA_GROUP;
use laminarmq_types::time::millis;
use serde_json::{Value, json};
pub use state::Backup;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

const NO_LEADER: &str = "the metadata has no leader, or that node lacks the setting `backup`; see `laminarmq cluster health`";

/// The name of a request in the audit log.
pub(super) fn name(request: &BackupRequest) -> &'static str {
    match request {
        BackupRequest::Point => "CreateRestorePoint",
        BackupRequest::AwaitPoint(_) => "AwaitRestorePoint",
        BackupRequest::Restart { .. } => "RestartBackup",
        BackupRequest::End => "EndBackup",
        BackupRequest::SuspendedTopics => "ListSuspendedTopics",
        BackupRequest::MissedPoints { .. } => "ListMissedPoints",
    }
}

pub(super) async fn handle(
    context: RequestContext<'_>,
    request: BackupRequest,
) -> Result<Value, ControlError> {
    Ok(match request {
        BackupRequest::Point => {
            json!(demand_point(context.node, context.permit(op::Alter, Cluster)?).await?)
        }
        BackupRequest::AwaitPoint(ticket) => {
            json!(await_point(context, context.permit(op::Describe, Cluster)?, ticket).await?)
        }
        BackupRequest::Restart {
            previous,
            without_tiers,
        } => {
            let permit = context.permit(op::Alter, Cluster)?;
            if without_tiers {
                check_no_topic_is_tiered(context.node)?;
            }
            json!(restart(context.node, permit, previous).await?)
        }
        BackupRequest::End => json!(end(context.node, context.permit(op::Alter, Cluster)?).await?),
        BackupRequest::SuspendedTopics => json!(visible_topics(context, is_suspended, usize::MAX)),
        BackupRequest::MissedPoints { within_ms } => json!(missed_points(context, within_ms)),
    })
}

fn missed_points(context: RequestContext<'_>, within_ms: u64) -> Vec<String> {
    let backup = context.node.backup.iter();
    let topics = backup.flat_map(|backup| backup.missed_points(Duration::from_millis(within_ms)));
    topics
        .filter(|topic| context.may(op::Describe, Topic(topic)).is_some())
        .collect()
}

fn backup_of(node: &NodeContext) -> Result<&Backup, ControlError> {
    node.backup.as_deref().ok_or_else(|| {
        ControlError::refused(format_args!(
            "node {} has no backup; start it with --backup s3://BUCKET/PREFIX or --backup file:///DIRECTORY",
            node.node_id
        ))
    })
}

pub(crate) fn agent(node: &NodeContext) -> Result<Arc<Agent>, ControlError> {
    backup_of(node)?
        .agent()
        .ok_or_else(|| ControlError::unavailable("the node is starting or stopping"))
}

async fn demand_point(
    node: &NodeContext,
    _: Permit<op::Alter, Cluster>,
) -> Result<PointTicket, ControlError> {
    let ticket = agent(node)?.demand_point().await;
    let Ticket { process, number } = ticket.ok_or_else(|| ControlError::unavailable(NO_LEADER))?;
    Ok(PointTicket { process, number })
}

async fn await_point(
    context: RequestContext<'_>,
    _: Permit<op::Describe, Cluster>,
    PointTicket { process, number }: PointTicket,
) -> Result<PointProgress, ControlError> {
    let agent = agent(context.node)?;
    let progress = agent.point_progress(Ticket { process, number }).await;
    let point = match progress.ok_or_else(|| ControlError::unavailable(NO_LEADER))? {
        Progress::Running => return Ok(PointProgress::Running),
        Progress::Unknown => return Ok(PointProgress::Forgotten),
        Progress::Ended(Err(error)) => {
            // The error has no subject of its own, and may name a topic.
            let status = Status {
                error: Some(error),
                ..agent.status()
            };
            return Ok(PointProgress::Failed(
                visible_error(context, &status).unwrap_or_default(),
            ));
        }
        Progress::Ended(Ok(point)) => view(&point),
    };
    // The leader announces a round before it responds, so this is the status of that round or of a later one.
    let status = agent.status();
    Ok(match visible_error(context, &status) {
        _ if point.is_complete => PointProgress::Complete {
            history: history(context.node),
            point,
        },
        _ if status.is_catching_up => PointProgress::CatchingUp(point),
        Some(error) => PointProgress::Failed(error),
        None => PointProgress::Failed(format!("point {} is partial", point.number)),
    })
}

async fn restart(
    node: &NodeContext,
    _: Permit<op::Alter, Cluster>,
    previous: Option<String>,
) -> Result<String, ControlError> {
    let agent = agent(node)?;
    if has_leaderless_tier(node) {
        return Err(ControlError::refused(
            "a partition of a tiered topic has no leader, and may need its list of tiered records from the present history; resolve that first, see `laminarmq cluster health`",
        ));
    }
    let current = match history(node) {
        Some(current) if Some(&current) != previous.as_ref() => current,
        // Only a round may move the backup then, because it looks for the objects of the tiers first.
        None if tiered_topics(node) > 0 => {
            return Err(ControlError::refused(
                "the backup has not moved to this location yet, and does so by itself if the location has the objects of the tiered topics; see `laminarmq backup status`",
            ));
        }
        _ if agent.has_unfinished_repair().await => {
            return Err(ControlError::refused(
                "a tier is under repair, or its leader does not respond, and it may need records from the present history; run `laminarmq backup now` first",
            ));
        }
        _ => agent
            .restart()
            .await
            .map_err(|error| match error {
                RestartError::Origins(_) | RestartError::Awaited => ControlError::refused(error),
                RestartError::Commit(_) => ControlError::unavailable(error),
            })?
            .to_string(),
    };
    // Otherwise the history would stay empty for an interval. A new leader begins with a point anyway.
    agent.demand_point().await;
    Ok(current)
}

/// The caller repeats the request for a while, because this node may not know yet that tiering was turned off.
fn check_no_topic_is_tiered(node: &NodeContext) -> Result<(), ControlError> {
    match tiered_topics(node) {
        0 => Ok(()),
        count => Err(ControlError::unavailable(format_args!(
            "some topics would keep their lost tiers ({count} in the cluster); repeat the command as a user who may describe and alter the configs of all topics"
        ))),
    }
}

fn has_leaderless_tier(node: &NodeContext) -> bool {
    let image = node.image();
    let tiered = image
        .topics()
        .filter(|topic| topic.settings.tiering.is_enabled);
    let mut partitions = tiered.flat_map(|topic| &topic.topic.partitions);
    partitions.any(|partition| node.cluster.leaders.node(partition.group).is_none())
}

async fn end(
    node: &NodeContext,
    _: Permit<op::Alter, Cluster>,
) -> Result<Option<String>, ControlError> {
    if node.backup.is_some() {
        return Err(ControlError::refused(format_args!(
            "node {} still has the setting `backup`; restart all nodes without it first",
            node.node_id
        )));
    }
    let tiered = tiered_topics(node);
    if tiered > 0 {
        return Err(ControlError::refused(format_args!(
            "the store of the backup has the only copy of records of tiered topics ({tiered} in the cluster); restart the nodes with \
             --backup, or delete those records with `laminarmq topic alter-config NAME -c remote.storage.enable=false` first"
        )));
    }
    let location = abandoned_location(node);
    if location.is_some() {
        // The state of a cluster that has never had a backup.
        let command = Command::Backup(BackupCommand::Begin {
            previous: node.image().backup().history,
            history: 0,
            location: String::new(),
        });
        commit(node, command)
            .await
            .map_err(ControlError::unavailable)?;
    }
    Ok(location)
}

/// The number of topics with `remote.storage.enable=true`.
pub(crate) fn tiered_topics(node: &NodeContext) -> usize {
    let image = node.image();
    let tiered = image
        .topics()
        .filter(|topic| topic.settings.tiering.is_enabled);
    tiered.count()
}

/// Changes the metadata for a backup or a restore, and waits for a limited time.
pub async fn commit(node: &NodeContext, command: Command) -> Result<(), ShardError> {
    let result = timeout(PROPOSE_WAIT_MAX, node.controller.propose(command)).await;
    result.unwrap_or(Err(ShardError::Unconfirmed)).map(drop)
}

/// The location of the cluster's backup, if this node was started without one.
pub fn abandoned_location(node: &NodeContext) -> Option<String> {
    let location = node.image().backup().location.clone();
    (node.backup.is_none() && !location.is_empty()).then_some(location)
}

/// The id of the cluster's history, if that is in the store of this node.
fn history(node: &NodeContext) -> Option<String> {
    let image = node.image();
    let claims = image.backup();
    (claims.location == node.backup.as_ref()?.location.to_string())
        .then(|| HistoryId(claims.history).to_string())
}

fn view(point: &Summary) -> PointView {
    PointView {
        number: point.number,
        time_ms: point.time_ms,
        bytes: point.bytes,
        is_complete: point.is_complete(),
    }
}

fn other_view(history: &laminarmq_backup::OtherHistory) -> OtherHistory {
    OtherHistory {
        id: history.id.to_string(),
        bytes: history.bytes,
        is_borrowed: history.is_borrowed,
    }
}

/// It waits for nothing. `None`: this node has no backup.
pub fn report(context: RequestContext<'_>) -> Option<BackupReport> {
    let node = context.node;
    let backup = node.backup.as_ref()?;
    let agent = backup.agent();
    let status = agent.as_ref().map(|it| it.status()).unwrap_or_default();
    let history = history(node);
    let is_current = status.history.map(|it| it.to_string()) == history;
    // The clock that gives points their times.
    let now_ms = node.time.for_queues().wall_ms;
    let since = |time_ms| millis(health::age(time_ms, now_ms));
    // Without a quorum no round ends, and no election replaces the known leader.
    let has_lost_quorum = node.cluster.has_lost_quorum();
    let error = if has_lost_quorum {
        Some("most nodes are down or unreachable; see `laminarmq cluster health`".to_owned())
    } else {
        visible_error(context, &status)
    };
    Some(BackupReport {
        settings: BackupSettings {
            location: backup.location.to_string(),
            key_id: backup
                .bucket
                .cipher
                .as_ref()
                .map(|it| u64::from_le_bytes(it.key_id())),
            interval_ms: millis(node.config.backup.interval),
            retention_ms: node.config.backup.retention.map(millis),
        },
        is_leader: !has_lost_quorum
            && node.cluster.leaders.node(METADATA_GROUP) == Some(node.cluster.me),
        awaits_upgrade: false,
        has_sign_of_loss: status.tier_check.has_sign_of_loss(),
        is_cut_off: agent.as_ref().is_some_and(|it| it.is_cut_off()),
        other_histories: Vec::from_iter(
            status
                .other_histories
                .iter()
                .filter(|_| is_current)
                .map(other_view),
        ),
        uptime_ms: agent.map_or(0, |it| millis(it.uptime())),
        history,
        last_point: status.last_point.as_ref().filter(|_| is_current).map(view),
        age_ms: status.last_complete_ms.filter(|_| is_current).map(since),
        error,
        stored_bytes: status.stored_bytes.filter(|_| is_current),
        tier_bytes: crate::monitoring::usage::tier_bytes(node),
        failing_ms: status.failing_since_ms.map_or(0, since),
        upkeep_error: status.maintenance_error,
        superseded_damage: status.superseded_damage.filter(|_| is_current),
        unprotected: status.unprotected.map(|it| (it.from_ms, it.to_ms)),
        excluded: sample(context, |topic| {
            !topic.settings.is_backed_up && !is_being_restored(topic)
        }),
    })
}

pub(super) fn restored_topics(context: RequestContext<'_>) -> RestoredTopics {
    RestoredTopics {
        unfinished: sample(context, is_being_restored),
        suspended: sample(context, is_suspended),
    }
}

pub fn is_being_restored(topic: &TopicImage) -> bool {
    topic.settings.restore.is_some()
}

/// Whether its expiry can be resumed.
pub fn is_suspended(topic: &TopicImage) -> bool {
    topic.settings.is_expiry_suspended && !is_being_restored(topic)
}

fn sample(context: RequestContext<'_>, is_wanted: fn(&TopicImage) -> bool) -> TopicSample {
    TopicSample {
        count: context
            .node
            .image()
            .topics()
            .filter(|it| is_wanted(it))
            .count(),
        names: visible_topics(context, is_wanted, SAMPLED_TOPICS_MAX),
    }
}

fn visible_topics(
    context: RequestContext<'_>,
    is_wanted: fn(&TopicImage) -> bool,
    count_max: usize,
) -> Vec<String> {
    let image = context.node.image();
    image
        .topics()
        .filter(|topic| {
            is_wanted(topic)
                && context
                    .may_in(&image, op::Describe, Topic(&topic.topic.name))
                    .is_some()
        })
        .map(|it| it.topic.name.clone())
        .take(count_max)
        .collect()
}

/// The error of the last round, unless it names a topic that the caller may not describe.
fn visible_error(context: RequestContext<'_>, status: &Status) -> Option<String> {
    let error = status.error.as_ref()?;
    let image = context.node.image();
    let may_describe = |topic: &str| context.may_in(&image, op::Describe, Topic(topic)).is_some();
    let is_visible = match &status.error_subject {
        ErrorSubject::Cluster => true,
        ErrorSubject::Topic(topic) => may_describe(topic),
        ErrorSubject::Unknown => image.topics().all(|image| may_describe(&image.topic.name)),
    };
    Some(if is_visible {
        error.clone()
    } else {
        "a topic that this user may not describe cannot be backed up".to_owned()
    })
}
