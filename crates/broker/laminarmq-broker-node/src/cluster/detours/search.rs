//! Asks the other nodes whom they reach, and serves their requests.

use crate::base::env::pause;
use crate::cluster::{Cluster, Rpc};
use crate::limits::LEADER_UPDATE_RETRY;
use bytes::Bytes;
use laminarmq_core::features::Feature;
use laminarmq_core::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Serves the requests of other nodes, and follows the broken links of this one, until the broker stops.
pub async fn run(cluster: Cluster) {
    let cluster = Arc::new(cluster);
    // The cluster owns the handler.
    let weak = Arc::downgrade(&cluster);
    cluster.detour_requests.set(move |rpc, request| {
        let cluster = weak.upgrade()?;
        Some(Box::pin(async move {
            match rpc {
                Rpc::Detour => cluster.pass_on(request).await,
                _ => reachable_nodes(&cluster),
            }
        }))
    });
    let mut previous = BTreeMap::new();
    loop {
        cluster.wait_for_others().await;
        pause(LEADER_UPDATE_RETRY).await;
        let found = find_routes(&cluster).await;
        // The other nodes may notice the end of a node a moment later, so a route must be found twice.
        let mut confirmed = found.clone();
        confirmed.retain(|target, _| previous.contains_key(target));
        for (node, via) in &confirmed {
            if cluster.detours.via(*node).is_none() {
                tracing::warn!(%node, %via, "the link to a node is broken, although another node reaches it; check the network between them");
            }
        }
        *cluster.detours.routes() = confirmed;
        previous = found;
    }
}

async fn find_routes(cluster: &Cluster) -> BTreeMap<NodeId, NodeId> {
    let unreachable = cluster.liveness.unreachable_nodes();
    let mut routes = BTreeMap::new();
    for via in cluster.others().filter(|node| !unreachable.contains(node)) {
        if routes.len() == unreachable.len() {
            break;
        }
        if !cluster.supports(via, Feature::Detours) {
            continue;
        }
        let asking = cluster.call_while_reachable(via, Rpc::ReachableNodes, Bytes::new());
        let response = asking.await.unwrap_or_default();
        let numbers = response
            .as_chunks()
            .0
            .iter()
            .copied()
            .map(i32::from_le_bytes);
        let targets = numbers.filter_map(NodeId::new);
        routes.extend(
            targets
                .filter(|node| unreachable.contains(node))
                .map(|node| (node, via)),
        );
    }
    routes
}

fn reachable_nodes(cluster: &Cluster) -> Bytes {
    let unreachable = cluster.liveness.unreachable_nodes();
    let reachable = cluster.others().filter(|node| !unreachable.contains(node));
    reachable
        .flat_map(|node| node.get().to_le_bytes())
        .collect()
}
