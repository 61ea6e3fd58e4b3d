//! Consumer group metrics, with the names of kafka_exporter.
//!
//! Based on the overview that the group coordinators provide, converted to a [`GroupSnapshot`] with topic names.

use super::exposition::{Exposition, Kind, Labels};
use super::partitions::Partitions;
use laminarmq_core::groups::GroupOverview;
use laminarmq_core::metadata::Image;
use std::collections::BTreeMap;

/// Snapshot of a group.
#[derive(Debug, Clone, Default)]
pub(crate) struct GroupSnapshot {
    pub(crate) name: String,
    pub(crate) members: usize,
    /// Committed offsets by topic and partition.
    pub(crate) committed: BTreeMap<String, BTreeMap<u32, u64>>,
}

impl GroupSnapshot {
    /// Offsets of deleted topics are omitted.
    pub(crate) fn of(overview: GroupOverview, image: &Image) -> Self {
        let mut committed = BTreeMap::<String, BTreeMap<u32, u64>>::new();
        for (key, offset) in overview.offsets {
            let topic = image.topic_by_id(key.topic);
            let (Some(topic), Ok(partition), Ok(offset)) =
                (topic, u32::try_from(key.partition), u64::try_from(offset))
            else {
                continue;
            };
            let name = topic.topic.name.clone();
            committed.entry(name).or_default().insert(partition, offset);
        }
        Self {
            name: overview.group,
            members: overview.description.members.len(),
            committed,
        }
    }
}

/// Offsets of one group in one topic.
struct Consumed {
    labels: Labels,
    /// Labels, committed offset and lag of each partition of the topic.
    rows: Vec<(Labels, Option<u64>, Option<u64>)>,
}

/// `None` means that the groups are unknown at the moment, not that there are none.
pub(crate) fn write(
    groups: Option<&[GroupSnapshot]>,
    partitions: &Partitions,
    out: &mut Exposition,
) {
    let mut count = out.family(
        "laminarmq_groups",
        Kind::Gauge,
        "Consumer groups that this node coordinates.",
    );
    if let Some(groups) = groups {
        count.sample(&Labels::NONE, groups.len());
    }
    let groups = groups.unwrap_or_default();
    let mut members = out.family(
        "kafka_consumergroup_members",
        Kind::Gauge,
        "Members of the group.",
    );
    for group in groups {
        let labels = Labels::of(&[("consumergroup", &group.name)]);
        members.sample(&labels, group.members);
    }
    let consumed: Vec<Consumed> = groups
        .iter()
        .flat_map(|group| consumed(group, partitions))
        .collect();
    // Partitions without a committed offset, in topics that have some, are reported as -1.
    let or_minus_one = |value: &Option<u64>| value.map_or(-1, i128::from);
    let mut family = out.family(
        "kafka_consumergroup_current_offset",
        Kind::Gauge,
        "Committed offset; -1 if there is none.",
    );
    for (labels, committed, _) in consumed.iter().flat_map(|topic| &topic.rows) {
        family.sample(labels, or_minus_one(committed));
    }
    let mut family = out.family(
        "kafka_consumergroup_lag",
        Kind::Gauge,
        "High watermark minus committed offset, at least 0; -1 if there is no committed offset.",
    );
    for (labels, _, lag) in consumed.iter().flat_map(|topic| &topic.rows) {
        family.sample(labels, or_minus_one(lag));
    }
    let mut family = out.family(
        "kafka_consumergroup_current_offset_sum",
        Kind::Gauge,
        "Sum of the group's committed offsets in the topic.",
    );
    for topic in &consumed {
        let sum: u64 = topic.rows.iter().filter_map(|row| row.1).sum();
        family.sample(&topic.labels, sum);
    }
    let mut family = out.family(
        "kafka_consumergroup_lag_sum",
        Kind::Gauge,
        "Sum of the group's lag in the topic.",
    );
    for topic in &consumed {
        let sum: u64 = topic.rows.iter().filter_map(|row| row.2).sum();
        family.sample(&topic.labels, sum);
    }
}

/// Returns the existing topics in which the group has committed offsets.
fn consumed(group: &GroupSnapshot, partitions: &Partitions) -> Vec<Consumed> {
    let topic = |(topic, committed): (&String, &BTreeMap<u32, u64>)| {
        let count = partitions.partition_count(topic)?;
        let name = ("consumergroup", group.name.as_str());
        let row = |partition: u32| {
            let offset = committed.get(&partition).copied();
            let end = partitions.high_watermark(topic, partition);
            // If the log lost its end, the committed offset can exceed the high watermark. The lag is 0 then.
            let lag = offset.zip(end).map(|(at, end)| end.saturating_sub(at));
            let number = partition.to_string();
            let labels = Labels::of(&[name, ("topic", topic), ("partition", &number)]);
            (labels, offset, lag)
        };
        Some(Consumed {
            labels: Labels::of(&[name, ("topic", topic)]),
            rows: (0..count).map(row).collect(),
        })
    };
    group.committed.iter().filter_map(topic).collect()
}
