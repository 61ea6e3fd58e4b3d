//! The input of an assignor.

use crate::groups::catalog::TopicShape;
use crate::groups::consumer_record::Partitions;
use laminarmq_types::limits::GROUP_PARTITIONS_MAX;
use std::collections::BTreeMap;

pub(in crate::groups) struct Subscriber<'a> {
    pub(in crate::groups) instance: Option<&'a str>,
    pub(in crate::groups) rack: Option<&'a str>,
    /// Its target so far.
    pub(in crate::groups) before: &'a Partitions,
}

pub(crate) struct SubscribedTopic {
    pub(crate) shape: TopicShape,
    /// Indexes of members, in ascending order. Not empty.
    pub(crate) subscribers: Vec<usize>,
}

impl SubscribedTopic {
    /// Those of the topics that exist, up to the limit of partitions. `by_name` has the subscribers of each.
    pub(crate) fn within_limit(
        group: &str,
        by_name: BTreeMap<&str, Vec<usize>>,
        shape_of: impl Fn(&str) -> Option<TopicShape>,
    ) -> Vec<Self> {
        let mut left = GROUP_PARTITIONS_MAX;
        let topics = by_name.into_iter().filter_map(|(topic, subscribers)| {
            let shape = shape_of(topic)?;
            let Some(rest) = left.checked_sub(shape.partitions) else {
                tracing::warn!(%group, topic, partitions_max = GROUP_PARTITIONS_MAX, "a topic is not assigned, because the topics of its group have grown beyond the limit of partitions; read it with another group");
                return None;
            };
            left = rest;
            Some(Self { shape, subscribers })
        });
        topics.collect()
    }
}
