//! Looks for signs of another cluster until this node is established.

use super::state::{CONFIRMATION, Probation};
use crate::NodeContext;
use crate::monitoring::health;
use crate::security::access::{Cluster, Permit, op};
use laminarmq_backup::BackupError;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::disk::data_dir::{DataDir, Founded};
use laminarmq_control::health::{Finding, Kind};
use laminarmq_control::messages::ControlError;
use laminarmq_types::topic_names::is_internal;
use std::sync::Arc;
use std::time::Duration;

/// The other nodes of a cluster return within this time after a power loss.
const PROBATION_MS: i64 = 3600 * 1000;
const RESTART_GRACE_MS: i64 = 60 * 1000;
/// The interval at which the node looks for callers.
const CALLER_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The interval at which it lists the store again, while that fails or has another cluster.
const STORE_CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Call it before the node takes requests, and before its backup begins.
pub async fn prepare(node: &NodeContext, dir: &DataDir) {
    let root = dir.root().to_owned();
    let image = node.image();
    let has_founded = dir.is_new()
        && (node.backup.is_some() || has_port_for_nodes(node))
        && (node.cluster.nodes).with(|registry| registry.founders.contains(&node.cluster.me))
        && image.backup().history == 0
        && image.topics().all(|image| is_internal(&image.topic.name));
    let founded = if has_founded {
        let founded = Founded::new(node.env.now_ms());
        let root = root.clone();
        if let Some(Err(error)) = blocking(move || founded.write(&root)).await {
            tracing::warn!(%error, "after a restart, this node will not know that its cluster is new");
        }
        Some(founded)
    } else {
        Founded::read(&root)
    };
    *node.founding.probation() = founded.map(|founded| Probation {
        root,
        since_ms: founded.time_ms,
        other_history: None,
    });
}

fn has_port_for_nodes(node: &NodeContext) -> bool {
    node.config.cluster.is_some() || node.config.join.is_some()
}

/// Watches the node until it is established.
pub async fn run(node: Arc<NodeContext>) {
    tokio::join!(watch_store(&node), watch_callers(&node));
    std::future::pending::<()>().await;
}

async fn watch_callers(node: &NodeContext) {
    let interval = if has_port_for_nodes(node) {
        CALLER_CHECK_INTERVAL
    } else {
        STORE_CHECK_INTERVAL
    };
    // After a restart, the signs need some time to appear again.
    let mut last_sign_ms = node.env.now_ms() - PROBATION_MS + RESTART_GRACE_MS;
    loop {
        let Some(probation) = node.founding.probation().clone() else {
            return;
        };
        let now_ms = node.env.now_ms();
        if health::second_cluster(node).is_some_and(|finding| finding.is_problem())
            || probation.other_history.is_some()
        {
            last_sign_ms = now_ms;
        }
        if now_ms - last_sign_ms.max(probation.since_ms) >= PROBATION_MS
            && establish(node).await.is_ok()
        {
            return;
        }
        pause(interval).await;
    }
}

async fn watch_store(node: &NodeContext) {
    while node.founding.probation().is_some() {
        if let Ok(found) = find_other_history(node).await {
            let is_clear = found.is_none();
            if let Some(probation) = node.founding.probation().as_mut() {
                probation.other_history = found;
            }
            if is_clear {
                return;
            }
        }
        pause(STORE_CHECK_INTERVAL).await;
    }
}

async fn find_other_history(node: &NodeContext) -> Result<Option<String>, BackupError> {
    let Some(backup) = &node.backup else {
        return Ok(None);
    };
    for history in backup.bucket.histories().await? {
        if history.id.0 == node.image().backup().history {
            continue;
        }
        let newest = history.list_before(u64::MAX, 1, None).await?.listing;
        // A point with another key cannot be read.
        if !newest.numbers().is_empty() && newest.cluster_id.as_ref() != Some(&node.cluster_id) {
            return Ok(Some(history.id.to_string()));
        }
    }
    Ok(None)
}

pub(crate) fn finding(node: &NodeContext) -> Option<Finding> {
    let history = node.founding.probation().as_ref()?.other_history.clone()?;
    let id = node.node_id;
    let summary = format!(
        "node {id} has begun a new cluster in an empty directory, but its backup has the history {history} of another cluster"
    );
    let step = format!(
        "restart it with its previous directory (is the disk mounted?), or restore that with `laminarmq cluster recover`; {CONFIRMATION}"
    );
    Some(Finding::new(Kind::SecondCluster, summary, step))
}

/// Returns whether the node was not established before.
pub(crate) async fn confirm(
    node: &NodeContext,
    _: Permit<op::Alter, Cluster>,
) -> Result<bool, ControlError> {
    establish(node).await
}

async fn establish(node: &NodeContext) -> Result<bool, ControlError> {
    let Some(Probation { root, .. }) = node.founding.probation().clone() else {
        return Ok(false);
    };
    let removed = blocking(move || Founded::remove(&root)).await;
    let removed = removed.ok_or_else(|| ControlError::unavailable("the node is stopping"))?;
    removed.map_err(ControlError::unavailable)?;
    *node.founding.probation() = None;
    node.founding.set_called(false);
    Ok(true)
}
