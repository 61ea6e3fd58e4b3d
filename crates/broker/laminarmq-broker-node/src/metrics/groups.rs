//! Consumer group metrics, with the names of kafka_exporter.

use super::exposition::{Exposition, Kind, Labels};
use laminarmq_coordinator::groups::{GroupLag, PartitionLag};

/// Offsets of one group in one topic.
struct Consumed {
    labels: Labels,
    /// Labels, committed offset and lag of each partition of the topic.
    rows: Vec<(Labels, Option<u64>, Option<u64>)>,
}

/// `None` means that the groups are unknown at the moment, not that there are none.
pub fn write(groups: Option<&[GroupLag]>, out: &mut Exposition) {
    let mut count = out.family(
        "laminarmq_groups",
        Kind::Gauge,
        "Consumer groups and share groups that this node coordinates.",
    );
    if let Some(groups) = groups {
        count.sample(&Labels::NONE, groups.len());
    }
    let groups = groups.unwrap_or_default();
    write_share_members(groups, out);
    write_unread(groups, out);
    let mut members = out.family(
        "kafka_consumergroup_members",
        Kind::Gauge,
        "Members of the group.",
    );
    for group in groups.iter().filter(|it| !it.is_share_group) {
        let labels = Labels::of(&[("consumergroup", &group.group)]);
        members.sample(&labels, group.members);
    }
    let consumed: Vec<Consumed> = groups.iter().flat_map(consumed).collect();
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
    for (labels, committed, lag) in consumed.iter().flat_map(|topic| &topic.rows) {
        // An unknown end offset must not look like a missing commit.
        if committed.is_none() || lag.is_some() {
            family.sample(labels, or_minus_one(lag));
        }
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

fn write_unread(groups: &[GroupLag], out: &mut Exposition) {
    let mut family = out.family(
        "laminarmq_group_unread_records",
        Kind::Gauge,
        "Records of the topic that the group has not read, also in partitions without a committed offset.",
    );
    for group in groups {
        for (topic, partitions) in &group.topics {
            let labels = Labels::of(&[("consumergroup", &group.group), ("topic", topic)]);
            let known = partitions.iter().filter_map(|partition| partition.unread);
            family.sample(&labels, known.sum::<u64>());
        }
    }
}

fn write_share_members(groups: &[GroupLag], out: &mut Exposition) {
    let mut members = out.family(
        "laminarmq_share_group_members",
        Kind::Gauge,
        "Kafka clients in the share group.",
    );
    for group in groups.iter().filter(|it| it.is_share_group) {
        members.sample(&Labels::of(&[("group", &group.group)]), group.members);
    }
}

fn consumed(group: &GroupLag) -> Vec<Consumed> {
    let name = ("consumergroup", group.group.as_str());
    let topic = |(topic, partitions): (&String, &Vec<PartitionLag>)| {
        let row = |(number, lag): (usize, &PartitionLag)| {
            let labels = Labels::of(&[name, ("topic", topic), ("partition", &number.to_string())]);
            (labels, lag.committed, lag.after_commit)
        };
        Consumed {
            labels: Labels::of(&[name, ("topic", topic)]),
            rows: partitions.iter().enumerate().map(row).collect(),
        }
    };
    let has_commit = |(_, partitions): &(&String, &Vec<PartitionLag>)| {
        partitions
            .iter()
            .any(|partition| partition.committed.is_some())
    };
    group.topics.iter().filter(has_commit).map(topic).collect()
}
