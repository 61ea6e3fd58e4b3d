//! The records and bytes in topics, and their growth between two times.

use std::collections::BTreeMap;

use laminarmq_control::usage::LogUsage;

use super::usage_of_topics;
use crate::{Admin, Place, Topic};

/// The offsets and bytes of the partitions whose leaders respond.
#[derive(Debug, Default)]
pub struct Sizes {
    bounds: BTreeMap<Place, (i64, i64)>,
    bytes: BTreeMap<Place, u64>,
    /// By the names of the topics. Empty unless the cluster can have tiers.
    usage: BTreeMap<String, LogUsage>,
}

/// The records that were written to a topic, and their bytes in one replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Growth {
    pub records: i64,
    /// `None`: old data was deleted in all partitions that were written to.
    pub bytes: Option<u64>,
}

pub fn places(topic: &Topic) -> impl Iterator<Item = Place> {
    let partitions = topic.partitions.iter();
    partitions.map(|partition| (topic.name.clone(), partition.index))
}

impl Sizes {
    pub async fn fetch(admin: &Admin, topics: &[Topic]) -> Self {
        let names = Vec::from_iter(topics.iter().map(|topic| topic.name.as_str()));
        let (bounds, bytes, usage) = tokio::join!(
            admin.all_bounds(topics),
            admin.all_bytes(topics),
            usage_of_topics(admin, &names)
        );
        Self {
            bounds,
            bytes,
            usage,
        }
    }

    /// The size in tiered storage; `None` if that of one of the partitions is unknown.
    pub fn remote_bytes(&self, topic: &Topic) -> Option<u64> {
        let usage = self.usage.get(&topic.name)?;
        (usage.partitions == topic.partitions.len()).then_some(usage.remote_bytes)
    }

    /// Whether one of these topics has records in tiered storage.
    pub fn has_tiers(&self, topics: &[Topic]) -> bool {
        let mut usage = topics
            .iter()
            .filter_map(|topic| self.usage.get(&topic.name));
        usage.any(|usage| usage.remote_bytes > 0)
    }

    fn evicted_records(&self, topic: &str) -> u64 {
        self.usage
            .get(topic)
            .map_or(0, |usage| usage.evicted_records)
    }

    pub fn end(&self, place: &Place) -> Option<i64> {
        self.bounds.get(place).map(|(_, end)| *end)
    }

    /// `None` if one of the partitions is unknown.
    pub fn records(&self, topic: &Topic) -> Option<u64> {
        let records = places(topic).map(|place| {
            let (start, end) = self.bounds.get(&place)?;
            u64::try_from(end - start).ok()
        });
        records.sum()
    }

    /// `None` if one of the partitions is unknown.
    pub fn bytes(&self, topic: &Topic) -> Option<u64> {
        places(topic)
            .map(|place| self.bytes.get(&place).copied())
            .sum()
    }

    /// With the records that only tiered storage has. `None` if one of the partitions is unknown.
    pub fn total_bytes(&self, topic: &Topic) -> Option<u64> {
        let usage = LogUsage {
            bytes: self.bytes(topic)?,
            ..self.usage.get(&topic.name).copied().unwrap_or_default()
        };
        Some(usage.total_bytes())
    }

    /// The growth of these partitions since `before`; `None` if the end of one is unknown, or has decreased.
    ///
    /// If old data of a partition was deleted or evicted, its size does not show the bytes that were written. Its new records then
    /// count with the mean size of those in the other partitions.
    pub fn growth(&self, before: &Self, places: impl Iterator<Item = Place>) -> Option<Growth> {
        let mut records = 0_u64;
        let mut measured_records = 0_u64;
        let mut measured_bytes = 0_u64;
        for place in places {
            let (start, end) = self.bounds.get(&place)?;
            let (old_start, old_end) = before.bounds.get(&place)?;
            let written = u64::try_from(end - old_end).ok()?;
            records = records.saturating_add(written);
            let sizes = self.bytes.get(&place).zip(before.bytes.get(&place));
            let grown = sizes.and_then(|(now, old)| now.checked_sub(*old));
            let has_lost_data = start != old_start
                || self.evicted_records(&place.0) != before.evicted_records(&place.0);
            if let Some(grown) = grown.filter(|_| !has_lost_data && written > 0) {
                measured_records = measured_records.saturating_add(written);
                measured_bytes = measured_bytes.saturating_add(grown);
            }
        }
        let scaled = u128::from(measured_bytes) * u128::from(records);
        let bytes = match records {
            0 => Some(0),
            _ => scaled.checked_div(measured_records.into()),
        };
        Some(Growth {
            records: i64::try_from(records).ok()?,
            bytes: bytes.and_then(|bytes| u64::try_from(bytes).ok()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The start offset, end offset and bytes of each partition.
    fn sizes(partitions: &[(i64, i64, u64)]) -> Sizes {
        let mut sizes = Sizes::default();
        for (partition, &(start, end, bytes)) in (0..).zip(partitions) {
            let place = (String::from("t"), partition);
            sizes.bounds.insert(place.clone(), (start, end));
            sizes.bytes.insert(place, bytes);
        }
        sizes
    }

    #[test]
    fn deleted_data_does_not_reduce_the_growth() {
        let before = sizes(&[(0, 10, 1000), (0, 10, 1000)]);
        for (case, now, want) in [
            (
                "written",
                &[(0, 15, 1500), (0, 11, 1200)][..],
                Some((6, Some(700))),
            ),
            ("emptied", &[(10, 10, 0), (10, 10, 0)], Some((0, Some(0)))),
            (
                "one trimmed",
                &[(0, 15, 1500), (8, 20, 1200)],
                Some((15, Some(1500))),
            ),
            ("compacted", &[(0, 15, 300), (0, 10, 1000)], Some((5, None))),
            ("truncated", &[(0, 3, 300), (0, 30, 3000)], None),
            ("no leader", &[(0, 15, 1500)], None),
        ] {
            let places = (0..2).map(|partition| (String::from("t"), partition));
            let growth = sizes(now).growth(&before, places);
            assert_eq!(growth.map(|it| (it.records, it.bytes)), want, "{case}");
        }
    }
}
