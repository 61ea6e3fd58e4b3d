//! Stops this process if another node rejects it permanently: it was removed, its version is too old, or another process is running with the
//! same node id, for example because a service file was copied.
//!
//! The other nodes accept one process per node id (see `peer::sessions`). The rejected one stops: a starting process before
//! it takes part in any group, a running one only if the rejecting node has never accepted it. So the process that came first
//! continues.

use super::{BootstrapError, Cluster};
use crate::base::failure::{BrokerFailure, FailStop, FailureKind};
use crate::base::node_id::NodeId;
use crate::cluster::peer::Rejection;
use crate::cluster::trust::Standing;
use crate::limits::{REJECTED_CHECK_EVERY, REJECTED_WAIT_MAX};
use laminarmq_types::ids;
use std::net::IpAddr;
use tokio::time::interval;

/// The handshake cannot keep two clusters with one id apart, so the second one must not run at the address.
const SAME_ID: &str = "this data directory has begun a second cluster with the same id; start the node with its previous directory \
    (is the disk mounted?), or with an empty one and --join; to save the records in this one, start it with another --cluster-listen";

/// Returns whether a node rejects this starting process. This is an error after [`REJECTED_WAIT_MAX`]: until
/// then, the node may not have noticed that the previous process of this node has ended.
pub(super) fn is_rejected(cluster: &Cluster) -> Result<bool, BootstrapError> {
    check_membership(cluster)?;
    let rejections = cluster.peers.rejections();
    match rejections.iter().find(|it| it.lasted >= REJECTED_WAIT_MAX) {
        Some(rejection) => Err(error(cluster, rejection)),
        None => Ok(!rejections.is_empty()),
    }
}

/// Keeps a node from beginning a cluster by itself at the address of a member of another one. It would acknowledge records of that
/// cluster's clients, which are gone when its data directory returns.
pub(super) fn check_not_expected(cluster: &Cluster) -> Result<(), BootstrapError> {
    match cluster.peers.strangers().first() {
        Some(&(by, host)) if cluster.others().len() == 0 => Err(BootstrapError::Expected {
            by: NodeId(by),
            host,
        }),
        _ => Ok(()),
    }
}

/// The nodes of other clusters that expect one of their own at the address of this node. It may have begun a cluster while they were down.
pub fn foreign_nodes(cluster: &Cluster) -> Vec<(ids::NodeId, IpAddr)> {
    // The key of a member may not have arrived yet, and a removed node stops by itself.
    let is_own = |node| {
        node != cluster.me && (cluster.nodes.contains(node) || cluster.nodes.was_removed(node))
    };
    let strangers = cluster.peers.strangers().into_iter();
    strangers.filter(|(node, _)| !is_own(*node)).collect()
}

/// Fails if this node was removed, has begun a second cluster with the id of the first, cannot register its key, or is too new for the others.
pub fn check_membership(cluster: &Cluster) -> Result<(), BootstrapError> {
    if let Some(node) = cluster.peers.older_node() {
        return Err(BootstrapError::OlderProgram { node: NodeId(node) });
    }
    if cluster.nodes.was_removed(cluster.me) || cluster.trust.standing() == Standing::Removed {
        return Err(BootstrapError::Removed {
            node: NodeId(cluster.me),
        });
    }
    if let Some(by) = cluster.nodes.contradicted_by() {
        return Err(BootstrapError::Rejected {
            node: NodeId(cluster.me),
            by: NodeId(by),
            reason: SAME_ID.to_owned(),
        });
    }
    match cluster.trust.failure() {
        Some(reason) => Err(BootstrapError::Join {
            reason: reason.to_owned(),
        }),
        None => Ok(()),
    }
}

fn error(cluster: &Cluster, rejection: &Rejection) -> BootstrapError {
    BootstrapError::Rejected {
        node: NodeId(cluster.me),
        by: NodeId(rejection.by),
        reason: rejection.reason.clone(),
    }
}

/// Stops this process if another node has rejected it since its start.
pub async fn run(cluster: Cluster, failure: FailStop) {
    if !cluster.has_port {
        return;
    }
    let mut pace = interval(REJECTED_CHECK_EVERY);
    loop {
        pace.tick().await;
        if let Err(error) = check_membership(&cluster) {
            let kind = match error {
                BootstrapError::Removed { .. } => FailureKind::Removed,
                _ => FailureKind::Other,
            };
            let reason = error.to_string();
            return failure.stop(&BrokerFailure { reason, kind });
        }
        let rejections = cluster.peers.rejections();
        let is_second = |it: &&Rejection| !it.was_accepted && it.lasted >= REJECTED_WAIT_MAX;
        if let Some(rejection) = rejections.iter().find(is_second) {
            failure.set(&error(&cluster, rejection));
            return;
        }
    }
}
