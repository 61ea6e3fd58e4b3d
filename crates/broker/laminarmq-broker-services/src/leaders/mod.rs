//! Transfers the leadership of partitions to their preferred replicas: the first ones, as in Kafka.

pub mod task;

use super::RequestContext;
use super::security::access::{self, Permit, op};
use laminarmq_broker_node::cluster::{Cluster, Transfer};
use laminarmq_broker_node::limits::{LEADER_TRANSFER_WAIT_MAX, LEADER_TRANSFERS_MAX};
use laminarmq_metadata::TopicPartition;
use laminarmq_types::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::timeout;

/// Returns the leader of a partition and the transfer to request from it, if the preferred replica is an in-sync follower with a
/// working disk.
pub(crate) fn possible_transfer(
    cluster: &Cluster,
    partition: &TopicPartition,
) -> Option<(NodeId, Transfer)> {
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
    let is_slow = || cluster.slow_nodes().contains(&preferred);
    (is_in_sync && !is_slow()).then_some((node, (partition.group, preferred)))
}

/// Transfers these partitions now, if their preferred replicas are in sync, and waits for the new leaders.
pub async fn elect(
    context: RequestContext<'_>,
    _: Permit<op::Alter, access::Cluster>,
    partitions: &[&TopicPartition],
) {
    let cluster = &context.node.cluster;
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
                .request_transfers(&context.node.router, leader, transfers)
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
