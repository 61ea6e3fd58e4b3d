//! Tells partitions the time when a lock, a lease, a backoff or a delay ends. Shards read no clock.

use crate::NodeContext;
use laminarmq_shard::{Input, QueueInput};
use std::sync::Arc;
use tokio::time::timeout;

/// Runs until the broker stops.
pub async fn send_clocks(node: Arc<NodeContext>) {
    let signals = &node.queues.signals;
    loop {
        let now = node.time.for_queues();
        while let Some(group) = signals.take_due_timer(now.steady) {
            if let Some(shard) = node.router.shard_of(group) {
                node.router
                    .send_result(shard, Input::Queue(group, Box::new(QueueInput::Clock(now))));
            }
        }
        let changed = signals.timers_changed.notified();
        match signals.next_timer() {
            Some(at) => timeout(at.saturating_sub(now.steady), changed)
                .await
                .unwrap_or_default(),
            None => changed.await,
        }
    }
}
