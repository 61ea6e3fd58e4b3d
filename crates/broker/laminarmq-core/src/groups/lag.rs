//! How far a group is behind the ends of its partitions.

use super::{GroupOverview, SHARE_PROTOCOL};
use crate::metadata::Image;
use laminarmq_replica::{GroupId, Offset};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupLag {
    pub group: String,
    pub members: usize,
    /// A share group has no topics here: only the leaders of its partitions know its lag.
    pub is_share_group: bool,
    /// All partitions of each existing topic in which the group has a committed offset, by the name of the topic.
    pub topics: BTreeMap<String, Vec<PartitionLag>>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PartitionLag {
    pub committed: Option<u64>,
    /// `None` without a committed offset, or if the high watermark is unknown.
    pub lag: Option<u64>,
}

impl GroupLag {
    pub fn of(
        overview: GroupOverview,
        image: &Image,
        high_watermark: impl Fn(GroupId) -> Option<Offset>,
    ) -> Self {
        let mut topics = BTreeMap::<String, Vec<PartitionLag>>::new();
        for (key, offset) in overview.offsets {
            let (Some(topic), Ok(number), Ok(offset)) = (
                image.topic_by_id(key.topic),
                usize::try_from(key.partition),
                u64::try_from(offset),
            ) else {
                continue;
            };
            let (name, partitions) = (&topic.topic.name, &topic.topic.partitions);
            let rows = topics.entry(name.clone()).or_default();
            rows.resize(partitions.len(), PartitionLag::default());
            if let Some(partition) = partitions.get(number) {
                rows[number] = PartitionLag {
                    committed: Some(offset),
                    // If the log lost its end, the committed offset can exceed the high watermark.
                    lag: high_watermark(partition.group).map(|end| end.0.saturating_sub(offset)),
                };
            }
        }
        Self {
            group: overview.group,
            members: overview.description.members.len(),
            is_share_group: overview.description.protocol_type == SHARE_PROTOCOL,
            topics,
        }
    }
}
