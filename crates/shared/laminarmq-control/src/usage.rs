//! Asks a node for the sizes and rates of what it leads and coordinates. Nodes know it from feature level 11.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The responses leave out the topics and groups that the caller may not describe.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum UsageRequest {
    /// Returns a [`NodeUsage`].
    Node,
    /// Returns the [`Sample`]s of the last hour.
    History,
    /// Returns the sum of the [`LogUsage`] of each topic, by its name.
    Topics {
        first: String,
        last: String,
        search: String,
    },
    /// Returns the [`LogUsage`] of the partitions of a topic, by their numbers.
    Partitions(String),
    /// Returns the first [`GroupUsage`]s in the order of their names.
    Groups {
        after: Option<String>,
        search: String,
        limit: usize,
    },
    /// Returns the lag of a group in the last hour, by the time of the sample.
    GroupHistory(String),
    /// Returns the [`GroupUsage`]s of the groups that read a topic, with their lag in it. From level 15.
    GroupsOfTopic(String),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeUsage {
    pub version: String,
    pub disk_free_bytes: u64,
    pub disk_total_bytes: u64,
    pub accepts_writes: bool,
    pub replicas: usize,
    pub leaders: usize,
}

/// Rates are per second, in the interval before `time_ms`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Sample {
    pub time_ms: i64,
    pub records_in: f64,
    pub bytes_in: f64,
    pub bytes_out: f64,
    pub lag: u64,
}

/// Of partitions that the node leads.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct LogUsage {
    pub partitions: usize,
    /// The difference between the end offset and the start offset.
    pub records: u64,
    pub bytes: u64,
    pub records_per_second: f64,
}

impl std::ops::AddAssign for LogUsage {
    fn add_assign(&mut self, other: Self) {
        self.partitions = self.partitions.saturating_add(other.partitions);
        self.records = self.records.saturating_add(other.records);
        self.bytes = self.bytes.saturating_add(other.bytes);
        self.records_per_second += other.records_per_second;
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct GroupUsage {
    pub name: String,
    pub state: String,
    pub members: usize,
    /// `None` if an end offset is unknown.
    pub lag: Option<u64>,
}

/// Lag by milliseconds since 1970.
pub type LagHistory = BTreeMap<i64, u64>;
