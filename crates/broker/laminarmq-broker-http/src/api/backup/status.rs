//! The state of the backup, from the reports of all nodes.

use super::points::RestorePoint;
use crate::api::call::Call;
use crate::api::operation::{Json, NoParameters};
use crate::api::problem::Problem;
use laminarmq_admin::health::{FindingView, Health};
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_control::backup::{BackupReport, TopicSample};
use laminarmq_control::health::{Finding, Kind};
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Serialize, JsonSchema)]
pub(in crate::api) struct BackupStatus {
    /// Whether there is a backup, it has no problem, and its last attempt has written a complete point.
    healthy: bool,
    /// As in `/v1/cluster`, but only those of the backup, and the lack of a leader to write it.
    problems: Vec<FindingView>,
    /// As in `/v1/cluster`.
    reminders: Vec<FindingView>,
    /// Null if no node that responds has one.
    backup: Option<BackupDetails>,
    unfinished_restores: SomeTopics,
    /// Those in which nothing expires, because they have `expiry.suspended`.
    suspended_topics: SomeTopics,
    /// The nodes that have sent no report.
    silent_nodes: Vec<i32>,
}

#[derive(Serialize, JsonSchema)]
struct BackupDetails {
    location: String,
    encrypted: bool,
    interval_ms: u64,
    /// Null if points stay until they are pruned.
    retention_ms: Option<u64>,
    history: Option<String>,
    /// It may be partial.
    last_point: Option<RestorePoint>,
    /// The age of the last complete point.
    age_ms: Option<u64>,
    /// The size of the history at its last expiry.
    stored_bytes: Option<u64>,
    /// The size of the tiers, which the `bytes` of a point leave out.
    tier_bytes: u64,
    /// Why the last attempt has written no complete point.
    last_error: Option<String>,
    /// Those with `backup.enable=false`.
    excluded_topics: SomeTopics,
    /// The last period in which records were deleted that no point has.
    unprotected: Option<Period>,
}

#[derive(Serialize, JsonSchema)]
struct SomeTopics {
    count: usize,
    /// The first few that the user may describe.
    names: Vec<String>,
}

#[derive(Serialize, JsonSchema)]
struct Period {
    from_ms: i64,
    to_ms: i64,
}

impl From<TopicSample> for SomeTopics {
    fn from(TopicSample { count, names }: TopicSample) -> Self {
        Self { count, names }
    }
}

impl BackupDetails {
    fn new(report: BackupReport, tier_bytes: u64) -> Self {
        Self {
            location: report.settings.location,
            encrypted: report.settings.key_id.is_some(),
            interval_ms: report.settings.interval_ms,
            retention_ms: report.settings.retention_ms,
            history: report.history,
            last_point: report.last_point.map(RestorePoint::from),
            age_ms: report.age_ms,
            stored_bytes: report.stored_bytes,
            tier_bytes,
            last_error: report.error,
            excluded_topics: report.excluded.into(),
            unprotected: report
                .unprotected
                .map(|(from_ms, to_ms)| Period { from_ms, to_ms }),
        }
    }
}

/// The leader of the metadata writes the points, so without it no node reports a failed attempt.
fn lack_of_leader(found: &Health, silent_nodes: &[i32]) -> Option<Finding> {
    let (_, report) = found.seen.backup()?;
    let summary = "no node that responds leads the metadata, which restore points need";
    let step = "start the nodes that are down. The backup then continues by itself";
    (!report.is_leader && !silent_nodes.is_empty())
        .then(|| Finding::new(Kind::Backup, summary, step))
}

pub(in crate::api) async fn describe(
    call: Call,
    _: NoParameters,
    (): (),
) -> Result<Json<BackupStatus>, Problem> {
    call.context().permit(op::Describe, Cluster)?;
    let found = Health::of_backup(&call.admin()).await?;
    let seen = &found.seen;
    let mut silent_nodes = Vec::from_iter(seen.without_report().map(|(node, _)| *node));
    silent_nodes.sort_unstable();
    call.check_login()?;
    if seen.reports.is_empty() {
        return Err(Problem::unavailable(
            "no node has reported the state of the backup; see /v1/cluster, and try again",
        ));
    }
    let restored = seen.restored();
    let stop = lack_of_leader(&found, &silent_nodes);
    Ok(Json(BackupStatus {
        healthy: found.has_healthy_backup() && stop.is_none(),
        problems: FindingView::list(stop.iter().chain(found.backup_problems())),
        reminders: FindingView::list(found.reminders()),
        backup: (seen.backup())
            .map(|(_, report)| BackupDetails::new(report.clone(), seen.tier_bytes())),
        unfinished_restores: restored.unfinished.into(),
        suspended_topics: restored.suspended.into(),
        silent_nodes,
    }))
}
