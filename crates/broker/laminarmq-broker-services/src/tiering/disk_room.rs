//! Tells the keeper of the disk how many tiered partitions this node has.

use crate::NodeContext;
use laminarmq_core::metadata::Image;
use std::convert::Infallible;

/// Follows the metadata without delay, because producers can fill a small disk within a second of a topic's creation.
pub(super) async fn keep(node: &NodeContext) -> Infallible {
    let mut images = node.image.clone();
    loop {
        let replicas = tiered_replicas(&images.borrow_and_update(), node.node_id.unsigned_abs());
        node.disk.space.keep_room_for_tiers(replicas);
        if images.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

fn tiered_replicas(image: &Image, node: u32) -> usize {
    let tiered = image
        .topics()
        .filter(|topic| topic.settings.tiering.is_enabled);
    let partitions = tiered.flat_map(|topic| &topic.topic.partitions);
    partitions
        .filter(|partition| partition.nodes.contains(&node))
        .count()
}
