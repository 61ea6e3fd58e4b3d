//! Lowers the consumer groups of partitions that may have lost records in a power loss. Their leaders take no batches until then.

use crate::{NodeContext, reconciliation};
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::{PROPOSE_WAIT_MAX, TICK};
use laminarmq_coordinator::groups::{EndOffsets, OffsetKey};
use laminarmq_replica::{GroupId, Term};
use laminarmq_shard::{Input, PartitionStatus};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// Interval of the looks at the statuses, while clients may wait.
const STATUS_INTERVAL: Duration = Duration::from_millis(10);

/// Runs until the broker stops.
pub async fn run(node: Arc<NodeContext>) {
    loop {
        node.router.awaiting_groups.notified().await;
        while !lower_groups(&node).await {
            pause(TICK).await;
        }
    }
}

/// Waits a limited time for the partitions that this node leads.
pub async fn wait_for_leaders(node: &NodeContext) {
    let lowered = async {
        while !waiting(node).is_empty() {
            pause(STATUS_INTERVAL).await;
        }
    };
    let _ = timeout(PROPOSE_WAIT_MAX, lowered).await;
}

/// Returns once each partition that may have lost records has its groups lowered, or has a leader on another node.
pub async fn wait_until_settled(node: &NodeContext) {
    while (node.router.status().iter()).any(|(_, status)| status.awaits_groups) {
        pause(TICK).await;
    }
}

/// The partitions that wait, that this node leads, and whose end is known.
fn waiting(node: &NodeContext) -> BTreeMap<GroupId, PartitionStatus> {
    let statuses = node.router.status().into_iter();
    statuses
        .filter(|(_, status)| {
            status.awaits_groups && status.leads && status.high_watermark.is_some()
        })
        .collect()
}

/// Makes one attempt for all partitions that wait. Returns whether it has succeeded.
async fn lower_groups(node: &NodeContext) -> bool {
    let waiting = waiting(node);
    if waiting.is_empty() {
        return true;
    }
    let ends = ends_of(node, &waiting);
    // The metadata may not have a new partition yet.
    let is_complete = ends.len() == waiting.len();
    if !reconciliation::lower_groups(node, ends.values().copied().collect::<EndOffsets>()).await {
        tracing::warn!(
            partitions = waiting.len(),
            "partitions with flush=os take no records after a power loss, because the offsets of their groups cannot be \
             lowered; `laminarmq cluster health` names the nodes that `__consumer_offsets` needs"
        );
        return false;
    }
    resume(
        node,
        ends.into_keys()
            .map(|group| (group, waiting[&group].epoch))
            .collect(),
    )
    .await;
    is_complete
}

/// Returns once the statuses show it, so that no later attempt lowers groups that have read on.
async fn resume(node: &NodeContext, terms: BTreeMap<GroupId, Term>) {
    for (group, term) in &terms {
        if let Some(shard) = node.router.shard_of(*group) {
            // If the shard has stopped, so does the node.
            let _ = (node.router.send(shard, Input::GroupsLowered(*group, *term))).await;
        }
    }
    while (waiting(node).iter()).any(|(group, status)| terms.get(group) == Some(&status.epoch)) {
        pause(STATUS_INTERVAL).await;
    }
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
