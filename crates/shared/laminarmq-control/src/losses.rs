//! Counts the records that a deletion or a change of configs would delete. Each node counts those of the partitions that it leads.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A change that is not made yet.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ConfigChange {
    pub target: ConfigTarget,
    /// By the name of the config. `None` resets it.
    pub values: BTreeMap<String, Option<String>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ConfigTarget {
    Topic(String),
    /// The defaults of one node, or of all.
    Defaults(Option<u32>),
}

/// Why records would be deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LossCause {
    /// They are older than this number of milliseconds. All of them count, although they go only with their segments.
    Age(u64),
    /// Their partition has more than this number of bytes. Those of the segments that would go are estimated from the mean size.
    Size(u64),
    /// Compaction begins. All records count, because their keys are not read.
    Compaction,
    /// Tiering ends, and the disks no longer have them.
    EndOfTier,
}

/// What a change means for a topic whose limits it tightens.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ConfigLoss {
    pub records: u64,
    /// Those that apply to at least one of the records.
    pub causes: BTreeSet<LossCause>,
    /// The partitions to which the change applies.
    pub partitions: usize,
    pub counted_partitions: usize,
}

/// By the name of the topic.
pub type ConfigLosses = BTreeMap<String, ConfigLoss>;

impl ConfigLoss {
    /// Adds the responses of the nodes, and leaves out the topics that are known to lose nothing.
    pub fn sum(responses: impl IntoIterator<Item = ConfigLosses>) -> ConfigLosses {
        let mut sums = ConfigLosses::new();
        for (topic, part) in responses.into_iter().flatten() {
            let sum = sums.entry(topic).or_default();
            sum.records = sum.records.saturating_add(part.records);
            sum.causes.extend(part.causes);
            sum.partitions = sum.partitions.max(part.partitions);
            sum.counted_partitions += part.counted_partitions;
        }
        sums.retain(|_, sum| sum.records > 0 || sum.uncounted_partitions() > 0);
        sums
    }

    pub fn uncounted_partitions(&self) -> usize {
        self.partitions.saturating_sub(self.counted_partitions)
    }
}

/// Ranges of offsets without records in one partition, such as the one that a restore leaves. They do not overlap.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct OffsetGaps(pub Vec<Range<u64>>);

impl OffsetGaps {
    /// The number of these offsets that are in no gap.
    pub fn records_in(&self, offsets: Range<u64>) -> u64 {
        let overlap = |gap: &Range<u64>| {
            let end = gap.end.min(offsets.end);
            end.saturating_sub(gap.start.max(offsets.start))
        };
        let all = offsets.end.saturating_sub(offsets.start);
        self.0.iter().map(overlap).fold(all, u64::saturating_sub)
    }

    /// As [`Self::records_in`], for the offsets of Kafka's protocol.
    pub fn records_between(&self, start: i64, end: i64) -> u64 {
        self.records_in(start.max(0).unsigned_abs()..end.max(0).unsigned_abs())
    }
}
