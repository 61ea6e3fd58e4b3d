//! Tells the keeper of the disk how many tiered partitions this node has, and how large they are.

use crate::NodeContext;
use laminarmq_broker_node::base::env::pause;
use laminarmq_broker_node::limits::SPACE_CHECK_INTERVAL;
use laminarmq_metadata::Image;
use laminarmq_replica::GroupId;
use laminarmq_types::limits::SHORT_DELETED_BYTES_MIN;
use std::convert::Infallible;

/// Follows the metadata without delay, because producers can fill a small disk within a second of a topic's creation.
pub(super) async fn keep(node: &NodeContext) -> Infallible {
    let mut images = node.image.clone();
    loop {
        let groups = tiered_groups(&images.borrow_and_update(), node.node_id.unsigned_abs());
        let routes = groups.iter().filter_map(|group| node.router.route(*group));
        let sizes = routes.map(|route| route.watch.status().log_bytes);
        // So much of each log may stay on the disk.
        let log_bytes = sizes
            .map(|bytes| bytes.saturating_sub(SHORT_DELETED_BYTES_MIN))
            .sum();
        node.disk.space.keep_room_for_tiers(groups.len(), log_bytes);
        tokio::select! {
            Ok(()) = images.changed() => {}
            () = pause(SPACE_CHECK_INTERVAL), if !groups.is_empty() => {}
            else => break,
        }
    }
    std::future::pending().await
}

fn tiered_groups(image: &Image, node: u32) -> Vec<GroupId> {
    let tiered = image
        .topics()
        .filter(|topic| topic.settings.tiering.is_enabled);
    let partitions = tiered.flat_map(|topic| &topic.topic.partitions);
    partitions
        .filter(|partition| partition.nodes.contains(&node))
        .map(|partition| partition.group)
        .collect()
}
