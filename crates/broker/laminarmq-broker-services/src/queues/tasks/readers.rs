//! Finds out how far consumer groups have read the queues, so that a nearly full disk deletes no finished job that one still needs.
//!
//! - A group counts in all partitions of a queue in which it has a committed offset or an assignment. Where it has not committed,
//!   it has read nothing.
//! - The positions are known only if the coordinators of all partitions of `__consumer_offsets` have responded. Otherwise no record
//!   counts as read.

use crate::queues::limits::{CHECK_INTERVAL, CHECK_WAIT_MAX};
use crate::queues::read_positions::UnreadFrom;
use crate::{Caller, NodeContext, RequestContext, metadata};
use futures_util::future::join_all;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::control::{ControlError, Request};
use laminarmq_control::usage::{ReadPositions, UsageRequest};
use laminarmq_coordinator::groups::{GroupError, GroupLag};
use laminarmq_metadata::Image;
use laminarmq_types::topic_names::GROUPS_TOPIC;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::timeout;

/// Runs until the broker stops.
pub async fn follow_readers(node: Arc<NodeContext>) {
    loop {
        let mut known = None;
        if node.queues.budget.is_short_of(&*node.disk.space) {
            known = timeout(CHECK_WAIT_MAX, of_cluster(&node))
                .await
                .ok()
                .flatten();
        }
        node.queues
            .read_positions
            .replace(known.unwrap_or_default());
        pause(CHECK_INTERVAL).await;
    }
}

/// `None`: there is no queue, or the offsets of some groups are unknown.
async fn of_cluster(node: &NodeContext) -> Option<UnreadFrom> {
    let image = node.image();
    let mut unread_from = without_readers(&image);
    if unread_from.is_empty() {
        return None;
    }
    let groups_topic = image.topic(GROUPS_TOPIC).into_iter();
    let stores = groups_topic.flat_map(|topic| &topic.topic.partitions);
    let mut missing = BTreeSet::new();
    let mut coordinators = BTreeSet::new();
    for partition in stores {
        let (leader, _) = metadata::leader(RequestContext::internal(node), partition.group)?;
        coordinators.insert(leader);
        missing.insert(partition.group.get());
    }
    let queries = Vec::from_iter(coordinators.into_iter().map(|id| ask(node, id)));
    for positions in join_all(queries).await {
        let positions = positions?;
        missing.retain(|partition| !positions.coordinated.contains(partition));
        for (partition, offset) in &mut unread_from {
            // The other node may not know the queue yet.
            let reported = positions.unread_from.get(partition).copied();
            *offset = reported.unwrap_or(0).min(*offset);
        }
    }
    missing.is_empty().then_some(unread_from)
}

async fn ask(node: &NodeContext, coordinator: i32) -> Option<ReadPositions> {
    if coordinator == node.node_id {
        return of_node(node).await.ok();
    }
    let request = Request::Usage(UsageRequest::ReadPositions).encode();
    let context = RequestContext::new(node, &Caller::RELAYED_BROKER);
    let response = context.exchange(coordinator, request).await.ok()?;
    let response: Result<_, ControlError> = serde_json::from_slice(&response).ok()?;
    response.ok()
}

/// The positions of the groups that this node coordinates.
pub(crate) async fn of_node(node: &NodeContext) -> Result<ReadPositions, GroupError> {
    let served = node.groups.served_groups().await?;
    let image = node.image();
    let mut positions = ReadPositions {
        coordinated: served.iter().map(|groups| groups.partition.get()).collect(),
        unread_from: without_readers(&image),
    };
    for overview in served.into_iter().flat_map(|served| served.groups) {
        for (name, lags) in GroupLag::of(overview, &image, |_| [None; 2]).topics {
            let queue = image.queue(&name).into_iter();
            for (partition, lag) in queue.flat_map(|queue| &queue.topic.partitions).zip(lags) {
                let offset = positions
                    .unread_from
                    .entry(partition.group.get())
                    .or_default();
                *offset = lag.committed.unwrap_or(0).min(*offset);
            }
        }
    }
    Ok(positions)
}

/// The positions in all queues if no group reads them.
fn without_readers(image: &Image) -> UnreadFrom {
    let queues = image
        .topics()
        .filter(|topic| topic.settings.queue.is_declared);
    let partitions = queues.flat_map(|queue| &queue.topic.partitions);
    partitions
        .map(|partition| (partition.group.get(), u64::MAX))
        .collect()
}
