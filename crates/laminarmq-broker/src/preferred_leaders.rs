//! Returns the leadership of partitions to their preferred replicas.
//!
//! The preferred replica is the first one of a partition, as in Kafka; placement spreads these evenly over the nodes. Each node
//! decides for the partitions that it leads, so nothing is stored, and the metadata group is not involved.

use crate::cluster::{Cluster, Transfer};
use crate::context::Context;
use crate::limits::{LEADER_REBALANCE_EVERY, LEADER_TRANSFER_WAIT_MAX, LEADER_TRANSFERS_MAX};
use laminarmq_core::ids::NodeId;
use laminarmq_core::metadata::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// Returns the leader of a partition and the transfer to request from it, if the preferred replica is an in-sync follower.
fn possible_transfer(cluster: &Cluster, partition: &TopicPartition) -> Option<(NodeId, Transfer)> {
    if partition.moving.is_some() {
        return None;
    }
    let preferred = NodeId::new(partition.nodes.first()?.cast_signed())?;
    let leader = cluster.leaders.of(partition.group)?;
    let node = leader.node.filter(|node| *node != preferred)?;
    let is_in_sync = cluster
        .leaders
        .isr(partition.group, leader)?
        .contains(&preferred);
    is_in_sync.then_some((node, (partition.group, preferred)))
}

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
pub(crate) async fn run(context: Arc<Context>) {
    let (Some(cluster), Some(delay)) = (&context.cluster, context.config.leader_rebalance_delay)
    else {
        return;
    };
    let mut stopping = context.stopping.clone();
    let mut candidates = Candidates::default();
    let mut ticks = interval(LEADER_REBALANCE_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            _ = stopping.wait_for(|stop| *stop) => return,
        }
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

/// Transfers these partitions now, if their preferred replicas are in sync, and waits for the new leaders.
pub(crate) async fn elect(context: &Context, partitions: &[&TopicPartition]) {
    let Some(cluster) = &context.cluster else {
        return;
    };
    let mut by_leader = BTreeMap::<_, BTreeSet<_>>::new();
    for partition in partitions {
        if let Some((leader, transfer)) = possible_transfer(cluster, partition) {
            by_leader.entry(leader).or_default().insert(transfer);
        }
    }
    for (leader, transfers) in by_leader {
        for transfers in Vec::from_iter(transfers).chunks(LEADER_TRANSFERS_MAX) {
            let mut changes = cluster.leaders.changes();
            cluster
                .request_transfers(&context.router, leader, transfers)
                .await;
            let is_done = |(group, to): &Transfer| cluster.leaders.node(*group) == Some(*to);
            let waiting = async {
                while !transfers.iter().all(is_done) && changes.changed().await.is_ok() {}
            };
            // The caller finds out which transfers have failed.
            let _ = timeout(LEADER_TRANSFER_WAIT_MAX, waiting).await;
        }
    }
}

#[cfg(test)]
mod tests;
