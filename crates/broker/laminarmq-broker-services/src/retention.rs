//! Retention: periodically asks every partition to delete expired records.
//!
//! The leader decides: a deletion is an entry in the log, so all replicas delete the same records.
//! Partitions are processed one at a time, which keeps the load on other requests low.

use crate::partitions::PartitionService;
use crate::{NodeContext, RequestContext};
use std::sync::Arc;
use tokio::time::{MissedTickBehavior, interval};

/// Runs the check periodically until the broker stops.
pub async fn run(context: Arc<NodeContext>) {
    let mut ticks = interval(context.config.retention_check);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        check_all(&context).await;
    }
}

async fn check_all(context: &NodeContext) {
    let image = context.image();
    let service = PartitionService::new(RequestContext::internal(context), &image);
    for topic in image.topics() {
        let (name, retention) = (&topic.topic.name, topic.settings.retention_in_effect());
        for (number, partition) in topic.topic.partitions.iter().enumerate() {
            match service.retain(name, partition.group, retention).await {
                Ok(Some(start)) => {
                    tracing::info!(topic = name, partition = number, %start, "deleted expired records; `start` is the new log start offset");
                }
                Ok(None) => {}
                // The partition was deleted or has no leader. The next check handles it.
                Err(error) => {
                    tracing::debug!(topic = name, partition = number, %error, "cannot delete expired records, retrying at the next check");
                }
            }
        }
    }
}
