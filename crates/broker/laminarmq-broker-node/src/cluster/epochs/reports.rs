//! Sends the epochs of this data directory to the other nodes.

use super::{decode, encode, warn_unsaved};
use crate::base::env::pause;
use crate::base::failure::FailStop;
use crate::base::supervisor::blocking;
use crate::cluster::reports::{Next, Recipient, Report, Scope, to_each_node};
use crate::cluster::{Cluster, Rpc};
use crate::limits::{EPOCH_LENGTH, EPOCH_REPORT_RETRY};
use laminarmq_replica::{DirectoryEpoch, EpochReply};
use laminarmq_types::ids::NodeId;
use std::sync::Arc;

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
    let response = cluster.call(node, Rpc::DirectoryEpoch, encode(epoch)).await;
    Some(decode(&response.ok()?).unwrap_or_default())
}

/// Reports the current epoch to a node, unless the node has received a later one than this directory has reported. Returns
/// false in that case.
async fn send_current(cluster: &Cluster, node: NodeId) -> bool {
    let reports = &cluster.epochs;
    if !reports.is_confirmed(node) {
        match query(cluster, node).await {
            None => return true,
            Some(reply) if reply.received > reply.reported => return false,
            Some(_) => {}
        }
    }
    let epochs = Arc::clone(&reports.epochs);
    let epoch = match blocking(move || epochs.report_to(node)).await {
        Some(Ok(epoch)) => epoch,
        Some(Err(error)) => {
            warn_unsaved(&error);
            reports.epochs.reported_to(node)
        }
        None => return true,
    };
    if send(cluster, node, epoch).await.is_some() {
        reports.confirm(node);
    }
    true
}

/// Begins new epochs, and reports them to the other nodes. A node that has an older copy stops.
pub async fn report(cluster: Cluster, failure: FailStop) {
    let advancing = async {
        loop {
            cluster.wait_for_others().await;
            pause(EPOCH_LENGTH).await;
            cluster.epochs.advance().await;
        }
    };
    let report = |to| Epoch {
        to,
        failure: failure.clone(),
    };
    tokio::join!(advancing, to_each_node(&cluster, report));
}

struct Epoch {
    to: Recipient,
    failure: FailStop,
}

impl Report for Epoch {
    async fn send(&mut self, _: Scope) -> Next {
        let Recipient { cluster, node } = &self.to;
        if !send_current(cluster, *node).await {
            // Saved, because the node may not be reachable after the restart.
            if let Err(error) = cluster.epochs.epochs.set_older_copy() {
                warn_unsaved(&error);
            }
            self.failure.set_other(OLDER);
            return Next::AtChange;
        }
        Next::Within(if cluster.epochs.is_confirmed(*node) {
            EPOCH_LENGTH
        } else {
            EPOCH_REPORT_RETRY
        })
    }
}
