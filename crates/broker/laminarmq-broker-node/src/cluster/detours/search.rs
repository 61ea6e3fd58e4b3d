//! Asks the other nodes whom they reach, and serves their requests.

use crate::base::env::pause;
use crate::base::routing::Router;
use crate::cluster::{Cluster, Rpc};
use crate::limits::{LEADER_UPDATE_RETRY, REPORTED_DETOUR_TICKS};
use bytes::Bytes;
use laminarmq_types::ids::{METADATA_GROUP, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Serves the requests of other nodes, and follows the broken links of this one, until the broker stops.
pub async fn run(cluster: Cluster, router: Arc<Router>) {
    let cluster = Arc::new(cluster);
    serve(&cluster);
    let mut previous = BTreeMap::new();
    loop {
        cluster.wait_for_others().await;
        pause(LEADER_UPDATE_RETRY).await;
        let reached = ask_others(&cluster).await;
        let found = routes_of(&cluster, &reached);
        // The other nodes may notice the end of a node a moment later, so a route must be found twice.
        let mut confirmed = found.clone();
        confirmed.retain(|target, _| previous.contains_key(target));
        previous = found;
        publish(&cluster, confirmed.clone());
        for (target, via) in confirmed {
            // If the link fails in one direction, the other node still gets heartbeats.
            let report = encode([cluster.me, via].into_iter());
            let _ = cluster
                .call_leader(target, Rpc::BrokenLink, report, LEADER_UPDATE_RETRY)
                .await;
        }
        let helpers = BTreeSet::from_iter(cluster.detours.routes().values().copied());
        for (via, nodes) in reached.iter().filter(|(via, _)| helpers.contains(via)) {
            hand_over_metadata(&cluster, &router, *via, nodes).await;
        }
    }
}

fn serve(cluster: &Arc<Cluster>) {
    // The cluster owns the handler.
    let weak = Arc::downgrade(cluster);
    cluster.detour_requests.set(move |rpc, request| {
        let cluster = weak.upgrade()?;
        Some(Box::pin(async move {
            match rpc {
                Rpc::Detour => cluster.pass_on(request).await,
                Rpc::BrokenLink => {
                    if let [node, via] = decode(&request)[..]
                        && cluster.nodes.contains(node)
                    {
                        cluster
                            .detours
                            .reported()
                            .insert(node, (via, cluster.liveness.ticks()));
                    }
                    Bytes::new()
                }
                _ => encode(reachable_nodes(&cluster)),
            }
        }))
    });
}

/// Returns whom each node reaches. It asks nothing while all links of this node work.
async fn ask_others(cluster: &Cluster) -> BTreeMap<NodeId, BTreeSet<NodeId>> {
    let mut reached = BTreeMap::new();
    if cluster.liveness.unreachable_nodes().is_empty() && !cluster.detours.exist() {
        return reached;
    }
    for node in reachable_nodes(cluster).filter(|node| cluster.peers.is_connected(*node)) {
        let asking = cluster.call_while_reachable(node, Rpc::ReachableNodes, Bytes::new());
        let nodes = decode(&asking.await.unwrap_or_default());
        reached.insert(node, nodes.into_iter().collect());
    }
    reached
}

fn routes_of(
    cluster: &Cluster,
    reached: &BTreeMap<NodeId, BTreeSet<NodeId>>,
) -> BTreeMap<NodeId, NodeId> {
    let route = |target: &NodeId| {
        let (via, _) = reached.iter().find(|(_, nodes)| nodes.contains(target))?;
        Some((*target, *via))
    };
    cluster
        .liveness
        .unreachable_nodes()
        .iter()
        .filter_map(route)
        .collect()
}

/// Adds the routes that other nodes have recently reported.
fn publish(cluster: &Cluster, mut routes: BTreeMap<NodeId, NodeId>) {
    let now = cluster.liveness.ticks();
    let mut reported = cluster.detours.reported();
    reported.retain(|_, (_, tick)| now.saturating_sub(*tick) < REPORTED_DETOUR_TICKS);
    for (node, (via, _)) in reported.iter() {
        routes.entry(*node).or_insert(*via);
    }
    drop(reported);
    for (node, via) in routes
        .iter()
        .filter(|(node, _)| cluster.detours.via(**node).is_none())
    {
        tracing::warn!(%node, %via, "the link to a node is broken, although another node reaches it; check the network between them");
    }
    *cluster.detours.routes() = routes;
}

/// The node behind the link learns of changes only from a leader that reaches it. The new one reaches more nodes, so it does not hand back.
async fn hand_over_metadata(
    cluster: &Cluster,
    router: &Router,
    via: NodeId,
    reached: &BTreeSet<NodeId>,
) {
    let leads = cluster.leaders.node(METADATA_GROUP) == Some(cluster.me);
    if leads
        && reachable_nodes(cluster)
            .chain([cluster.me])
            .all(|node| node == via || reached.contains(&node))
    {
        cluster
            .request_transfers(router, cluster.me, &[(METADATA_GROUP, via)])
            .await;
    }
}

fn reachable_nodes(cluster: &Cluster) -> impl Iterator<Item = NodeId> + use<> {
    let unreachable = cluster.liveness.unreachable_nodes();
    cluster
        .others()
        .filter(move |node| !unreachable.contains(node))
}

fn encode(nodes: impl Iterator<Item = NodeId>) -> Bytes {
    nodes.flat_map(|node| node.get().to_le_bytes()).collect()
}

fn decode(bytes: &[u8]) -> Vec<NodeId> {
    let numbers = bytes.as_chunks().0.iter().copied().map(i32::from_le_bytes);
    numbers.filter_map(NodeId::new).collect()
}
