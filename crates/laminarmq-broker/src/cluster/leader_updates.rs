//! Sends the groups that this node leads to the other nodes. Nodes without a replica of a partition cannot
//! learn its leader in another way.
//!
//! In-sync replicas are sent in the same way, at a limited rate; see [`isr_updates`].
//!
//! Updates are sent after each change and again after a failure. The full state is sent periodically, because
//! a restarted node has lost it. Without changes nothing is computed in between.

use super::{
    Cluster, Rpc, client_addresses, encode_leaders, isr_updates, leader_discovery, offline, room,
};
use crate::limits::{LEADER_UPDATE_FULL_INTERVAL, LEADER_UPDATE_RETRY};
use crate::routing::Router;
use laminarmq_core::ids::NodeId;
use laminarmq_replica::{GroupId, Term};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::timeout;

/// The terms that were last sent to a node, by group.
type Sent = BTreeMap<GroupId, Term>;

/// Runs until the broker stops.
pub(super) async fn run(cluster: Cluster, router: Arc<Router>, stopping: watch::Receiver<bool>) {
    let (leaders, me, others) = (&cluster.leaders, cluster.me, || cluster.others().collect());
    let isr_updates = isr_updates::run(leaders, me, others, stopping.clone(), &cluster);
    let leader_discovery = leader_discovery::run(&cluster, &router, stopping.clone());
    let room = room::run(&cluster, stopping.clone());
    let offline = offline::run(&cluster, stopping.clone());
    let client_addresses = client_addresses::run(&cluster, stopping.clone());
    tokio::join!(
        send_leader_updates(&cluster, &router, stopping),
        isr_updates,
        leader_discovery,
        room,
        offline,
        client_addresses
    );
}

async fn send_leader_updates(
    cluster: &Cluster,
    router: &Router,
    mut stopping: watch::Receiver<bool>,
) {
    let mut changes = cluster.leaders.changes();
    let mut sent = BTreeMap::<NodeId, Sent>::new();
    loop {
        changes.mark_unchanged();
        let wait = if send_changes(cluster, router, &mut sent).await {
            LEADER_UPDATE_FULL_INTERVAL
        } else {
            LEADER_UPDATE_RETRY
        };
        tokio::select! {
            _ = stopping.wait_for(|stop| *stop) => return,
            // `cluster` holds the sender, so it is not dropped while this runs.
            change = timeout(wait, changes.changed()) => if change.is_err() {
                sent.clear();
            },
        }
    }
}

/// Sends each node the changes since its last update. Returns whether all nodes have acknowledged theirs.
async fn send_changes(
    cluster: &Cluster,
    router: &Router,
    sent: &mut BTreeMap<NodeId, Sent>,
) -> bool {
    let led: Sent = router
        .status()
        .into_iter()
        .filter(|(_, status)| status.leads)
        .map(|(group, status)| (group, status.epoch))
        .collect();
    let mut all_acknowledged = true;
    // Each unreachable node delays the nodes after it.
    let unreachable = cluster.liveness.unreachable_nodes();
    let mut nodes: Vec<_> = cluster.others().collect();
    nodes.sort_by_key(|node| unreachable.contains(node));
    for node in nodes {
        let acknowledged = sent.entry(node).or_default();
        let is_changed = |(group, term): &(&GroupId, &Term)| acknowledged.get(group) != Some(*term);
        let update: Vec<_> = led
            .iter()
            .filter(is_changed)
            .map(|(g, t)| (*g, *t))
            .collect();
        if update.is_empty() {
            continue;
        }
        match cluster
            .update(node, Rpc::LeaderUpdate, encode_leaders(&update))
            .await
        {
            true => acknowledged.extend(update),
            false => {
                acknowledged.clear();
                all_acknowledged = false;
            }
        }
    }
    all_acknowledged
}
