//! Tells the keeper of the disk how many tiered partitions this node has.

use crate::NodeContext;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::SPACE_CHECK_INTERVAL;
use std::convert::Infallible;

pub(super) async fn keep(node: &NodeContext) -> Infallible {
    loop {
        node.disk.space.keep_room_for_tiers(tiered_replicas(node));
        pause(SPACE_CHECK_INTERVAL).await;
    }
}

fn tiered_replicas(node: &NodeContext) -> usize {
    let image = node.image();
    let tiered = image
        .topics()
        .filter(|topic| topic.settings.tiering.is_enabled);
    let partitions = tiered.flat_map(|topic| &topic.topic.partitions);
    partitions
        .filter(|partition| node.router.route(partition.group).is_some())
        .count()
}
