//! Sends the epochs of this data directory to the other nodes.

use super::{decode, encode, warn_unsaved};
use crate::cluster::{Cluster, Rpc};
use crate::failure::FailStop;
use crate::limits::{EPOCH_LENGTH, EPOCH_REPORT_RETRY};
use laminarmq_core::features::{Feature, FeatureLevel};
use laminarmq_core::ids::NodeId;
use laminarmq_replica::{DirectoryEpoch, EpochReply};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Error of a running node that has an older copy of its data directory.
const OLDER: &str = "this data directory is an older copy: it was used on this node after the copy was taken; restart the node: \
    it will copy the missing records from the other nodes";

/// Returns the latest epoch of this directory that a node has received. `None`: it has not responded.
pub(crate) async fn query(cluster: &Cluster, node: NodeId) -> Option<EpochReply> {
    let reported = cluster.epochs.epochs.reported_to(node);
    let received = send(cluster, node, DirectoryEpoch::default()).await?;
    Some(EpochReply { reported, received })
}

async fn send(cluster: &Cluster, node: NodeId, epoch: DirectoryEpoch) -> Option<DirectoryEpoch> {
    let level = cluster.peers.feature_level(node).map(FeatureLevel);
    // It does not know the request, and would log a warning.
    if level.is_some_and(|level| !level.has(Feature::DirectoryEpochs)) {
        return Some(DirectoryEpoch::default());
    }
    let response = cluster.call(node, Rpc::DirectoryEpoch, encode(epoch)).await;
    Some(decode(&response.ok()?).unwrap_or_default())
}

/// Reports the current epoch to a node, unless the node has received a later one than this directory has reported. Returns
/// false in that case.
async fn report(cluster: &Cluster, node: NodeId) -> bool {
    let reports = &cluster.epochs;
    if !reports.is_confirmed(node) {
        match query(cluster, node).await {
            None => return true,
            Some(reply) if reply.received > reply.reported => return false,
            Some(_) => {}
        }
    }
    let epochs = Arc::clone(&reports.epochs);
    let epoch = match spawn_blocking(move || epochs.report_to(node)).await {
        Ok(Ok(epoch)) => epoch,
        Ok(Err(error)) => {
            warn_unsaved(&error);
            reports.epochs.reported_to(node)
        }
        Err(_) => return true,
    };
    if send(cluster, node, epoch).await.is_some() {
        reports.confirm(node);
    }
    true
}

/// Reports the epochs of this node's directory until the broker stops. A node that has an older copy stops.
pub(crate) async fn run(cluster: Cluster, failure: FailStop, mut stopping: watch::Receiver<bool>) {
    let each = stopping.clone();
    let advancing = async {
        while timeout(EPOCH_LENGTH, stopping.wait_for(|stop| *stop))
            .await
            .is_err()
        {
            cluster.epochs.advance().await;
        }
    };
    tokio::select! {
        () = advancing => {}
        () = cluster.for_each_node(|cluster, node| report_until_stopped(cluster, node, failure.clone(), each.clone())) => {}
    }
}

async fn report_until_stopped(
    cluster: Cluster,
    node: NodeId,
    failure: FailStop,
    mut stopping: watch::Receiver<bool>,
) {
    loop {
        if !report(&cluster, node).await {
            // Saved, because the node may not be reachable after the restart.
            if let Err(error) = cluster.epochs.epochs.set_older_copy() {
                warn_unsaved(&error);
            }
            failure.set(OLDER);
            return;
        }
        let wait = match cluster.epochs.is_confirmed(node) {
            true => EPOCH_LENGTH,
            false => EPOCH_REPORT_RETRY,
        };
        if timeout(wait, stopping.wait_for(|stop| *stop)).await.is_ok() {
            return;
        }
    }
}
