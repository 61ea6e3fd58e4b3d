//! Checks the free disk space periodically, whenever a write finds no space, and when another node reports its disk.

use laminarmq_broker_node::base::routing::Router;
use laminarmq_broker_node::base::supervisor::blocking;
use laminarmq_broker_node::cluster::Cluster;
use laminarmq_broker_node::disk::space::Space;
use laminarmq_broker_node::limits::{SPACE_CHECK_INTERVAL, SPACE_RETRY_EVERY};
use laminarmq_shard::Input;
use laminarmq_shard::space::{DiskSpace, Level};
use laminarmq_types::ids::NodeId;
use std::sync::Arc;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// Runs until the broker stops.
pub async fn run(space: Arc<Space>, router: Arc<Router>, cluster: Cluster) {
    // Minimum time between two checks, regardless of the number of requests for one.
    let mut pace = interval(SPACE_RETRY_EVERY);
    pace.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        pace.tick().await;
        cluster.rooms.set_spare_bytes(space.spare_bytes());

        // The appends of followers use up no budget, so only a check stops their leaders before the margin is gone.
        let is_filling = space.level() == Level::Open && space.is_nearly_full();
        let wait = if is_filling && !cluster.is_alone() {
            SPACE_RETRY_EVERY
        } else {
            SPACE_CHECK_INTERVAL
        };
        tokio::select! {
            _ = timeout(wait, space.volume().wake.notified()) => {}
            () = cluster.rooms.reported.notified() => {}
        }
        space.set_full_nodes(nodes_without_space(&cluster));
        let looking = Arc::clone(&space);
        // Runs on the pool for blocking work, because it may write the reserve.
        let Some(retry) = blocking(move || looking.check_free_space()).await else {
            return;
        };
        let is_full = space.level() != Level::Open;
        cluster.rooms.set_own(is_full);
        if !retry && !is_full {
            continue;
        }
        for shard in 0..router.shard_count() {
            if router.send(shard, Input::Room).await.is_err() {
                return;
            }
        }
    }
}

/// While a node is full, those that are down count too. Otherwise a leader would accept batches that no majority can store, and no
/// trim could be committed behind them.
fn nodes_without_space(cluster: &Cluster) -> Arc<[NodeId]> {
    let full = cluster.rooms.full(cluster.liveness.ticks());
    if full.is_empty() {
        return full;
    }
    full.iter().chain(&*cluster.nodes_down()).copied().collect()
}
