//! Exchanges the addresses for clients with the other nodes.

use crate::cluster::{Cluster, Rpc};
use crate::limits::LEADER_UPDATE_RETRY;
use laminarmq_core::features::{Feature, FeatureLevel};
use laminarmq_core::ids::NodeId;
use tokio::sync::watch;
use tokio::time::{MissedTickBehavior, interval};

/// Exchanges the addresses with each other node once.
pub(crate) async fn run(cluster: &Cluster, mut stopping: watch::Receiver<bool>) {
    tokio::select! {
        () = cluster.for_each_node(exchange) => {}
        _ = stopping.wait_for(|stop| *stop) => {}
    }
}

/// Retries until the node responds.
async fn exchange(cluster: Cluster, node: NodeId) {
    let mut pace = interval(LEADER_UPDATE_RETRY);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        pace.tick().await;
        match cluster.peers.feature_level(node).map(FeatureLevel) {
            None => continue,
            // It would log a warning. After its upgrade it sends its own request.
            Some(level) if !level.has(Feature::ClientAddresses) => return,
            Some(_) => {}
        }
        let own = cluster.client_addresses.own.clone();
        if let Ok(answer) = cluster.call(node, Rpc::ClientAddresses, own).await {
            cluster.client_addresses.learn(node, &answer);
            return;
        }
    }
}
