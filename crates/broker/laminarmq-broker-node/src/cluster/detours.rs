//! Finds a way through a third node to each node that runs, but whose link to this one is broken.
//!
//! Only the requests of the HTTP API take it. The replicas on the two nodes do not hear from each other until the link works again.

use super::{Cluster, LeaderRequestHandler, RelayError, Rpc};
use crate::base::env::pause;
use crate::limits::LEADER_UPDATE_RETRY;
use crate::limits::api::RESPONSE_WAIT_MAX;
use bytes::{Buf, Bytes};
use laminarmq_core::features::Feature;
use laminarmq_core::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

/// See the module's documentation.
#[derive(Debug, Default)]
pub struct Detours {
    /// For an unreachable node, the node that reaches it.
    routes: Mutex<BTreeMap<NodeId, NodeId>>,
    pub(super) requests: LeaderRequestHandler,
}

impl Detours {
    /// The node through which requests reach `target`, unless they take the direct link.
    pub fn via(&self, target: NodeId) -> Option<NodeId> {
        self.routes().get(&target).copied()
    }

    pub(super) fn exist(&self) -> bool {
        !self.routes().is_empty()
    }

    fn routes(&self) -> MutexGuard<'_, BTreeMap<NodeId, NodeId>> {
        self.routes.lock().expect("no holder panics")
    }
}

/// Serves the requests of other nodes, and follows the broken links of this one, until the broker stops.
pub async fn run(cluster: Cluster) {
    let cluster = Arc::new(cluster);
    // The cluster owns the handler.
    let weak = Arc::downgrade(&cluster);
    cluster.detours.requests.set(move |rpc, request| {
        let cluster = weak.upgrade()?;
        Some(Box::pin(async move {
            match rpc {
                Rpc::Detour => pass_on(&cluster, request).await,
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

/// Encodes an [`Rpc::Detour`].
pub(super) fn request(target: NodeId, relayed: &[u8]) -> Bytes {
    [&target.get().to_le_bytes(), relayed].concat().into()
}

/// It takes only the direct link, so that no request goes round in a circle.
async fn pass_on(cluster: &Cluster, mut request: Bytes) -> Bytes {
    let Some(target) = request.try_get_i32_le().ok().and_then(NodeId::new) else {
        return Bytes::new();
    };
    let relayed = cluster.relay_directly(target, Rpc::Relay, request, RESPONSE_WAIT_MAX);
    // The response of the target may be too large after the request has had its effect.
    let relayed = relayed.await.map_err(|error| match error {
        RelayError::TooLarge => RelayError::Unconfirmed,
        other => other,
    });
    relayed.unwrap_or_else(|error| error.as_response())
}
