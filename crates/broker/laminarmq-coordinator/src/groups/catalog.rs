//! What a coordinator needs from the cluster metadata to assign partitions.

use super::record::OffsetKey;
use super::timing::GroupTiming;
use laminarmq_kafka::Uuid;
use laminarmq_metadata::Image;
use laminarmq_metadata::topics::Resource;

/// A snapshot of the topics and the group configs. It may be older than the one that an earlier coordinator had.
pub trait Catalog: Send + Sync {
    fn shape(&self, topic: &str) -> Option<TopicShape>;
    fn name_of(&self, topic: Uuid) -> Option<&str>;
    /// The racks that have a replica of the partition.
    fn racks(&self, partition: OffsetKey) -> Vec<&str>;
    fn timing(&self, group: &str) -> GroupTiming;
    fn share_timing(&self, group: &str) -> GroupTiming;
    /// The id of the declared queue with this name.
    fn queue(&self, name: &str) -> Option<Uuid>;

    /// Whether the topic has `expiry.suspended`.
    fn is_expiry_suspended(&self, _topic: Uuid) -> bool {
        false
    }

    fn has(&self, key: OffsetKey) -> bool {
        let shape = self.name_of(key.topic).and_then(|name| self.shape(name));
        shape.is_some_and(|it| it.has(key.partition))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicShape {
    pub id: Uuid,
    pub partitions: usize,
}

impl TopicShape {
    pub(super) fn has(self, partition: i32) -> bool {
        usize::try_from(partition).is_ok_and(|it| it < self.partitions)
    }

    pub(crate) fn keys(self) -> impl Iterator<Item = OffsetKey> {
        (0..).take(self.partitions).map(move |partition| OffsetKey {
            topic: self.id,
            partition,
        })
    }
}

impl Catalog for Image {
    fn shape(&self, topic: &str) -> Option<TopicShape> {
        let topic = &self.topic(topic)?.topic;
        Some(TopicShape {
            id: topic.id,
            partitions: topic.partitions.len(),
        })
    }

    fn name_of(&self, topic: Uuid) -> Option<&str> {
        Some(&self.topic_by_id(topic)?.topic.name)
    }

    fn racks(&self, key: OffsetKey) -> Vec<&str> {
        let partition = self
            .topic_by_id(key.topic)
            .and_then(|it| it.topic.partition(key.partition));
        let nodes = partition.into_iter().flat_map(|it| &it.nodes);
        nodes
            .filter_map(|node| self.registry().rack_of(node.cast_signed()))
            .collect()
    }

    fn timing(&self, group: &str) -> GroupTiming {
        GroupTiming::of(
            "consumer",
            &self.configs_of(&Resource::Group(group.to_owned())),
        )
    }

    fn share_timing(&self, group: &str) -> GroupTiming {
        GroupTiming::of(
            "share",
            &self.configs_of(&Resource::Group(group.to_owned())),
        )
    }

    fn queue(&self, name: &str) -> Option<Uuid> {
        Image::queue(self, name).map(|it| it.topic.id)
    }

    fn is_expiry_suspended(&self, topic: Uuid) -> bool {
        self.topic_by_id(topic)
            .is_some_and(|it| it.settings.is_expiry_suspended)
    }
}
