//! Tells the other nodes about the offline replicas of this one.

use super::encode;
use crate::cluster::{Cluster, Rpc};
use crate::limits::{LEADER_UPDATE_FULL_INTERVAL, LEADER_UPDATE_RETRY};
use laminarmq_core::features::{Feature, FeatureLevel};
use std::collections::BTreeSet;
use tokio::sync::watch;
use tokio::time::timeout;

/// Reports this node's offline replicas to the others, until the broker stops.
pub(crate) async fn run(cluster: &Cluster, mut stopping: watch::Receiver<bool>) {
    let reporting = async {
        let mut own = cluster.leaders.offline.own.subscribe();
        let mut informed = BTreeSet::new();
        loop {
            let groups = own.borrow_and_update().clone();
            let mut wait = LEADER_UPDATE_FULL_INTERVAL;
            if let Some(groups) = &groups {
                for node in cluster.others() {
                    if informed.contains(&node) {
                        continue;
                    }
                    match cluster.peers.feature_level(node).map(FeatureLevel) {
                        None => wait = LEADER_UPDATE_RETRY,
                        // It would log a warning.
                        Some(level) if !level.has(Feature::OfflineReplicas) => continue,
                        Some(_) => {}
                    }
                    match cluster
                        .call(node, Rpc::OfflineReplicas, encode(groups))
                        .await
                    {
                        Ok(_) => drop(informed.insert(node)),
                        Err(_) => wait = LEADER_UPDATE_RETRY,
                    }
                }
            }
            let repeats = groups.is_some_and(|groups| !groups.is_empty());
            match timeout(wait, own.changed()).await {
                Ok(Ok(())) => informed.clear(),
                Ok(Err(_)) => return,
                Err(_) if repeats => informed.clear(),
                Err(_) => {}
            }
        }
    };
    tokio::select! {
        () = reporting => {}
        _ = stopping.wait_for(|stop| *stop) => {}
    }
}
