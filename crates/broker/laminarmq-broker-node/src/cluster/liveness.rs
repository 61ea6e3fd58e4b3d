//! Drives the election timers and detects unreachable nodes.
//!
//! - All shards receive the same ticks. A shard whose queue is full misses the tick, and its election timers
//!   run late.
//! - A node that is alone has no elections, so its ticks are rare unless a transaction or a repair needs them.
//! - A node sends a heartbeat to every other node at the heartbeat interval, as long as each of its shards
//!   processes ticks, however late. This one heartbeat covers all quiesced (idle) groups.
//! - A node is unreachable if no heartbeat was received from it for `NODE_TIMEOUT_TICKS`. Each tick carries the
//!   unreachable nodes, and the shards unquiesce the groups that have a replica there.

use super::Cluster;
use crate::base::routing::Router;
use crate::limits::{HEARTBEAT_TICKS, IDLE_TICK, TICK};
use laminarmq_shard::Input;
use std::sync::Arc;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// Sends ticks to the shards and heartbeats to the other nodes.
pub async fn run(cluster: Cluster, router: Arc<Router>) {
    let Cluster {
        liveness, peers, ..
    } = &cluster;
    let mut ticks = interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut sent = vec![0; router.shard_count()];
    let mut seen = sent.clone();
    loop {
        ticks.tick().await;
        if cluster.is_alone() && !liveness.take_demand() {
            let _ = timeout(IDLE_TICK, cluster.wait_for_others()).await;
            // The shards get the time to process this tick before the next decision.
            ticks.reset();
        }
        let now = liveness.advance();
        let has_heartbeat = now.is_multiple_of(HEARTBEAT_TICKS.into())
            && liveness.all_make_progress(&sent, &mut seen);
        let unreachable = liveness.unreachable_nodes();
        for (shard, sent) in sent.iter_mut().enumerate() {
            if let Ok(place) = router.try_reserve(shard) {
                place.send(Input::Tick {
                    unreachable: Arc::clone(&unreachable),
                });
                *sent += 1;
            }
        }
        if has_heartbeat {
            peers.send_heartbeats();
        }
    }
}
