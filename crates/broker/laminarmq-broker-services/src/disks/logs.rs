//! Lists the logs that a node may have.

use laminarmq_core::ids::METADATA_GROUP;
use laminarmq_core::metadata::Image;
use laminarmq_core::topics::METADATA_TOPIC;
use laminarmq_replica::GroupId;

/// The topic, the number and the Raft group of the metadata and of each partition.
pub(super) fn all_logs(image: &Image) -> Vec<(&str, u32, GroupId)> {
    let mut logs = vec![(METADATA_TOPIC, 0, METADATA_GROUP)];
    for topic in image.topics().map(|image| &image.topic) {
        let partitions = (0..).zip(&topic.partitions);
        logs.extend(partitions.map(|(number, placed)| (&*topic.name, number, placed.group)));
    }
    logs
}
