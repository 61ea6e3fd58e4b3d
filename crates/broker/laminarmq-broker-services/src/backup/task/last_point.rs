//! Writes a last restore point if the stop of this node ends the majority of its cluster.

use crate::NodeContext;
use crate::backup::limits::{HEARTBEAT_WAIT_MAX, LAST_POINT_POLL};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::{self, Cluster};
use std::sync::Arc;
use tokio::time::timeout;

pub(super) async fn await_stop(node: &NodeContext) {
    let mut stopping = node.stopping.clone();
    // An error means that the broker was dropped without a shutdown.
    let is_shutdown = stopping.wait_for(|stop| *stop).await.is_ok() && !node.failure.is_set();
    let cluster = &node.cluster;
    // Without a majority, no record was acknowledged since the node that has ended it.
    let Some(backup) = (node.backup.as_ref()).filter(|_| is_shutdown && !cluster.has_lost_quorum())
    else {
        return;
    };
    let has_peers = !cluster.is_alone();
    let stop_tick = cluster.liveness.advance();
    if has_peers && do_others_continue(cluster, stop_tick).await {
        return;
    }
    let has_point = tokio::select! {
        has_point = backup.precede_shutdown(node.time.for_queues().wall_ms, has_peers) => has_point,
        () = keep_replicas_running(node) => false,
        () = await_loss_of_quorum(cluster) => false,
    };
    // The majority may have ended just before this stop, with a node that has written the point.
    let was_up = |id: &_| *id == cluster.me || cluster.liveness.has_heard_since(*id, stop_tick);
    if !has_point && (!has_peers || cluster.nodes.with(|nodes| nodes.has_quorum(was_up))) {
        backup.set_last_point_missed();
    }
}

/// Whether a majority sends heartbeats after the stop of this node. Nodes that are stopped together send none, and so all of them stay.
async fn do_others_continue(cluster: &Cluster, stop_tick: u64) -> bool {
    let continues = |id: &_| cluster.liveness.has_heard_since(*id, stop_tick);
    let heard = async {
        while !cluster.nodes.with(|nodes| nodes.has_quorum(continues)) {
            pause(LAST_POINT_POLL).await;
        }
    };
    timeout(HEARTBEAT_WAIT_MAX, heard).await.is_ok()
}

async fn await_loss_of_quorum(cluster: &Cluster) {
    while !cluster.has_lost_quorum() {
        pause(LAST_POINT_POLL).await;
    }
}

/// The stop has ended these tasks, but a point needs leaders.
async fn keep_replicas_running(node: &NodeContext) {
    let (cluster, router) = (|| node.cluster.clone(), || Arc::clone(&node.router));
    tokio::join!(
        cluster::send_ticks(cluster(), router()),
        cluster::report_leaders(cluster(), router()),
        cluster::discover_leaders(cluster(), router()),
    );
}
