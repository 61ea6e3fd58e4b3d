//! Returns the leadership of partitions to their preferred replicas.
//!
//! The preferred replica is the first one of a partition, as in Kafka; placement spreads these evenly over the nodes. Each node
//! decides for the partitions that it leads, so nothing is stored, and the metadata group is not involved.

use crate::NodeContext;
use crate::leaders::possible_transfer;
use laminarmq_broker_node::cluster::Transfer;
use laminarmq_broker_node::limits::{LEADER_REBALANCE_EVERY, LEADER_TRANSFERS_MAX};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// The time since which each transfer has been possible without interruption.
#[derive(Debug, Default)]
struct Candidates(BTreeMap<Transfer, Duration>);

impl Candidates {
    /// Returns the transfers to start now. One that fails waits for `delay` again.
    fn due(
        &mut self,
        possible: impl Iterator<Item = Transfer>,
        now: Duration,
        delay: Duration,
    ) -> Vec<Transfer> {
        let before = std::mem::take(&mut self.0);
        let mut due = Vec::new();
        for transfer in possible {
            let since = before.get(&transfer).copied().unwrap_or(now);
            if now.saturating_sub(since) >= delay && due.len() < LEADER_TRANSFERS_MAX {
                due.push(transfer);
            } else {
                self.0.insert(transfer, since);
            }
        }
        due
    }
}

/// Returns leaderships of this node periodically, until the broker stops.
pub async fn run(context: Arc<NodeContext>) {
    let cluster = &context.cluster;
    let Some(delay) = context.config.leader_rebalance_delay else {
        return;
    };
    let mut candidates = Candidates::default();
    let mut ticks = interval(LEADER_REBALANCE_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        cluster.wait_for_others().await;
        ticks.tick().await;
        let image = context.image();
        let partitions = image.topics().flat_map(|topic| &topic.topic.partitions);
        let possible = partitions.filter_map(|partition| possible_transfer(cluster, partition));
        let own =
            possible.filter_map(|(leader, transfer)| (leader == cluster.me).then_some(transfer));
        let due = candidates.due(own, context.env.monotonic(), delay);
        if !due.is_empty() {
            tracing::info!(
                partitions = due.len(),
                "returning the leadership of partitions to their preferred nodes"
            );
            cluster
                .request_transfers(&context.router, cluster.me, &due)
                .await;
        }
    }
}

#[cfg(test)]
mod tests;
