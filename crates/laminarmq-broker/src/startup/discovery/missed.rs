//! Lets a node that waits to found a cluster notice that the cluster exists already.
//!
//! A new node with `--cluster` cannot tell founders that have not started from members that do not respond. It assumes the former,
//! and keeps asking.

use super::contacts::Contact;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::trust::Trust;
use laminarmq_broker_node::config::HostPort;
use laminarmq_broker_node::disk::data_dir::Meta;
use laminarmq_broker_node::limits::JOIN_RETRY_WAIT;
use std::sync::Arc;

/// See the module's documentation.
#[derive(Debug)]
pub(crate) struct ClusterSearch {
    pub(super) contacts: Vec<HostPort>,
    /// That of `--cluster-id`.
    pub(super) wanted: Option<String>,
    pub(super) trust: Arc<Trust>,
}

impl ClusterSearch {
    /// Whether a contact belongs to a cluster of which the owner of the directory `own` is not a founder.
    pub(crate) async fn finds_missed_cluster(&self, own: &Meta) -> bool {
        let found = Contact::first(&self.contacts, self.wanted.as_deref(), &self.trust).await;
        found.is_ok_and(|Contact { cluster, .. }| {
            let mut nodes = cluster.registry.nodes.keys();
            cluster.cluster_id != own.cluster_id || !nodes.any(|node| node.get() == own.node_id)
        })
    }

    /// Never returns if the node is a founder.
    pub(crate) async fn wait_for_missed_cluster(&self, own: &Meta) {
        loop {
            pause(JOIN_RETRY_WAIT).await;
            if self.finds_missed_cluster(own).await {
                return;
            }
        }
    }
}
