//! Lists the logs that a node may have.

use laminarmq_metadata::Image;
use laminarmq_replica::GroupId;
use laminarmq_types::ids::METADATA_GROUP;
use laminarmq_types::topic_names::METADATA_TOPIC;

/// The topic, the number and the Raft group of the metadata and of each partition.
pub(crate) fn all_logs(image: &Image) -> Vec<(&str, u32, GroupId)> {
    let mut logs = vec![(METADATA_TOPIC, 0, METADATA_GROUP)];
    for topic in image.topics().map(|image| &image.topic) {
        let partitions = (0..).zip(&topic.partitions);
        logs.extend(partitions.map(|(number, placed)| (&*topic.name, number, placed.group)));
    }
    logs
}
