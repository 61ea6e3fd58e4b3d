//! How far a group is behind the ends of its partitions.
//!
//! The topics of a group are those in which it has a committed offset, or a member has a partition. All their partitions count.

use super::{GroupOverview, SHARE_PROTOCOL, assigned_partitions};
use laminarmq_metadata::Image;
use laminarmq_replica::{GroupId, Offset};
use laminarmq_types::lag::read_position;
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupLag {
    pub group: String,
    pub members: usize,
    /// A share group has no topics here: only the leaders of its partitions know its lag.
    pub is_share_group: bool,
    /// All partitions of each of its topics that exists, by the name of the topic.
    pub topics: BTreeMap<String, Vec<PartitionLag>>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PartitionLag {
    pub committed: Option<u64>,
    /// The end offset minus the committed one, as kafka_exporter has it. `None` unless both are known.
    pub after_commit: Option<u64>,
    /// The records from the [`read_position`] on. `None` if the end offset is unknown.
    pub unread: Option<u64>,
}

impl PartitionLag {
    fn new(committed: Option<u64>, [start, end]: [Option<Offset>; 2]) -> Self {
        let start = start.map_or(0, Offset::get);
        let end = end.map(Offset::get);
        Self {
            committed,
            after_commit: end
                .zip(committed)
                .map(|(end, committed)| end.saturating_sub(committed)),
            unread: end.map(|end| end - read_position(committed, start, end)),
        }
    }
}

impl GroupLag {
    /// `bounds` returns the start and the end offset of a partition, as far as they are known.
    pub fn of(
        overview: GroupOverview,
        image: &Image,
        bounds: impl Fn(GroupId) -> [Option<Offset>; 2],
    ) -> Self {
        let description = &overview.description;
        let mut committed = BTreeMap::<&str, BTreeMap<i32, u64>>::new();
        for (key, offset) in &overview.offsets {
            if let (Some(topic), Ok(offset)) =
                (image.topic_by_id(key.topic), u64::try_from(*offset))
            {
                let offsets = committed.entry(&topic.topic.name).or_default();
                offsets.insert(key.partition, offset);
            }
        }
        // Other protocols have other formats of their assignments.
        let consumers = description
            .members
            .iter()
            .filter(|_| description.protocol_type == "consumer");
        for (topic, partitions) in
            consumers.flat_map(|member| assigned_partitions(&member.assignment))
        {
            if !partitions.is_empty() {
                committed.entry(topic).or_default();
            }
        }
        let topics = committed.into_iter().filter_map(|(name, offsets)| {
            let partitions = (0..).zip(&image.topic(name)?.topic.partitions);
            let lags = partitions.map(|(number, placed)| {
                PartitionLag::new(offsets.get(&number).copied(), bounds(placed.group))
            });
            Some((name.to_owned(), lags.collect()))
        });
        Self {
            topics: topics.collect(),
            members: description.members.len(),
            is_share_group: description.protocol_type == SHARE_PROTOCOL,
            group: overview.group,
        }
    }

    /// Removes the topics without a committed offset, unless they are permitted. A member can name any topic in an assignment.
    pub fn retain_assigned(&mut self, is_permitted: impl Fn(&str) -> bool) {
        let has_commit = |partitions: &[PartitionLag]| {
            partitions
                .iter()
                .any(|partition| partition.committed.is_some())
        };
        self.topics
            .retain(|name, partitions| has_commit(partitions) || is_permitted(name));
    }

    /// The sum of [`PartitionLag::unread`]. `None` if a part is unknown, and for a share group.
    pub fn unread(&self) -> Option<u64> {
        let partitions = self.topics.values().flatten();
        let sum: Option<u64> = partitions.map(|partition| partition.unread).sum();
        sum.filter(|_| !self.is_share_group)
    }

    /// The sum of [`PartitionLag::after_commit`] over the partitions with a committed offset. Without any, it is [`Self::unread`].
    pub fn after_commits(&self) -> Option<u64> {
        let partitions = self.topics.values().flatten();
        let mut committed = partitions
            .filter(|partition| partition.committed.is_some())
            .peekable();
        match committed.peek() {
            Some(_) if !self.is_share_group => {
                committed.map(|partition| partition.after_commit).sum()
            }
            _ => self.unread(),
        }
    }
}
