//! Lowers the consumer groups of partitions that may have lost records in a power loss. Their leaders take no batches until then.

use crate::{NodeContext, reconciliation};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::common_level;
use laminarmq_broker_node::limits::TICK;
use laminarmq_coordinator::groups::{EndOffsets, OffsetKey};
use laminarmq_replica::GroupId;
use laminarmq_shard::{Input, PartitionStatus};
use laminarmq_types::features::Feature;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Runs until the broker stops.
pub async fn run(node: Arc<NodeContext>) {
    loop {
        node.router.awaiting_groups.notified().await;
        while !lower_groups(&node).await {
            pause(TICK).await;
        }
    }
}

/// Returns once no partition that this node leads waits for its groups.
pub async fn wait_until_lowered(node: &NodeContext) {
    while !waiting(node).is_empty() {
        pause(TICK).await;
    }
}

fn waiting(node: &NodeContext) -> BTreeMap<GroupId, PartitionStatus> {
    let statuses = node.router.status().into_iter();
    statuses
        .filter(|(_, status)| status.awaits_groups)
        .collect()
}

/// Makes one attempt for all partitions that wait. Returns whether it has succeeded.
pub async fn lower_groups(node: &NodeContext) -> bool {
    let waiting = waiting(node);
    if waiting.is_empty() {
        return true;
    }
    let ends = ends_of(node, &waiting);
    // The metadata may not have a new partition yet.
    let is_complete = ends.len() == waiting.len();
    // Coordinators of an earlier version never confirm the request.
    let is_mixed = common_level(&node.cluster).is_ok_and(|level| !level.has(Feature::Restores));
    if !reconciliation::lower_groups(node, ends.values().copied().collect::<EndOffsets>()).await
        && !is_mixed
    {
        tracing::warn!(
            partitions = waiting.len(),
            "partitions with flush=os take no records after a power loss, because the offsets of their groups cannot be lowered; \
             `laminarmq cluster health` names the nodes that `__consumer_offsets` needs"
        );
        return false;
    }
    for group in ends.into_keys() {
        if let Some(shard) = node.router.shard_of(group) {
            // If the shard has stopped, so does the node.
            let _ = node
                .router
                .send(shard, Input::GroupsLowered(group, waiting[&group].epoch))
                .await;
        }
    }
    is_complete
}

fn ends_of(
    node: &NodeContext,
    waiting: &BTreeMap<GroupId, PartitionStatus>,
) -> BTreeMap<GroupId, (OffsetKey, i64)> {
    let image = node.image();
    let mut ends = BTreeMap::new();
    for topic in image.topics().map(|image| &image.topic) {
        for (partition, placed) in (0..).zip(&topic.partitions) {
            if let Some(status) = waiting.get(&placed.group) {
                let key = OffsetKey {
                    topic: topic.id,
                    partition,
                };
                ends.insert(placed.group, (key, status.readable_end.get().cast_signed()));
            }
        }
    }
    ends
}
