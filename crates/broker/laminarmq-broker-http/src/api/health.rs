//! Checks the health of the cluster, as the node that responds sees it. The rules are those of [`laminarmq_control::health`].

use super::call::Call;
use super::operation::{Concurrency, Input, Json, NoParameters};
use super::problem::Problem;
use super::transactions;
use laminarmq_broker_node::cluster::control::usage::{NodeUsage, UsageRequest};
use laminarmq_broker_node::cluster::control::{DiskReport, Request};
use laminarmq_broker_services::metadata;
use laminarmq_broker_services::monitoring::health::{self, Visibility};
use laminarmq_broker_services::security::access::{Cluster, op};
use laminarmq_control::health::{Findings, Kind, LONG_TRANSACTION, Observation, TransactionView};
use laminarmq_types::time::millis;
use laminarmq_types::topic_names::is_internal;
use schemars::JsonSchema;
use serde::Serialize;
use std::time::Duration;

#[derive(Serialize, JsonSchema)]
pub(super) struct Health {
    cluster_id: String,
    healthy: bool,
    /// The worst first.
    problems: Vec<Finding>,
    /// What restores have left to do. The cluster is healthy with it.
    reminders: Vec<Finding>,
    /// Null if there is none.
    backup: Option<BackupState>,
    nodes: usize,
    partitions: usize,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Finding {
    /// Such as `node_down` or `full_disk`.
    #[schemars(with = "String")]
    kind: Kind,
    summary: String,
    next_step: String,
}

impl From<laminarmq_control::health::Problem> for Finding {
    fn from(problem: laminarmq_control::health::Problem) -> Self {
        Self {
            kind: problem.kind,
            summary: problem.summary,
            next_step: problem.next_step,
        }
    }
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
    let seen = observe(&call).await;
    let image = call.node().image();
    let found = Findings::of(&seen);
    let problems = found.problems();
    let of_users = image
        .topics()
        .filter(|topic| !is_internal(&topic.topic.name));
    Ok(Json(Health {
        cluster_id: call.node().cluster_id.clone(),
        healthy: problems.is_empty(),
        problems: problems.into_iter().map(Finding::from).collect(),
        reminders: found.reminders().into_iter().map(Finding::from).collect(),
        backup: found.backups.best().map(|(_, report)| BackupState {
            location: report.settings.location.clone(),
            age_ms: report.age_ms,
            last_error: report.error.clone(),
        }),
        nodes: seen.nodes.len(),
        partitions: of_users.map(|topic| topic.topic.partitions.len()).sum(),
    }))
}

async fn observe(call: &Call) -> Observation {
    let (usages, mut reports, transactions, members) = tokio::join!(
        call.control_all::<NodeUsage>(Request::Usage(UsageRequest::Node)),
        call.control_all::<DiskReport>(Request::Disk),
        long_transactions(call),
        call.control(call.node().node_id, &Request::Describe),
    );
    let mut seen = Observation {
        nodes: metadata::brokers(call.context())
            .iter()
            .map(|broker| (broker.id, broker.address.to_string()))
            .collect(),
        controller: Some(metadata::controller(call.context())),
        partitions: health::partitions(call.context(), Visibility::Visible),
        members: members.ok(),
        transactions,
        ..Observation::default()
    };
    for (node, usage) in usages {
        match usage {
            Ok(usage) => {
                seen.full_disks
                    .extend((!usage.accepts_writes).then_some(node));
                let report = reports
                    .remove(&node)
                    .map(|report| report.map_err(|problem| problem.detail().to_owned()));
                seen.reports.extend(report.map(|report| (node, report)));
            }
            Err(problem) => drop(seen.silent.insert(node, problem.detail().to_owned())),
        }
    }
    seen
}

async fn long_transactions(call: &Call) -> Vec<TransactionView> {
    let open = transactions::open(call, millis(LONG_TRANSACTION).cast_signed())
        .await
        .transactions;
    let now_ms = call.node().time.now().present_ms;
    open.into_iter()
        .map(|transaction| TransactionView {
            id: transaction.transactional_id,
            age: health::age(transaction.started, now_ms),
            timeout: Duration::from_millis(transaction.timeout_ms.unsigned_abs().into()),
        })
        .collect()
}
