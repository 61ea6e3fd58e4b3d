//! Keeps the state of idempotent producers within its share of the memory, and reports what that takes. The partitions decide;
//! see [`ProducerShare`].

use crate::NodeContext;
use laminarmq_broker_node::limits::{
    PRODUCER_MEMORY_BYTES, PRODUCERS_CHECK_INTERVAL, PRODUCERS_LOG_INTERVAL,
};
use laminarmq_replica::PRODUCER_BYTES_MAX;
use laminarmq_shard::{Input, ProducerShare};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Runs the check periodically until the broker stops.
pub async fn run(context: Arc<NodeContext>) {
    let bytes_max = memory_bytes_max(&context);
    let share = Arc::new(ProducerShare::new(bytes_max / PRODUCER_MEMORY_BYTES));
    let metrics = &context.metrics.producer_memory;
    metrics.set_limit(bytes_max);
    let mut evictions = Unlogged::default();
    let mut rejections = Unlogged::default();
    let mut ticks = interval(PRODUCERS_CHECK_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks.tick().await;
    // The shards report after each check. Until they have, the usage would look as if there were no producers.
    check_shards(&context, &share).await;
    loop {
        ticks.tick().await;
        let partitions = check_shards(&context, &share).await;
        let usage = share.take_usage();
        let now = context.env.monotonic();
        context
            .monitoring
            .rejects_producers
            .store(share.is_pool_full(), Ordering::Relaxed);
        context
            .disk
            .space
            .keep_room_for_checkpoints(partitions, || log_bytes(&context));
        let bytes = usage.producers * PRODUCER_MEMORY_BYTES;
        metrics.record(bytes, usage.evictions, usage.rejections);
        if let Some(producers) = evictions.add(usage.evictions, now) {
            tracing::info!(
                producers,
                bytes,
                bytes_max,
                "evicted idle idempotent producers to stay within their share of --memory; they can continue to write"
            );
        }
        if let Some(batches) = rejections.add(usage.rejections, now) {
            tracing::warn!(
                batches,
                bytes,
                bytes_max,
                "rejected batches of new idempotent producers, because the node has as many as its memory and disk allow; \
                 clients retry until others are idle. Reuse producers in the applications, or add memory or disk space"
            );
        }
    }
}

/// The share of the memory, unless a trim could not write so many producers to the disk.
fn memory_bytes_max(context: &NodeContext) -> u64 {
    let of_disk = context.disk.space.producer_bytes_max();
    let of_disk = of_disk.map(|bytes| bytes / PRODUCER_BYTES_MAX as u64 * PRODUCER_MEMORY_BYTES);
    context
        .memory
        .producer_bytes
        .min(of_disk.unwrap_or(u64::MAX))
}

/// The size of all logs of topics on this node.
fn log_bytes(context: &NodeContext) -> u64 {
    let image = context.image();
    let partitions = image.topics().flat_map(|topic| &topic.topic.partitions);
    let routes = partitions.filter_map(|partition| context.router.route(partition.group));
    routes.map(|route| route.watch.status().log_bytes).sum()
}

/// Returns the number of replicas on this node.
async fn check_shards(context: &NodeContext, share: &Arc<ProducerShare>) -> u64 {
    let shards = context.router.shards();
    let partitions = shards.iter().map(|shard| shard.partitions as u64).sum();
    share.divide_among(partitions);
    for shard in 0..shards.len() {
        // An error means that the broker is shutting down.
        if let Ok(permit) = context.router.reserve(shard).await {
            let share = Arc::clone(share);
            let now = context.env.monotonic();
            permit.send(Input::LimitProducers { share, now });
        }
    }
    partitions
}

/// Sums events, so that they are logged at most once in [`PRODUCERS_LOG_INTERVAL`].
#[derive(Debug, Default)]
struct Unlogged {
    count: u64,
    next_line: Duration,
}

impl Unlogged {
    /// Returns the number of events to log now, if any.
    fn add(&mut self, count: u64, now: Duration) -> Option<u64> {
        self.count += count;
        if self.count == 0 || now < self.next_line {
            return None;
        }
        self.next_line = now.saturating_add(PRODUCERS_LOG_INTERVAL);
        Some(std::mem::take(&mut self.count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_summed_between_log_lines() {
        let (mut events, start) = (Unlogged::default(), Duration::ZERO);
        assert_eq!(events.add(0, start), None);
        assert_eq!(events.add(1, start), Some(1));
        assert_eq!(events.add(2, start), None);
        assert_eq!(events.add(3, start), None);
        assert_eq!(events.add(0, PRODUCERS_LOG_INTERVAL), Some(5));
    }
}
