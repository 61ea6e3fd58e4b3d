//! `GET /v1/cluster`, which returns the result of [`health::Health::check`].

use super::call::Call;
use super::operation::{Concurrency, Input, Json, NoParameters};
use super::problem::Problem;
use laminarmq_admin::health::{self, FindingView};
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_types::topic_names::is_internal;
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Serialize, JsonSchema)]
pub(super) struct Health {
    cluster_id: String,
    healthy: bool,
    /// The worst first.
    problems: Vec<FindingView>,
    /// What an operator must not forget. The cluster is healthy with it.
    reminders: Vec<FindingView>,
    /// Null if there is none.
    backup: Option<BackupState>,
    nodes: usize,
    partitions: usize,
}

#[derive(Serialize, JsonSchema)]
struct BackupState {
    location: String,
    /// The age of the last complete restore point, or null if none is known.
    age_ms: Option<u64>,
    /// Why the last attempt has written no complete point. It becomes a problem only when it lasts.
    last_error: Option<String>,
}

/// The input of a check, which waits behind no other request.
pub(super) struct Check;

impl Input for Check {
    const CONCURRENCY: Concurrency = Concurrency::Health;

    async fn read(_: &Call, _: axum::extract::Request) -> Result<Self, Problem> {
        Ok(Self)
    }
}

pub(super) async fn check(call: Call, _: NoParameters, _: Check) -> Result<Json<Health>, Problem> {
    call.context().permit(op::Describe, Cluster)?;
    let found = health::Health::check(&call.admin()).await?;
    call.check_login()?;
    let image = call.node().image();
    let of_users = image
        .topics()
        .filter(|topic| !is_internal(&topic.topic.name));
    Ok(Json(Health {
        cluster_id: call.node().cluster_id.clone(),
        healthy: found.is_healthy(),
        problems: FindingView::list(found.problems()),
        reminders: FindingView::list(found.reminders()),
        backup: found.seen.backup().map(|(_, report)| BackupState {
            location: report.settings.location.clone(),
            age_ms: report.age_ms,
            last_error: report.error.clone(),
        }),
        nodes: found.seen.nodes.len(),
        partitions: of_users.map(|topic| topic.topic.partitions.len()).sum(),
    }))
}
