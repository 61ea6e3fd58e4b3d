//! Directs consumers to a replica in their own rack (KIP-392).

use laminarmq_broker_services::RequestContext;
use laminarmq_broker_services::metadata::{in_sync, leader};
use laminarmq_broker_services::security::access::{Permit, Topic, op};
use laminarmq_kafka::messages::fetch::{FetchPartition, PartitionData};
use laminarmq_metadata::Image;

/// Returns the response that names a follower instead of having records. `None` if the consumer has no rack, or that of this node.
pub(super) fn redirect(
    context: RequestContext<'_>,
    image: &Image,
    rack: &str,
    topic: Permit<op::Read, Topic<&str>>,
    wanted: &FetchPartition,
) -> Option<PartitionData> {
    let is_near = |node: i32| image.registry().rack_of(node) == Some(rack);
    if rack.is_empty() || is_near(context.node.node_id) {
        return None;
    }
    let partition = image.partition(topic.name(), wanted.partition)?;
    let leader =
        leader(context, partition.group).filter(|(node, _)| *node == context.node.node_id)?;
    let status = context.node.router.route(partition.group)?.watch.status();
    let (start, end) = (
        status.start_offset.0.cast_signed(),
        status.high_watermark?.0.cast_signed(),
    );
    let followers = in_sync(context, partition.group, leader);
    let follower = followers
        .iter()
        .find(|it| is_near(it.get()) && partition.target_nodes().contains(&it.number()))?;
    // The leader reports errors of the offset and the epoch itself.
    let is_current =
        wanted.current_leader_epoch < 0 || wanted.current_leader_epoch == leader.1.leader_epoch();
    // Only the leader reads the tier.
    let first_local = status.first_local_read.0.cast_signed();
    (is_current && (first_local..=end).contains(&wanted.fetch_offset)).then(|| PartitionData {
        high_watermark: end,
        last_stable_offset: end,
        log_start_offset: start,
        preferred_read_replica: follower.get(),
        ..PartitionData::default()
    })
}
