//! Tells the coordinators of this node where the partitions start, because an offset is kept as long as the record at it.

use crate::NodeContext;
use laminarmq_broker_engine::coordinators::ServiceRequest;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::cluster::LogBound;
use laminarmq_coordinator::groups::{LogStarts, OffsetKey};
use laminarmq_types::limits::GROUP_EXPIRY_INTERVAL;
use laminarmq_types::topic_names::{GROUPS_TOPIC, is_internal};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Runs until the broker stops.
pub async fn run(node: Arc<NodeContext>) {
    loop {
        pause(GROUP_EXPIRY_INTERVAL / 2).await;
        if node.image().topic(GROUPS_TOPIC).is_some() {
            let starts = Arc::new(collect(&node).await);
            node.groups
                .call(|reply| ServiceRequest::LogStarts(starts, reply))
                .await;
        }
    }
}

/// It leaves out the partitions that start at 0, and those whose start is unknown.
async fn collect(node: &NodeContext) -> LogStarts {
    let image = node.image();
    let mut keys = BTreeMap::new();
    for topic in image
        .topics()
        .map(|image| &image.topic)
        .filter(|topic| !is_internal(&topic.name))
    {
        for (partition, assignment) in (0..).zip(&topic.partitions) {
            keys.insert(
                assignment.group,
                OffsetKey {
                    topic: topic.id,
                    partition,
                },
            );
        }
    }
    let of_others = node
        .cluster
        .offsets(LogBound::Start, keys.keys().copied())
        .await;
    let starts = keys.into_iter().filter_map(|(group, key)| {
        let own =
            (node.router.route(group)).and_then(|route| LogBound::Start.of(&route.watch.status()));
        let start = own.max(of_others.get(&group).copied())?.get();
        (start > 0).then_some((key, start.cast_signed()))
    });
    starts.collect()
}
